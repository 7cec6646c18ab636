import { isWaiting, NamedSql } from '../../../../queue/src';
import { shownChannelSql } from '../../core/sql/incoming.sql';
import { matchingSql } from '../../reading/list/list.sql';
import type { Selection } from '../../reading/list/selection';
import { isChangeableSql, type Statement } from './change.sql';
import type { OperationKind } from './operation';
import { operationsOfDeliverySql } from '../../core/sql/audit.sql';

/** The number of delivery ids per stored part of an operation, and the most that one statement changes. */
export const partSize = 500;

/** The values from which a new operation's row is inserted, except for the counts of its deliveries. */
export interface NewOperation {
  readonly id: string;
  readonly kind: string;
  readonly conditions: string;
  readonly actor: string;
  readonly restartAgeBehind: boolean;
  /** The delay until the operation starts to change deliveries, in ms. */
  readonly startDelayMs: number;
  /** The planned duration of the operation, in ms. */
  readonly durationMs: number;
  /** Whether the operation probes each receiver with one delivery before it sends the rest. */
  readonly sendsProbes: boolean;
}

/**
 * Stores an operation with the ids of all deliveries that match now, so that its number is exact, it changes nothing
 * else, and _Stop_ leaves the rest as it is. The event in the audit trail has the same id.
 */
export function beginSql(selection: Selection, operation: NewOperation): Statement {
  const found = `found AS MATERIALIZED (
  SELECT m.*
    FROM chosen
   CROSS JOIN LATERAL (${matchingSql(selection, 'd.id, d.channel, d.lane, d.created_at, d.ordering_key')}) m
)`;
  return insertOperationSql(selection, `WITH RECURSIVE ${selection.chosen}, ${found}`, operation);
}

/**
 * Stores a `restore` operation with the ids of the deliveries that a `cancel` changed and that are still cancelled. The
 * `LIMIT` makes PostgreSQL look each id up, even if the statistics call the table empty.
 *
 * @param selection a new, empty selection
 * @param cancelled the id of the `cancel` operation
 * @param revivable the channels whose cancelled deliveries can be retried
 */
export function restoreSql(
  selection: Selection,
  cancelled: string,
  revivable: readonly string[],
  operation: NewOperation,
): Statement {
  const { schema } = selection;
  const found = `WITH found AS MATERIALIZED (
  SELECT d.id, d.channel, d.lane, d.created_at, d.ordering_key
    FROM ${schema}.delivery_operation_parts p
   CROSS JOIN unnest(p.ids[1:p.taken]) AS taken (id)
   CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = taken.id LIMIT 1) d
   WHERE p.operation = ${selection.add(cancelled, 'uuid')}
     AND taken.id <> ALL (p.skipped)
     AND d.status = 'cancelled'
     AND d.ordering_key IS NULL
     AND d.channel = ANY (${selection.add(revivable, 'text[]')})
)`;
  return insertOperationSql(selection, found, operation);
}

/**
 * Builds the statement that inserts an operation with its receivers, its parts and its audit entry.
 *
 * @param found a `WITH` clause that defines `found`, the deliveries to change
 */
