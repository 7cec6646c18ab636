// The statements for deliveries with a dedupe key.
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { anyId, dedupedColumns, deliveriesToJson, type DeliveryRow, recordsetSql, type SqlText } from './columns';

/**
 * Inserts deliveries whose dedupe key is not used by a retained delivery of their channel. Waits for an open
 * transaction that inserted the same key, and inserts if that one rolls back. Rows are inserted in key order, so that
 * two calls with the same keys can't deadlock.
 */
export const insertDeduped = (schema: string): GuardedStatement =>
  new GuardedStatement(`inserted AS (${insertDedupedSql(schema, '$2', isOpen())})`, {
    rows: 'SELECT id FROM inserted',
  });

/** The INSERT of {@link insertDeduped}, for the rows in a parameter. Among rows with one key, the lowest id wins. */
export const insertDedupedSql = (schema: string, parameter: string, condition: string): string => `
  INSERT INTO ${schema}.deliveries (${dedupedColumns.map(({ name }) => name).join(', ')}, created_at)
  SELECT ${dedupedColumns.map(({ name, toSql }) => toSql(`n.${name}`)).join(', ')}, clock_timestamp()
    FROM ${recordsetSql(dedupedColumns, parameter)}
   WHERE ${condition}
   ORDER BY n.channel, n.dedupe_key, n.id::uuid
  ON CONFLICT (channel, dedupe_key) WHERE dedupe_key IS NOT NULL DO NOTHING
  RETURNING id`;

/** Builds the parameters of {@link insertDeduped} and {@link dedupeHolders}. */
export const dedupedValues = (token: SqlText, rows: readonly DeliveryRow[]): SqlText[] => [
  token,
  deliveriesToJson(dedupedColumns, rows),
];

/**
 * Finds the deliveries that use the dedupe keys, and whether they are the same: same destination, same recipient, and
 * same payload, or same digest if either delivery has one. A key without a row in the result is free again.
 *
 * `OFFSET 0` looks up each key by itself. If the statistics know no dedupe keys, a join reads all of them.
 */
export const dedupeHolders = (schema: string): GuardedStatement =>
  new GuardedStatement(
    `holder AS (
  SELECT n.id AS draft_id, d.id,
         d.destination = n.destination AND d.recipient IS NOT DISTINCT FROM n.recipient::jsonb AND
         CASE WHEN n.dedupe_digest IS NOT NULL OR d.dedupe_digest IS NOT NULL
              THEN n.dedupe_digest IS NOT DISTINCT FROM d.dedupe_digest
              ELSE d.payload = n.payload::jsonb END AS same
    FROM ${recordsetSql(dedupedColumns, '$2')}
   CROSS JOIN LATERAL (
      SELECT d.id, d.destination, d.recipient, d.payload, d.dedupe_digest
        FROM ${schema}.deliveries d
       WHERE d.channel = n.channel
         AND d.dedupe_key = n.dedupe_key
      OFFSET 0) d
   WHERE ${isOpen()}
)`,
    { rows: 'SELECT draft_id, id, same FROM holder' },
  );

/**
 * Deletes the deliveries that a call inserted before it failed. $2 is the list of their ids.
 *
 * It doesn't use ROLLBACK TO SAVEPOINT, because the caller may run other statements of the transaction at the same time
 * (`Promise.all`). Those that arrived after the savepoint would be undone too, although their promises resolved.
 */
export const deleteDeliveries = (schema: string): GuardedStatement =>
  new GuardedStatement(`deleted AS (DELETE FROM ${schema}.deliveries WHERE id = ${anyId('$2')} AND ${isOpen()})`);
