import { cancelLocked, lockedColumns } from '../change/change.sql';
import { incomingOfSql } from '../../core/delivery/handler-rows';
import type { SqlRunner } from '../../database/connections/named-sql';

/** What `unsubscribe` did. */
export interface Unsubscribed {
  /** The event types whose subscriptions have ended. */
  readonly ended: readonly string[];
  /** The event types to which a live process still subscribes. */
  readonly kept: readonly string[];
  /** How many incoming deliveries were cancelled. */
  readonly cancelled: number;
}

/**
 * Cancels a handler's incoming deliveries, and lists the subscriptions that remain. It skips the deliveries of a
 * handler that still runs, because a process is about to prepare them. A second call cancels those that were committed
 * during the first.
 *
 * $1 name
 */
const cancelIncomingSql = (schema: string): string => `
WITH handler AS MATERIALIZED (
  SELECT *
    FROM jsonb_to_recordset(${schema}.stored_handlers())
      AS h (channel text, destination text, name text, type text, subscribed boolean, "isRun" boolean)
   WHERE h.name = $1
), locked AS MATERIALIZED (
  SELECT ${lockedColumns} FROM ${schema}.deliveries d
   WHERE d.channel = ANY (ARRAY (SELECT DISTINCT ${incomingOfSql('channel')} FROM handler))
     AND d.ordering_key = $1 AND d.status = 'pending'
     AND (d.channel, d.destination) NOT IN (
         SELECT ${incomingOfSql('channel')}, destination FROM handler WHERE subscribed OR "isRun")
   ORDER BY d.channel, d.ordinal
     FOR UPDATE
), ${cancelLocked(schema, `'unsubscribed'`)}
SELECT (SELECT count(*) FROM changed)::integer AS cancelled,
       (SELECT coalesce(json_agg(type ORDER BY type), '[]') FROM handler WHERE subscribed) AS kept`;

/**
 * Ends the subscriptions of a handler, and cancels the deliveries that no process will prepare.
 *
 * @param schema the schema, quoted for SQL
 */
export async function unsubscribe(run: SqlRunner, schema: string, name: string): Promise<Unsubscribed> {
  const ended = await run<{ type: string }>(
    `SELECT type FROM ${schema}.unsubscribe_handler($1) AS type ORDER BY type`,
    [name],
  );
  const [rest] = await run<Omit<Unsubscribed, 'ended'>>(cancelIncomingSql(schema), [name]);
  return { ended: ended.map(({ type }) => type), ...rest! };
}