function insertOperationSql(selection: Selection, found: string, operation: NewOperation): Statement {
  const { schema } = selection;
  const id = selection.add(operation.id, 'uuid');
  const actor = selection.add(operation.actor, 'text');
  const kind = selection.add(operation.kind, 'text');
  const conditions = selection.add(operation.conditions, 'jsonb');
  const startsAt = `clock_timestamp() + ${selection.add(operation.startDelayMs, 'float8')} * interval '1 ms'`;
  const ordered = operation.kind === 'cancel' ? 'count(ordering_key)' : '0';
  const state = operation.sendsProbes ? 'trying' : 'open';
  const activeStatus = operation.sendsProbes ? 'trying' : 'running';
  const status = operation.startDelayMs > 0 ? 'starting' : activeStatus;
  const text = `${found}, operation AS (
  INSERT INTO ${schema}.delivery_operations
         (id, kind, conditions, actor, status, restart_age_behind, expected, ordered, started_at, next_at, ends_at,
          ended_at)
  SELECT ${id}, ${kind}, ${conditions}, ${actor}, CASE count(*) WHEN 0 THEN 'done' ELSE '${status}' END,
         ${selection.add(operation.restartAgeBehind, 'boolean')}, count(*), ${ordered}, statement_timestamp(),
         ${startsAt},
         ${startsAt} + ${selection.add(operation.durationMs, 'float8')} * interval '1 ms',
         CASE count(*) WHEN 0 THEN clock_timestamp() END
    FROM found
), receivers AS (
  INSERT INTO ${schema}.delivery_operation_receivers (operation, channel, lane, state, expected, opened_at)
  SELECT ${id}, channel, lane, '${state}', count(*), clock_timestamp()
    FROM found
   GROUP BY channel, lane
), parts AS (
  INSERT INTO ${schema}.delivery_operation_parts (operation, channel, lane, part, first_id, last_id, ids)
  SELECT ${id}, channel, lane, part, (array_agg(id ORDER BY id))[1], (array_agg(id ORDER BY id DESC))[1],
         array_agg(id ORDER BY created_at, id)
    FROM (SELECT *, (row_number() OVER (PARTITION BY channel, lane ORDER BY created_at, id) - 1) / ${partSize} AS part
            FROM found) numbered
   GROUP BY channel, lane, part
)
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
SELECT ${id}, CASE ${kind} WHEN 'cancel' THEN 'delivery_cancelled' ELSE 'delivery_retried' END,
       jsonb_build_object('operation', ${kind}, 'deliveries', count(*), 'conditions', ${conditions}),
       ${actor}, true, clock_timestamp()
  FROM found`;
  return { text, values: selection.values };
}

/** Locks the operation that is due longest, skipping those that another process is working on. */
export const lockDueOperationSql = (schema: string): string => `
SELECT o.id, o.kind, o.status, o.restart_age_behind, o.started_at,
       greatest(0, extract(epoch FROM o.ends_at - clock_timestamp()) * 1000)::float8 AS left_ms
  FROM ${schema}.delivery_operations o
 WHERE o.ended_at IS NULL AND o.next_at <= clock_timestamp()
 ORDER BY o.next_at
 LIMIT 1
   FOR UPDATE SKIP LOCKED`;

/** Selects the time until the next operation or replay is due, in ms; null if none is running. */
export const nextStepDelaySql = (schema: string): string => `
SELECT (extract(epoch FROM least(min(o.next_at), ${schema}.next_replay_at()) - clock_timestamp()) * 1000)::float8 AS ms
  FROM ${schema}.delivery_operations o
 WHERE o.ended_at IS NULL`;

/**
 * Selects the ids that an operation changes next, per receiver. A receiver that is being probed gets one delivery, plus
 * the ones before it that are scheduled or no longer match. Any other receiver gets a share of its remaining deliveries
 * that spreads them evenly over the remaining time. The share is rounded at random, so that small numbers are spread
 * too.
 *
 * `$share` is the fraction of the remaining time that this step covers. `$limit` applies to all receivers together.
 */
