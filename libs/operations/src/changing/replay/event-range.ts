// A replay inserts the same incoming deliveries as a subscription, so it needs no handler's code. This file decides
// which events a handler gets, for the preview and the replay alike. `replay-steps` queues them, in the loop of
// `OperationRunner`.
import { incomingOfSql, NamedSql, purgeMark, type SqlRunner, storedName } from '../../../../queue/src';
import type { ReplaySkips } from './replay';

/**
 * Which events a replay scans, and for which handler. They are read in the order of their ids, which begin with their
 * time, from after `afterId` to before `beforeId`.
 */
export interface EventRange {
  readonly channel: string;
  /** The handler's destinations, by event type. */
  readonly destinations: Readonly<Record<string, string>>;
  readonly from: Date | null;
  readonly until: Date;
  readonly subject: string | null;
  readonly again: boolean;
  readonly afterId: string;
  readonly beforeId: string;
}

/**
 * The maximum number of events that one statement of a replay scans. Their type has no index, because each `record`
 * would have to pay for it.
 */
export const maxScannedEvents = 5_000;

/** Selects all events between `$afterId` and `$beforeId`, oldest first. */
const allEventsSql = (schema: string): string => `
    SELECT e.id, e.type, e.audit, e.occurred_at
      FROM ${schema}.events e
     WHERE e.id > $afterId
       AND e.id < $beforeId
     ORDER BY e.id`;

/** Selects the events with the `$subject` between `$afterId` and `$beforeId`, oldest first. */
const subjectEventsSql = (schema: string): string => `
    SELECT s.event_id AS id, e.type, e.audit, e.occurred_at
      FROM (SELECT DISTINCT s.event_id
              FROM ${schema}.delivery_subjects s
             WHERE s.name = $subject
               AND s.kind = 'subject'
               AND s.event_id > $afterId
               AND s.event_id < $beforeId) s
     CROSS JOIN LATERAL (SELECT * FROM ${schema}.events e WHERE e.id = s.event_id LIMIT 1) e
     ORDER BY s.event_id`;

/**
 * Builds the SQL that selects the next matching `events` of a replay. If the scan ends at {@link maxScannedEvents}, it
 * returns that event too, even if it doesn't match.
 */
const buildPageSql = (events: string): string => `
SELECT * FROM (
  SELECT e.id, row_number() OVER (ORDER BY e.id) = ${maxScannedEvents} AS last,
         NOT e.audit
           AND e.type = ANY ($types::text[])
           AND e.occurred_at >= $from::timestamptz
           AND e.occurred_at < $until::timestamptz AS fits
    FROM (${events} LIMIT ${maxScannedEvents}) e) seen
 WHERE fits OR last
 ORDER BY id
 LIMIT $limit`;

/** Selects the next page of a replay without a subject. */
const pageSql = new NamedSql(['afterId', 'beforeId', 'types', 'from', 'until', 'limit'], (schema) =>
  buildPageSql(allEventsSql(schema)),
);

/** Selects the next page of a replay of one subject. */
const subjectPageSql = new NamedSql([...pageSql.parameters, 'subject'], (schema) =>
  buildPageSql(subjectEventsSql(schema)),
);

/**
 * Reads the next page of a replay's events.
 *
 * @returns the ids of matching events, oldest first, and the `afterId` of the next page unless this is the last
 */
export async function nextEvents(
  run: SqlRunner,
  { afterId, beforeId, destinations, from, until, subject }: EventRange,
  limit: number,
): Promise<{ ids: string[]; next: string | undefined }> {
  const sql = subject === null ? pageSql : subjectPageSql;
  const values = {
    afterId,
    beforeId,
    types: Object.keys(destinations),
    from: from ?? '-infinity',
    until,
    limit,
    subject: subject === null ? null : storedName(subject),
  };
  const rows: { id: string; fits: boolean; last: boolean }[] = await run(sql, values);
  const end = rows.at(-1);
  return {
    ids: rows.filter(({ fits }) => fits).map(({ id }) => id),
    next: end && (end.last || rows.length === limit) ? end.id : undefined,
  };
}

/**
 * An SQL condition: a purge has erased the payload of the event `e`. A payload that was recorded empty before the
 * column `empty_payload` existed looks the same.
 */
export const isPayloadErased = `(e.empty_payload IS NULL AND e.payload = '{}')`;

/**
 * Decides for each event whether a replay gives it to the handler, or why not. A handler provably never got an event if
 * each id in `delivery_ids` is accounted for, by a delivery or by the record of its removal, and none was the
 * handler's. A delivery that `unsubscribe` cancelled never reached the handler.
 */
const verdictsSql = new NamedSql(
  ['eventIds', 'channel', 'destinations', 'again'],
  (schema) => `
SELECT e.id, CASE WHEN ${isPayloadErased} OR removed.is_marked THEN 'purged'
                  WHEN kept.statuses && '{pending,failed}' THEN 'unfinished'
                  WHEN $again::boolean THEN 'replay'
                  WHEN kept.statuses IS NOT NULL OR removed.was_own THEN 'handled'
                  WHEN cardinality(e.delivery_ids) = coalesce(cardinality(kept.ids), 0) OR NOT EXISTS (
                    SELECT unnest(e.delivery_ids)
                    EXCEPT SELECT unnest(kept.ids)
                    EXCEPT SELECT unnest(r.delivery_ids) FROM ${schema}.delivery_removals r WHERE r.event_id = e.id)
                  THEN 'replay'
                  ELSE 'unknown' END AS verdict
  FROM ${schema}.events e
 CROSS JOIN LATERAL (
    SELECT array_agg(d.id) AS ids, array_agg(d.status) FILTER (
             WHERE d.destination = $destinations::jsonb->>e.type
               AND (d.channel = $channel
                    OR d.channel = ${incomingOfSql('$channel')}
                       AND (d.status, d.last_error) IS DISTINCT FROM ('cancelled', 'unsubscribed'))) AS statuses
      FROM ${schema}.deliveries d
     WHERE d.id = ANY (e.delivery_ids)) kept
 CROSS JOIN LATERAL (
    SELECT bool_or(r.removed_at = ${purgeMark}) AS is_marked,
           bool_or($destinations::jsonb->>e.type = ANY (r.handlers)) AS was_own
      FROM ${schema}.delivery_removals r
     WHERE r.event_id = e.id) removed
 WHERE e.id = ANY ($eventIds::uuid[])
 ORDER BY e.id`,
);

/** An event with the decision whether to replay it, or the reason to skip it. */
export interface JudgedEvent {
  readonly id: string;
  readonly verdict: 'replay' | keyof ReplaySkips;
}

/** Decides for each event whether the handler gets it. */
export async function judgeEvents(
  run: SqlRunner,
  { channel, destinations, again }: EventRange,
  ids: readonly string[],
): Promise<JudgedEvent[]> {
  return ids.length === 0
    ? []
    : run(verdictsSql, { eventIds: ids, channel, destinations: JSON.stringify(destinations), again });
}

/** Returns a replay's counts of skipped events, increased by those among `events`. */
export function addSkips(before: ReplaySkips, events: readonly JudgedEvent[]): ReplaySkips {
  const skips = { ...before };
  for (const { verdict } of events) if (verdict !== 'replay') skips[verdict] += 1;
  return skips;
}
