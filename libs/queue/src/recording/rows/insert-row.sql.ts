import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { numberParameters, orderValues } from '../../database/connections/named-sql';
import { dedupedColumns, deliveriesToJson, deliveryColumns, eventsToJson } from '../record/columns';
import { insertDedupedSql } from '../record/dedupe.sql';
import type { KeyedEvent } from '../record/event-row';
import type { ExtraWork } from '../record/insert.sql';
import { storyParameters, storySql } from '../story/story.sql';
import type { RowKey, RowKind } from './row-kind';

const rowParameters = ['rowEventId', 'rowContent'] as const;

/** Makes the insert of an event write its row too. The last two values are the event's id and the row's content. */
export const storingRow = (kind: RowKind): ExtraWork => ({
  name: kind.noun,
  parameters: rowParameters,
  sql: (schema, select) => `WITH stored AS (${kind.insertSql(schema)} WHERE ${isOpen('$token')})\n${select}`,
});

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
  const named: Record<string, string | null> = {
    ...rows.key.values,
    token,
    delivery: deliveriesToJson(dedupedColumns, [{ ...rows.delivery, draft }]),
    rowEventId: eventId,
    rowContent: rows.content,
    events: eventsToJson(rows.events),
    others: deliveriesToJson(deliveryColumns, rows.others),
  };
  return [...orderValues(keyedParametersOf(kind), named), ...rows.story.values];
}
