import { type CleanUpBatch, GuardedStatement } from '../../../queue/src';
import { acceptSql } from '../receive/receipts.sql';

/** What a body is bound to when it is sealed. */
export const inboxPlace = (source: string, id: string): string[] => ['inbox', source, id];
export const headersPlace = (source: string, id: string): string[] => ['inbox headers', source, id];

/**
 * Stores a message with its receipt. Returns no row for a duplicate.
 *
 * $2 to $6 as for {@link acceptSql} · $7 id · $8 ids of its deliveries · $9 id of the storage key · $10 sealed body ·
 * $11 sealed headers, or null
 */
export const storeOnce = (schema: string): GuardedStatement =>
  new GuardedStatement(
    `${acceptSql(schema)}, stored AS (
  INSERT INTO ${schema}.webhook_inbox (id, source, deliveries, storage_key, body, headers) SELECT $7, $2, $8, $9, $10, $11 FROM accepted
)`,
    { rows: 'SELECT message_id FROM accepted' },
  );

/** A row of {@link bodySql}, in base64. */
export interface SealedRow {
  readonly source: string;
  readonly body: string;
  readonly headers: string | null;
}

export const bodySql = (schema: string): string =>
  `SELECT source, encode(body, 'base64') AS body, encode(headers, 'base64') AS headers FROM ${schema}.webhook_inbox WHERE id = $1`;

const batchSize = 1_000;

/**
 * Deletes messages whose deliveries have all succeeded or were deleted, since no handler can run for them again. The
 * others are looked at again after a quarter of their age, so that a large backlog isn't read in every pass.
 */
const messagesSql = (schema: string): string => `
WITH due AS MATERIALIZED (
  SELECT m.ctid, (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (m.deliveries) AND d.status || '' <> 'succeeded' LIMIT 1) AS open
    FROM ${schema}.webhook_inbox m
   WHERE m.look_at <= now() ORDER BY m.look_at LIMIT ${batchSize} FOR UPDATE OF m SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_inbox m WHERE m.ctid = ANY (ARRAY (SELECT ctid FROM due WHERE open IS NULL))
), kept AS (
  UPDATE ${schema}.webhook_inbox m SET look_at = now() + least(interval '1 day', greatest(interval '5 min', (now() - m.stored_at) / 4))
   WHERE m.ctid = ANY (ARRAY (SELECT ctid FROM due WHERE open IS NOT NULL))
)
SELECT count(*)::integer AS count FROM due`;

/** New receipts delete old ones as well, but a sender may fall silent. */
const receiptsSql = (schema: string): string => `
WITH due AS MATERIALIZED (
  SELECT r.ctid FROM ${schema}.webhook_receipts r
   WHERE r.forget_at < now() ORDER BY r.forget_at LIMIT ${batchSize} FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_receipts r WHERE r.ctid = ANY (ARRAY (SELECT ctid FROM due))
)
SELECT count(*)::integer AS count FROM due`;

export const inboxCleanUp = (schema: string): CleanUpBatch[] =>
  [messagesSql(schema), receiptsSql(schema)].map((text) => async (run) => {
    await run('SET LOCAL enable_seqscan = off; SET LOCAL jit = off');
    return (await run<{ count: number }>(text))[0]!.count === batchSize;
  });
