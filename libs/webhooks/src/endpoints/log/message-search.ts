import { matchChoice, cleanPasted, parseUuid } from '../../../../options/src';
import { NamedSql, type SqlRunner } from '../../../../queue/src';
import { read } from '../../core/read';

/** The terms of a message search. A message matches if one of these columns has its value. Each column has an index. */
export type SearchTerms = readonly (readonly [column: 'id' | 'key' | 'subject' | 'type', value: string])[];

/** The maximum length of a search text. Longer ones could match nothing, apart from quotes and spaces around them. */
const maxSearchLength = 1_000;

/**
 * Turns a search text into the columns and values that it may mean. Keys and subjects are compared exactly, with and
 * without the stray characters around a pasted text.
 *
 * @returns undefined for an empty text
 * @throws WebhookInputError
 */
export function parseSearch(given: unknown, eventTypes: readonly string[]): SearchTerms | undefined {
  if (given === undefined) return undefined;
  const text = read.text(given, 'search');
  if (text.length > maxSearchLength) read.refuse('search', `must be at most ${maxSearchLength} characters`);
  if (text.trim() === '') return undefined;
  const id = parseUuid(text);
  const type = matchChoice(text, eventTypes);
  return [
    ...[...new Set([text, cleanPasted(text)])].flatMap((spelling): SearchTerms => [
      ['subject', spelling],
      ['key', spelling],
    ]),
    ...(id === undefined ? [] : [['id', id] as const]),
    ...(type === undefined ? [] : [['type', type] as const]),
  ];
}

/** A range of a tenant's messages: from the id `first`, and before `last`. */
export interface MessageRange {
  readonly tenant: string;
  readonly last: string;
  readonly first: string;
  readonly limit: number | null;
}

/**
 * Returns the ids of the newest messages that match a search. The query has one branch per index: with OR, PostgreSQL
 * would read all matches, or all messages.
 */
export async function findMessages(
  run: SqlRunner,
  schema: string,
  { tenant, last, first, limit }: MessageRange,
  matches: SearchTerms,
): Promise<string[]> {
  const terms = Object.fromEntries(matches.map(([, value], index) => [`term${index}`, value]));
  const branches = matches.map(
    ([column], index) => `(
  SELECT m.id
    FROM ${schema}.webhook_messages m
   WHERE m.tenant = $tenant
     AND m.id < $last::uuid
     AND m.id >= $first::uuid
     AND m.${column} = $term${index}
   ORDER BY m.id DESC
   LIMIT $limit)`,
  );
  const sql = `SELECT id FROM (${branches.join('\nUNION\n')}) found ORDER BY id DESC LIMIT $limit`;
  const values = { tenant, last, first, limit, ...terms };
  const rows: { id: string }[] = await run(new NamedSql(Object.keys(values), () => sql), values);
  return rows.map(({ id }) => id);
}

/** How many of a tenant's newest messages are searched for a part of a subject or key, which no index serves. */
const maxMessagesForSuggestion = 1_000;

/** Selects a tenant's recent subjects and keys that contain a text, subjects first. $1 tenant · $2 text in lower case */
export const containingNamesSql = (schema: string): string => `
SELECT name
  FROM (SELECT m.id, m.subject, m.key FROM ${schema}.webhook_messages m
         WHERE m.tenant = $1 ORDER BY m.id DESC LIMIT ${maxMessagesForSuggestion}) m
 CROSS JOIN LATERAL (VALUES (m.subject, 1), (m.key, 2)) AS names (name, rank)
 WHERE strpos(lower(name COLLATE "default"), $2) > 0
 ORDER BY rank, m.id DESC`;
