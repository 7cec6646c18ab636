import { type CleanUpBatch, GuardedStatement, NamedSql } from '../../../../queue/src';
import { insertReceiptSql, receiptCtesSql } from '../verify/receipts.sql';

/** Returns the encryption context (associated data) that binds a stored body to its sender and its row. */
export const bodyEncryptionContext = (source: string, id: string): string[] => ['inbox', source, id];
/** Returns the encryption context (associated data) that binds stored headers to their sender and their row. */
export const headersEncryptionContext = (source: string, id: string): string[] => ['inbox headers', source, id];

/** Stores a message with its receipt. `$body` and `$headers`, which may be null, are sealed with the key `$keyId`. */
export const storeMessageSql = new NamedSql(
  [...insertReceiptSql.parameters, 'id', 'deliveryIds', 'keyId', 'body', 'headers'],
  (schema) => `${receiptCtesSql(schema)},
stored AS (
  INSERT INTO ${schema}.webhook_inbox (id, source, deliveries, storage_key, body, headers)
  SELECT $id, $source, $deliveryIds, $keyId, $body, $headers
    FROM accepted
)`,
);

/** Builds the statement that runs {@link storeMessageSql}. It returns no row for a duplicate. */
export const storeMessageStatement = (schema: string): GuardedStatement =>
  new GuardedStatement(storeMessageSql.text(schema), { rows: 'SELECT message_id FROM accepted' });

/** Inserts no row, but fails as storing would: on a read-only server, or if a table is locked or out of reach. */
export const checkStorageSql = (schema: string): string => `
WITH receipt AS (INSERT INTO ${schema}.webhook_receipts (source) SELECT '' WHERE false)
INSERT INTO ${schema}.webhook_inbox (source) SELECT '' WHERE false`;

/** A stored inbox message as {@link selectMessageSql} returns it, with its encrypted body and headers in base64. */
export interface SealedRow {
  readonly source: string;
  readonly body: string;
  readonly headers: string | null;
}

/** Selects the sender and the encrypted body and headers of an inbox message. $1 id */
export const selectMessageSql = (schema: string): string => `
SELECT source, encode(body, 'base64') AS body, encode(headers, 'base64') AS headers
  FROM ${schema}.webhook_inbox
 WHERE id = $1`;

/** The maximum number of rows that one clean-up statement examines. */
const cleanUpBatchSize = 1_000;

/**
 * Deletes inbox messages whose deliveries have all succeeded or were deleted, because no handler can run for them
 * again. The others are checked again after a quarter of their age, so that a large backlog isn't read in every pass.
 */
const cleanUpMessagesSql = (schema: string): string => `
WITH due AS MATERIALIZED (
  SELECT m.ctid,
         (SELECT d.id
            FROM ${schema}.deliveries d
           WHERE d.id = ANY (m.deliveries)
             AND d.status || '' <> 'succeeded'
           LIMIT 1) AS open
    FROM ${schema}.webhook_inbox m
   WHERE m.look_at <= now()
   ORDER BY m.look_at
   LIMIT ${cleanUpBatchSize}
     FOR UPDATE OF m SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_inbox m
   WHERE m.ctid = ANY (ARRAY (SELECT ctid FROM due WHERE open IS NULL))
), kept AS (
  UPDATE ${schema}.webhook_inbox m
     SET look_at = now() + least(interval '1 day', greatest(interval '5 min', (now() - m.stored_at) / 4))
   WHERE m.ctid = ANY (ARRAY (SELECT ctid FROM due WHERE open IS NOT NULL))
)
SELECT count(*)::integer AS count FROM due`;

/** Deletes a batch of expired receipts. New receipts also delete expired ones, but a sender may stop sending. */
const cleanUpReceiptsSql = (schema: string): string => `
WITH due AS MATERIALIZED (
  SELECT r.ctid
    FROM ${schema}.webhook_receipts r
   WHERE r.forget_at < now()
   ORDER BY r.forget_at
   LIMIT ${cleanUpBatchSize}
     FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_receipts r WHERE r.ctid = ANY (ARRAY (SELECT ctid FROM due))
)
SELECT count(*)::integer AS count FROM due`;

/** Returns the clean-up steps for inbox messages and receipts. Each resolves to whether more rows may be due. */
export const inboxCleanUp = (schema: string): CleanUpBatch[] =>
  [cleanUpMessagesSql(schema), cleanUpReceiptsSql(schema)].map((sql) => async (run) => {
    const [batch] = await run<{ count: number }>(sql);
    return batch?.count === cleanUpBatchSize;
  });