export const nextIdsSql = (kind: OperationKind): NamedSql<'operation' | 'share' | 'limit' | 'asOf'> =>
  new NamedSql(
    ['operation', 'share', 'limit', 'asOf'],
    (schema) => `
WITH wanted AS (
  SELECT r.channel, r.lane, r.state,
         CASE r.state WHEN 'trying' THEN 1
              ELSE floor((r.expected - r.taken) * $share::float8
                         + CASE WHEN $share < 1 THEN random() ELSE 0 END) END AS n
    FROM ${schema}.delivery_operation_receivers r
   WHERE r.operation = $operation
     AND r.taken < r.expected
     AND r.state IN ('trying', 'open')
     AND r.probe IS NULL
), limited AS (
  SELECT *, sum(n) OVER (ORDER BY channel, lane) - n AS before, sum(n) OVER () AS total
    FROM wanted
   WHERE n > 0
)
SELECT w.channel, w.lane, w.state = 'trying' AS tries, w.total::float8 AS total, p.part,
       to_jsonb(CASE w.state WHEN 'trying' THEN next.ids[1 : coalesce((
         SELECT a.n::integer
           FROM unnest(next.ids) WITH ORDINALITY AS a (id, n)
          WHERE (SELECT ${isChangeableSql(kind, '$asOf::timestamptz')} AND ${isWaiting}
                   FROM ${schema}.deliveries d
                  WHERE d.id = a.id)
          ORDER BY a.n
          LIMIT 1), $limit::integer)] ELSE next.ids END) AS ids
  FROM limited w
 CROSS JOIN LATERAL (
    SELECT *
      FROM ${schema}.delivery_operation_parts p
     WHERE p.operation = $operation
       AND p.channel = w.channel
       AND p.lane = w.lane
       AND p.taken < cardinality(p.ids)
     ORDER BY p.part
     LIMIT 1) p
 CROSS JOIN LATERAL (
    SELECT p.ids[p.taken + 1 : p.taken + CASE w.state WHEN 'trying' THEN greatest(1, $limit::integer / w.total)
                                              ELSE least(w.n, $limit::integer - w.before) END::integer] AS ids) next
 WHERE w.before < $limit::integer`,
  );

/**
 * Stores the progress of an operation after a step. Deliveries that were locked are appended as a new part.
 *
 * The arrays have one element for each slice, which is one receiver's deliveries in the step. Those of `$skippedIds`
 * and `$busyIds` are array literals themselves.
 */
export const storeProgressSql = new NamedSql(
  ['operation', 'channels', 'lanes', 'parts', 'takenCounts', 'skippedIds', 'busyIds', 'probeIds'],
  (schema) => `
WITH
noted AS (
  SELECT *
    FROM unnest($channels::text[], $lanes::text[], $parts::integer[], $takenCounts::integer[], $skippedIds::text[],
                $busyIds::text[], $probeIds::uuid[])
         AS n (channel, lane, part, taken, skipped, busy, probe)
),
parts AS (
  UPDATE ${schema}.delivery_operation_parts p
     SET taken = p.taken + n.taken,
         skipped = CASE n.skipped WHEN '{}' THEN p.skipped ELSE p.skipped || n.skipped::uuid[] END
    FROM noted n
   WHERE p.operation = $operation
     AND p.channel = n.channel
     AND p.lane = n.lane
     AND p.part = n.part
),
-- Appends the deliveries that were locked.
again AS (
  INSERT INTO ${schema}.delivery_operation_parts (operation, channel, lane, part, first_id, last_id, ids)
  SELECT $operation, n.channel, n.lane,
         1 + (SELECT max(p.part)
                FROM ${schema}.delivery_operation_parts p
               WHERE p.operation = $operation
                 AND p.channel = n.channel
                 AND p.lane = n.lane),
         (SELECT id FROM unnest(n.busy::uuid[]) id ORDER BY id LIMIT 1),
         (SELECT id FROM unnest(n.busy::uuid[]) id ORDER BY id DESC LIMIT 1),
         n.busy::uuid[]
    FROM noted n
   WHERE n.busy <> '{}'
)
UPDATE ${schema}.delivery_operation_receivers r
   SET taken = r.taken + n.taken - cardinality(n.busy::uuid[]),
       probe = n.probe,
       probe_attempts = (SELECT d.attempts - (d.claim_token IS NOT NULL)::integer
                           FROM ${schema}.deliveries d
                          WHERE d.id = n.probe)
  FROM noted n
 WHERE r.operation = $operation
   AND r.channel = n.channel
   AND r.lane = n.lane`,
);

/**
 * Updates an operation's counts, and schedules its next step or ends it. Time spent waiting for probes doesn't count
 * toward its planned duration.
 */
