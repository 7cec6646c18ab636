import { answerStatement, GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { prepared } from '../../database/connections/host-connection';
import { numberParameters, orderValues, placeholders } from '../../database/connections/named-sql';
import type { KeyedEvent } from '../record/event-row';
import {
  dedupedValues,
  insertDedupedSql,
  insertManyValues,
  insertOneSql,
  type Inserts,
  recordManyParameters,
  recordOneParameters,
} from '../record/insert.sql';
import { type StoryCall, storyParameters, storySql } from '../story/story.sql';
import type { RowKey, RowKind } from './row-kind';

const rowParameters = ['rowEventId', 'rowContent'] as const;

/** Builds the inserts that also write an event's row. Their last two values are the event's id and the row's content. */
export function insertsWithRow(schema: string, kind: RowKind, storyFunction?: StoryCall['of']): Inserts {
  const insertRow = kind.insertSql(schema);
  const lastParameters = [...(storyFunction ? storyParameters[storyFunction] : []), ...rowParameters];
  const build = (name: string, parameters: readonly string[]): GuardedStatement => {
    const call = `${schema}.${name}($token, ${placeholders(parameters)})`;
    const sql = `WITH stored AS (${insertRow} WHERE ${isOpen('$token')})
SELECT ${storyFunction ? storySql(schema, storyFunction, call) : call} AS answer`;
    const text = numberParameters(['token', ...parameters, ...lastParameters], sql);
    return answerStatement(`deliveries_record_${kind.noun}`, text);
  };
  const one = build('record_one', recordOneParameters);
  const many = build('record_many', recordManyParameters);
  // Only the usual case, an event with one name, has a cheaper statement.
  if (storyFunction !== 'record_subject') return { one, many };
  const inserts = insertOneSql(schema, `stored AS (${insertRow}), `);
  const sql = `${inserts} RETURNING ${storySql(schema, storyFunction, `''`)}`;
  const text = numberParameters([...recordOneParameters, ...lastParameters], sql);
  return { one: Object.assign(one, { cheaper: prepared(`deliveries_insert_${kind.noun}`, text) }), many };
}

const keyedParametersOf = ({ dedupe }: RowKind): string[] => [
  'token',
  ...dedupe.parameters,
  'delivery',
  ...rowParameters,
  'events',
  'others',
];

/**
 * Inserts a row with its delivery and event if its dedupe key is free, and otherwise nothing, because no documented
 * role could delete the row again. It returns the `KeyHolder`, or no row if a transaction has committed the key during
 * the statement.
 *
 * The delivery's `dedupe_digest` is the id of its event, because a role that only records can't read `event_id`.
 */
export function insertKeyedRow(schema: string, kind: RowKind): GuardedStatement {
  const recordEvent = `${schema}.record_many($token::text, $events::text, $others::text)`;
  const isFree = `${isOpen('$token')} AND NOT EXISTS (SELECT FROM holder)`;
  const parts = `${kind.dedupe.findHolderSql(schema)}, inserted AS (${insertDedupedSql(schema, kind.dedupe.deliverySql, isFree)}
), stored AS (${kind.insertSql(schema)} FROM inserted
), recorded AS MATERIALIZED (
  SELECT id, $rowEventId::text AS event_id, ${storySql(schema, 'record_story', recordEvent)} AS answer FROM inserted
)`;
  return new GuardedStatement(numberParameters([...keyedParametersOf(kind), ...storyParameters.record_story], parts), {
    rows: `SELECT id, event_id AS "eventId" FROM recorded UNION ALL SELECT id, dedupe_digest FROM holder`,
  });
}

/** A row that has a dedupe key, and what is inserted together with it. */
export interface KeyedRows extends KeyedEvent {
  readonly key: RowKey;
  readonly content: string;
}

/** Builds the parameters of {@link insertKeyedRow}. */
export function keyedRowValues(kind: RowKind, token: string | null, rows: KeyedRows): (string | null)[] {
  const { eventId } = rows.delivery;
  const draft = { ...rows.delivery.draft, dedupeKey: rows.key.stored, dedupeDigest: eventId };
  const [, delivery] = dedupedValues(token, [{ ...rows.delivery, draft }]);
  const [, events, others] = insertManyValues(token, rows.events, rows.others);
  const named: Record<string, string | null> = {
    ...rows.key.values,
    token,
    delivery: delivery!,
    rowEventId: eventId,
    rowContent: rows.content,
    events: events!,
    others: others!,
  };
  return [...orderValues(keyedParametersOf(kind), named), ...rows.story.values];
}
