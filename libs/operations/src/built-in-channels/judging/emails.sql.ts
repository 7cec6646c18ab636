import { pendingOfReceiver } from '../../../../monitoring/src';
import { copyLostReason, emailExpiredReason, emailHandlersChannel, queuedEmailHandler } from '../../../../queue/src';
import { tenantOfLaneSql } from '../../core/sql/pairs.sql';

/** A row of {@link unsentEmailsSql}. */
export interface UnsentEmails {
  readonly error: 'no_mailer' | 'no_relay' | typeof emailExpiredReason;
  readonly count: number;
}

/** Counts the emails of the last day that ended unsent without failing: nothing could send them, or they expired. */
export const unsentEmailsSql = (schema: string): string => `
SELECT cause.error, ended.count
  FROM (VALUES ('cancelled', 'no_mailer'), ('cancelled', 'no_relay'), ('succeeded', '${emailExpiredReason}'))
       AS cause (status, error)
 CROSS JOIN LATERAL (
   SELECT count(*)::integer
     FROM ${schema}.deliveries d
    WHERE d.status = cause.status
      AND d.channel = '${emailHandlersChannel}'
      AND d.last_error = cause.error
      AND coalesce(d.settled_at, d.created_at) >= now() - interval '1 day') ended
 WHERE ended.count > 0
 ORDER BY 1`;

/** A row of {@link lostCopiesSql}. */
export interface EmailsWithLostCopies {
  readonly channel: string;
  readonly count: number;
}

/** Counts the emails of the last day that have succeeded although a copy was lost. $1 channels */
export const lostCopiesSql = (schema: string): string => `
SELECT given.channel, ended.count
  FROM unnest($1::text[]) AS given (channel)
 CROSS JOIN LATERAL (
   SELECT count(*)::integer
     FROM ${schema}.deliveries d
    WHERE d.status = 'succeeded'
      AND d.channel = given.channel
      AND d.last_error = '${copyLostReason}'
      AND coalesce(d.settled_at, d.created_at) >= now() - interval '1 day') ended
 WHERE ended.count > 0
 ORDER BY 1`;

/** Selects the first `expiresAt` of the queued emails that wait, in ms since 1970. It reads each of their payloads. */
export function firstEmailExpirySql(schema: string): string {
  const payloads = pendingOfReceiver.map((where) => `SELECT d.payload FROM ${schema}.deliveries d WHERE ${where}`);
  return `
WITH r AS MATERIALIZED (
  SELECT p.*, ${tenantOfLaneSql(schema, 'p.channel', 'p.lane')} AS tenant
    FROM (VALUES ('${emailHandlersChannel}', '${queuedEmailHandler}')) AS p (channel, lane)
)
SELECT min((d.payload->>'expiresAtMs')::float8) AS "expiresAtMs"
  FROM r CROSS JOIN LATERAL (${payloads.join(' UNION ALL ')}) d`;
}
