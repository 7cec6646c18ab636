import { isOpen, NamedSql } from '../../../../queue/src';
import { dayMs } from '../../../../utils/src';
import { equivalentIds } from './vendor-signatures';

/** How long a receipt is kept by default. Stripe's events can be resent by hand for 30 days. */
export const receiptRetentionMs = 35 * dayMs;

/** How many expired receipts each new receipt deletes. It is more than one, so that a backlog shrinks. */
const expiredReceiptsPerInsert = 10;

/**
 * Common table expressions that add a receipt: `accepted` has a row if the message is new. Only then do they lock and
 * delete expired receipts, so they hold none while they wait for another request with the same message.
 *
 * With a plain equality of the sources, statistics that call the table empty make the deletion read all receipts.
 */
export const receiptCtesSql = (schema: string): string => `accepted AS (
  INSERT INTO ${schema}.webhook_receipts (source, message_id, forget_at)
  SELECT $source::text, $messageId::text, clock_timestamp() + $retentionMs::text::float8 * interval '1 ms'
   WHERE ${isOpen('$token')}
     AND NOT EXISTS (
       SELECT FROM ${schema}.webhook_receipts r
        WHERE r.source = $source
          AND r.message_id BETWEEN $firstEquivalentId::text AND $lastEquivalentId::text)
  ON CONFLICT (source, message_id) DO NOTHING
  RETURNING message_id
),
past AS MATERIALIZED (
  SELECT r.source, r.message_id
    FROM ${schema}.webhook_receipts r
   WHERE r.forget_at < now()
     AND EXISTS (SELECT FROM accepted)
   ORDER BY r.forget_at
   LIMIT ${expiredReceiptsPerInsert}
     FOR UPDATE SKIP LOCKED
),
forgotten AS (
  DELETE FROM ${schema}.webhook_receipts r
   USING past
   WHERE r.source = ANY (ARRAY[past.source])
     AND r.message_id = past.message_id
)`;

/** Adds a receipt in the caller's transaction; see {@link receiptCtesSql}. */
export const insertReceiptSql = new NamedSql(
  ['token', 'source', 'messageId', 'retentionMs', 'firstEquivalentId', 'lastEquivalentId'],
  receiptCtesSql,
);

/** The values of the parameters of {@link insertReceiptSql}, except the call's token. */
type ReceiptValues = Record<Exclude<(typeof insertReceiptSql.parameters)[number], 'token'>, string | null>;

/**
 * Returns the values with which a statement adds the receipt for a message.
 *
 * @param retentionMs how long the receipt is kept, in ms
 */
export function receiptValues(source: string, messageId: string, retentionMs: number): ReceiptValues {
  const [firstEquivalentId = null, lastEquivalentId = null] = equivalentIds(messageId) ?? [];
  return { source, messageId, retentionMs: String(retentionMs), firstEquivalentId, lastEquivalentId };
}
