import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import type { DeliveryRow } from './columns';

/** A draft that is a repeat, and the delivery that has its key. */
export interface HeldKey {
  readonly draft_id: string;
  readonly holder_id: string;
}

/**
 * Returns a query that applies `dedupeUntil: 'ended'` to drafts, and selects a {@link HeldKey} for each repeat. It frees
 * the keys of ended deliveries, and keeps the waiting ones from starting until the transaction ends.
 *
 * @param drafts the parameter with the result of {@link keyedDraftsJson}
 */
export const lockOrFreeKeysSql = (schema: string, drafts: string): string =>
  `SELECT draft_id, holder_id FROM ${schema}.lock_or_free_keys(${drafts}::text::json)`;

/** Builds the statement that runs {@link lockOrFreeKeysSql} in the caller's transaction. $2 drafts */
export const lockOrFreeKeys = (schema: string): GuardedStatement =>
  new GuardedStatement(`held AS (${lockOrFreeKeysSql(schema, '$2')} WHERE ${isOpen()})`, {
    rows: 'SELECT draft_id, holder_id FROM held',
  });

/**
 * Builds the parameter of {@link lockOrFreeKeysSql}. The first row of a freed key is noted as its new delivery.
 *
 * @param options.skipsLock lets a waiting delivery start before the transaction ends
 */
export function keyedDraftsJson(rows: readonly DeliveryRow[], { skipsLock = false } = {}): string {
  const drafts = rows.map(({ id, draft }) => ({
    id,
    channel: draft.channel,
    dedupe_key: draft.dedupeKey,
    skips_lock: skipsLock,
  }));
  return JSON.stringify(drafts);
}
