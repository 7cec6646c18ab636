import { choiceIn, pasted, uuidIn } from '../../../options/src';
import type { WorkerStatement } from '../../../queue/src';
import { read } from '../read';

/** A message matches if one of these columns has the value. Each has an index. */
export type Matches = readonly (readonly [column: 'id' | 'key' | 'subject' | 'type', value: string])[];

/** Longer texts match nothing, apart from quotes and spaces around them. */
const longestSearch = 1_000;

/**
 * What a search text may mean. Keys and subjects are compared exactly, with and without what surrounds a pasted text.
 *
 * @returns undefined for an empty text
 * @throws WebhookInputError
 */
export function matchesOf(given: unknown, eventTypes: readonly string[]): Matches | undefined {
  if (given === undefined) return undefined;
  const text = read.text(given, 'search');
  if (text.length > longestSearch) read.refuse('search', `must be at most ${longestSearch} characters`);
  if (text.trim() === '') return undefined;
  const [id, type] = [uuidIn(text), choiceIn(text, eventTypes)];
  return [
    ...[...new Set([text, pasted(text)])].flatMap((each): Matches => [
      ['subject', each],
      ['key', each],
    ]),
    ...(id === undefined ? [] : [['id', id] as const]),
    ...(type === undefined ? [] : [['type', type] as const]),
  ];
}

/** A part of a tenant's messages: from the id `first`, and before `last`. */
export interface MessageRange {
  readonly tenant: string;
  readonly last: string;
  readonly first: string;
  readonly limit: number | null;
}

/**
 * The ids of the newest messages that match. One branch per index: with OR, PostgreSQL would read all matches, or all
 * messages.
 */
export async function findMessages(
  run: WorkerStatement,
  schema: string,
  { tenant, last, first, limit }: MessageRange,
  matches: Matches,
): Promise<string[]> {
  const branches = matches.map(
    ([column], index) => `(SELECT m.id FROM ${schema}.webhook_messages m
  WHERE m.tenant = $1 AND m.id < $2::uuid AND m.id >= $3::uuid AND m.${column} = $${index + 5} ORDER BY m.id DESC LIMIT $4)`,
  );
  const text = `SELECT id FROM (${branches.join('\nUNION\n')}) found ORDER BY id DESC LIMIT $4`;
  const rows = await run<{ id: string }>(text, [tenant, last, first, limit, ...matches.map(([, value]) => value)]);
  return rows.map(({ id }) => id);
}
