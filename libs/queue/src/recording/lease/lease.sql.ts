import { toArrayLiteral, byId } from '../../core/delivery/row';
import { handlersChannel } from '../../core/delivery/handler-rows';
import { NamedSql } from '../../database/connections/named-sql';

/** The arguments of `record_leased` after the call's token. */
export const recordLeasedParameters = [
  'eventId',
  'type',
  'payload',
  'actor',
  'deliveryIds',
  'lanes',
  'destinations',
  'traceparent',
  'claimToken',
  'leaseMs',
  'checkedDatabase',
] as const;

/** A row of {@link confirmSql}: the state of one leased delivery and of the transaction that recorded it. */
export interface ConfirmationRow {
  /** Whether the transaction has committed or rolled back. */
  readonly has_ended: boolean;
  /** The due time in microseconds since 1970. Like the following columns, it is null if the delivery doesn't exist. */
  readonly due_us: number | null;
  /** Whether the delivery still has the token that it was recorded with. */
  readonly is_leased: boolean | null;
  /** Whether its handler may start, because it is neither paused nor held. */
  readonly may_run: boolean | null;
}

/**
 * Reads in one snapshot whether transactions have ended, and what has become of their leases. `pg_xact_status` would
 * not do, because it reports commits that the snapshot doesn't see yet.
 *
 * A transaction id in `$xids` is null if it is unknown.
 */
export const confirmSql = new NamedSql(
  ['xids', 'ids', 'tokens'],
  (schema) => `
SELECT pg_visible_in_snapshot(given.xid, pg_current_snapshot()) IS NOT FALSE AS has_ended,
       (extract(epoch FROM d.due_at) * 1000000)::float8 AS due_us,
       d.claim_token = given.token AS is_leased,
       CASE WHEN d.channel = '${handlersChannel}'
            THEN NOT ARRAY['', d.lane] && (SELECT ${schema}.closed_handlers(NULL)) END AS may_run
  FROM unnest($xids::xid8[], $ids::uuid[], $tokens::uuid[]) WITH ORDINALITY AS given (xid, id, token, place)
  LEFT JOIN ${schema}.deliveries d ON ${byId('d', 'given.id')}
 ORDER BY given.place`,
);

/**
 * Returns the leases of deliveries that have not started, when the process exits. The statement has no parameters, so
 * that it takes one message. The ids and tokens are UUIDs that this process has made.
 */
export const returnAtExitSql = (schema: string, ids: readonly string[], tokens: readonly string[]): string => `
UPDATE ${schema}.deliveries SET claim_token = NULL, lease_expires_at = NULL, attempts = 0
 WHERE id = ANY ('${toArrayLiteral(ids)}') AND claim_token = ANY ('${toArrayLiteral(tokens)}')`;
