import { byId, unfinished } from '../../core/delivery/row';
import { inBacklog } from '../../core/delivery/states.sql';
import { NamedSql } from '../../database/connections/named-sql';

/** Returns SQL that converts a timestamp to microseconds since 1970. */
export const epochMicrosecondsSql = (time: string): string => `(extract(epoch FROM ${time}) * 1000000)::bigint`;

/**
 * Checks for claimed `latestOnly` deliveries of one handler whether a newer event replaces them, or may still do so. It
 * needs a single snapshot: between two, a step could move a newer event from the backlog to its key, and neither would
 * show it.
 *
 * The front leaves out what preparation passes over. `ready_at` is the time of its commit, and is null before schema
 * version 30.
 *
 * `$destinations` are the handler's destinations in this process. `$cutOffsUs` has a cut-off for each of `$ids`, in
 * microseconds since 1970: only a newer delivery that was created by then outdates the claimed one. `backlog-check.ts`
 * chooses the cut-offs.
 */
export const checkBacklogSql = new NamedSql(
  ['channel', 'handler', 'destinations', 'ids', 'cutOffsUs'],
  (schema) => `
WITH front AS MATERIALIZED (
  SELECT coalesce(d.ready_at, d.created_at) AS committed_at, d.destination <> ALL ($destinations::text[]) AS is_foreign
    FROM ${schema}.deliveries d
   WHERE ${inBacklog('$channel::text', '$handler::text')}
     AND (d.destination = ANY ($destinations::text[]) OR d.destination = ANY (ARRAY (
           SELECT h.destination
             FROM jsonb_to_recordset(${schema}.stored_handlers())
               AS h (channel text, destination text, "isRun" boolean)
            WHERE h.channel = $channel AND h."isRun")))
   ORDER BY d.ordinal LIMIT 1
)
SELECT ${epochMicrosecondsSql('front.committed_at')}::float8 AS front_us, front.is_foreign,
       d.status IS DISTINCT FROM 'pending' OR (
         SELECT true FROM ${schema}.deliveries newer
          WHERE newer.channel = d.channel AND ${unfinished('newer')}
            AND newer.ordering_key = d.ordering_key AND newer.ordinal > d.ordinal
            AND ${epochMicrosecondsSql('newer.created_at')} <= asked.cut_off
          ORDER BY newer.ordinal LIMIT 1) AS is_outdated,
       (SELECT o.purged_ordinal > d.ordinal FROM ${schema}.delivery_orderings o
         WHERE o.channel = d.channel AND o.ordering_key = d.ordering_key) AS is_replaced
  FROM unnest($ids::uuid[], $cutOffsUs::float8[]) WITH ORDINALITY AS asked (id, cut_off, place)
  LEFT JOIN ${schema}.deliveries d ON ${byId('d', 'asked.id')}
  LEFT JOIN front ON true
 ORDER BY asked.place`,
);

/** The result of {@link checkBacklogSql} for one claimed `latestOnly` delivery. */
export interface BacklogRow {
  /** When the first event of the backlog was committed, in microseconds since 1970. Null without a backlog. */
  readonly front_us: number | null;
  /** Whether only another version of the handler can prepare that event. */
  readonly is_foreign: boolean | null;
  /**
   * True if the delivery has ended or been deleted since its claim, or if its key has a newer, unfinished delivery that
   * was created by the cut-off. Otherwise it is null, which means no.
   */
  readonly is_outdated: boolean | null;
  /** Whether a newer delivery was prepared and purged. Null means no. */
  readonly is_replaced: boolean | null;
}