export const scheduleNextStepSql = new NamedSql(
  ['operation', 'doneCount', 'skippedCount', 'delayMs'],
  (schema) => `
WITH state AS (
  SELECT bool_or(r.state IN ('trying', 'open') AND r.taken < r.expected) AS more,
         bool_or(r.state = 'open' AND r.taken < r.expected) AS opened,
         bool_and(r.state = 'gave_up') AS gave_up
    FROM ${schema}.delivery_operation_receivers r
   WHERE r.operation = $operation
)
UPDATE ${schema}.delivery_operations o
   SET done = o.done + $doneCount::integer,
       skipped = o.skipped + $skippedCount::integer,
       next_at = clock_timestamp() + $delayMs::float8 * interval '1 ms',
       status = CASE WHEN state.more THEN CASE WHEN state.opened THEN 'running' ELSE 'trying' END
                     WHEN state.gave_up THEN 'stopped'
                     ELSE 'done' END,
       ended_at = CASE WHEN NOT state.more THEN clock_timestamp() END,
       ends_at = CASE WHEN state.opened THEN o.ends_at
                      ELSE o.ends_at + (clock_timestamp() - o.next_at) + $delayMs::float8 * interval '1 ms' END
  FROM state
 WHERE o.id = $operation`,
);

/**
 * Stops an operation. If it is a `cancel` that has not started, this also stops other unstarted cancels that contain
 * its oldest deliveries, such as one from a second click. Otherwise they would cancel what the operator has just
 * saved.
 *
 * $1 operation · $2 actor
 */
export const stopSql = (schema: string): string => `
WITH same AS (
  SELECT theirs.operation
    FROM ${schema}.delivery_operations o
    JOIN ${schema}.delivery_operation_parts own ON own.operation = o.id AND own.part = 0
    JOIN ${schema}.delivery_operation_parts theirs
      ON theirs.channel = own.channel AND theirs.lane = own.lane AND own.ids[1] = ANY (theirs.ids)
   WHERE o.id = $1 AND o.status = 'starting' AND o.kind = 'cancel'
     AND theirs.operation IN (
       SELECT other.id FROM ${schema}.delivery_operations other
        WHERE other.ended_at IS NULL AND other.status = 'starting' AND other.kind = 'cancel')
), locked AS MATERIALIZED (
  SELECT o.id FROM ${schema}.delivery_operations o
   WHERE o.ended_at IS NULL AND (o.id = $1 OR (o.status = 'starting' AND o.id IN (SELECT operation FROM same)))
   ORDER BY o.id
     FOR UPDATE
)
UPDATE ${schema}.delivery_operations o
   SET status = 'stopped', stopped_by = $2, ended_at = clock_timestamp()
  FROM locked
 WHERE o.id = locked.id`;

/** Postpones the next step of an operation, so that other operations go first. $1 operation · $2 delay in ms */
export const postponeSql = (schema: string): string => `
UPDATE ${schema}.delivery_operations o
   SET next_at = clock_timestamp() + $2::float8 * interval '1 ms'
 WHERE o.id = $1 AND o.ended_at IS NULL`;

/**
 * Lists operations, newest first.
 *
 * A filter that is null matches all.
 */
export const operationsSql = new NamedSql(
  ['id', 'onlyActive', 'deliveryId', 'limit'],
  (schema) => `
SELECT o.id, o.kind, o.conditions, o.actor, o.status, o.expected, o.ordered, o.done, o.skipped,
       o.started_at AS "startedAt",
       CASE o.status WHEN 'starting' THEN o.next_at ELSE o.ends_at END AS "endsAt",
       o.ended_at AS "endedAt",
       o.stopped_by AS "stoppedBy",
       (SELECT coalesce(jsonb_agg(jsonb_build_object('channel', ${shownChannelSql('r.channel')},
                                                     'lane', nullif(r.lane, ''),
                                                     'error', r.error,
                                                     'tried', r.taken,
                                                     'left', r.expected - r.taken)
                                  ORDER BY r.expected DESC), '[]')
          FROM ${schema}.delivery_operation_receivers r
         WHERE r.operation = o.id
           AND r.state = 'gave_up') AS "gaveUp"
  FROM ${schema}.delivery_operations o
 WHERE ($id::uuid IS NULL OR o.id = $id)
   AND (NOT $onlyActive::boolean OR o.ended_at IS NULL)
   AND ($deliveryId::uuid IS NULL OR o.id IN (${operationsOfDeliverySql(schema, '$deliveryId')}))
 ORDER BY o.started_at DESC, o.id DESC
 LIMIT $limit`,
);
