import {
  inHeldHandler,
  isBlocked,
  isPaused,
  isPostponed,
  type PendingState,
  replacedBySql,
  stateSql,
} from '../../../../queue/src';
import { shownChannelSql } from '../../core/sql/incoming.sql';

/** What keeps a delivery from running. */
export interface Hindrance {
  readonly id: string;
  readonly state: PendingState | null;
  /** Whether the delivery waits for an earlier one of its ordering key. */
  readonly isBlocked: boolean;
  readonly isPaused: boolean;
  readonly isHeld: boolean;
  /** Whether the delivery waits for its turn under `perSecondPerTenant`. */
  readonly isWaitlisted: boolean;
  readonly postponedUntil: Date | null;
  /** The id of the newer delivery of its `latestOnly` key. */
  readonly replacedBy: string | null;
}

/** Selects for each delivery what keeps it from running, as a {@link Hindrance}. $1 ids */
export const hindrancesSql = (schema: string): string => `
SELECT d.id, ${stateSql} AS state, ${isBlocked(schema)} AS "isBlocked", ${isPaused(schema, 'shown')} AS "isPaused",
       d.parked OR ${inHeldHandler(schema, 'd.channel')} AS "isHeld", ${replacedBySql(schema)} AS "replacedBy",
       d.status = 'pending' AND d.due_at > now() AND ${schema}.is_waitlisted(d.id, d.ordering_key, d.due_at)
         AS "isWaitlisted",
       CASE WHEN ${isPostponed} THEN d.due_at END AS "postponedUntil"
  FROM ${schema}.deliveries d CROSS JOIN LATERAL (SELECT ${shownChannelSql('d.channel')} AS channel, d.lane) shown
 WHERE d.id = ANY ($1::uuid[])`;
