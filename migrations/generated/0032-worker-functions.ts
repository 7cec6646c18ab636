// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep32: MigrationStep = {
  version: 32,
  name: 'DeliveriesAddWorkerFunctions1767398400000',
  up: (schema) => functions(schema).map((each) => createWorkerFunction(schema, settings, each)),
};

const settings: FunctionSettings = {
  running: {
    enable_seqscan: 'off',
    enable_bitmapscan: 'off',
    enable_hashjoin: 'off',
    enable_mergejoin: 'off',
    enable_indexscan: 'on',
    enable_nestloop: 'on',
    jit: 'off',
    lock_timeout: '0',
    standard_conforming_strings: 'on',
    transform_null_equals: 'off',
    plan_cache_mode: 'force_generic_plan',
  },
  printing: {
    DateStyle: 'ISO',
    IntervalStyle: 'postgres',
    TimeZone: 'UTC',
    extra_float_digits: '1',
    bytea_output: 'hex',
  },
};

const functions = (schema: string): WorkerFunction[] => [
  {
    name: 'worker_floors_de1617fa',
    parameters: 'text, text[], text[]',
    columns:
      '"floors" json, "scheduledFrom" double precision, "anyParked" boolean, "now" double precision, "isUtf8" boolean',
    text: `SELECT (SELECT coalesce(json_agg((extract(epoch FROM least(now(), first.due_at)) * 1000000)::float8 ORDER BY busy.nth), '[]')
FROM unnest($2::text[], $3::text[]) WITH ORDINALITY AS busy (tenant, lane, nth) LEFT JOIN LATERAL (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = busy.tenant AND d.lane = busy.lane
ORDER BY d.due_at LIMIT 1) first ON true) AS floors,
(extract(epoch FROM least(now(), (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1))) * 1000000)::float8 AS "scheduledFrom", EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked) AS "anyParked",
(extract(epoch FROM least(now(), NULL)) * 1000000)::float8 AS now, current_setting('server_encoding') = 'UTF8' AS "isUtf8"`,
  },
  {
    name: 'worker_settle_detailed_2914c63e',
    parameters:
      'uuid[], uuid[], text[], double precision[], text[], text[], timestamp with time zone[], double precision[], boolean[], uuid, jsonb, double precision[], text',
    columns:
      '"answer" text, "after" integer, "channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision',
    text: `WITH outcome AS (
SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::float8[], $5::text[], $6::text[], $7::timestamptz[],
$8::float8[], $9::boolean[], $12::float8[]) WITH ORDINALITY
AS o (id, token, status, due_in, attempt_outcome, error, started_at, chain_lease, still_sending, took, n)
), locked AS MATERIALIZED (
SELECT d.ctid, o.*
FROM ${schema}.deliveries d JOIN outcome o ON d.id = ANY (ARRAY[o.id]) AND o.token = d.claim_token
ORDER BY o.id
FOR UPDATE OF d SKIP LOCKED
), settled AS (
UPDATE ${schema}.deliveries d
SET status = l.status,
due_at = CASE WHEN l.due_in IS NULL THEN d.due_at
ELSE greatest(coalesce(d.planned_at, clock_timestamp() + l.due_in * interval '1 ms'), clock_timestamp(),
CASE WHEN l.still_sending THEN d.lease_expires_at END) END,
attempts_at_retry = least(d.attempts, d.attempts_at_retry + (d.planned_at IS NOT NULL)::integer), planned_at = NULL,
settled_at = CASE WHEN l.due_in IS NULL THEN clock_timestamp() END,
last_error = l.error,
claim_token = NULL, parked = false, lease_expires_at = CASE WHEN l.still_sending THEN d.lease_expires_at END,
blocks_key = l.still_sending AND l.status = 'cancelled',
run_attempt = CASE WHEN l.took IS NOT NULL THEN d.attempts END, run_ms = l.took,
run_started_at = CASE WHEN l.took IS NOT NULL THEN least(greatest(l.started_at, d.due_at), clock_timestamp() - l.took * interval '1 ms') END,
run_process = CASE WHEN l.took IS NOT NULL THEN $13::text END
FROM locked l
WHERE d.ctid = l.ctid
RETURNING d.id, d.attempts, d.channel, d.ordering_key, d.ordinal, d.status, l.n, l.attempt_outcome, l.error,
l.started_at, l.chain_lease
), attempt AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error, error_class, place, details)
SELECT id, attempts, started_at, clock_timestamp(), attempt_outcome, error, $11::jsonb->(n::integer - 1)->>'class', $11::jsonb->(n::integer - 1)->>'place', $11::jsonb->(n::integer - 1)->'details' FROM settled WHERE attempt_outcome IS NOT NULL
), candidate AS MATERIALIZED (
SELECT n.ctid, s.n AS after, s.chain_lease
FROM settled s CROSS JOIN LATERAL (
SELECT d.ctid, d.status, d.due_at, d.claim_token, d.crashes, d.lane
FROM ${schema}.deliveries d
WHERE d.channel = s.channel AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = s.ordering_key AND d.ordinal > s.ordinal
ORDER BY d.ordinal
LIMIT 1) n
WHERE s.chain_lease IS NOT NULL AND s.status = 'succeeded' AND s.ordering_key IS NOT NULL
AND n.status = 'pending' AND n.due_at <= now() AND n.claim_token IS NULL AND n.crashes = 0
AND NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN (s.channel, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND NOT (n.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = s.channel AND p.lane = n.lane AND (p.until IS NULL OR p.until > now())))
AND NOT (n.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = s.channel AND h.lane = n.lane AND h.held_until > now() AND true))
), follower AS MATERIALIZED (
SELECT d.ctid, d.due_at, c.after, clock_timestamp() + c.chain_lease * interval '1 ms' AS lease_end
FROM candidate c JOIN ${schema}.deliveries d ON d.ctid = c.ctid
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND d.claim_token IS NULL
FOR UPDATE OF d SKIP LOCKED
), next AS (
UPDATE ${schema}.deliveries d
SET claim_token = $10::uuid, lease_expires_at = due.lease_end, attempts = d.attempts + 1, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM follower due
WHERE d.ctid = due.ctid
RETURNING due.after::integer, d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT 'settled' AS answer, next.* FROM next
UNION ALL
SELECT 'settled', n::integer, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
FROM settled
WHERE n NOT IN (SELECT after FROM next)
UNION ALL
SELECT CASE (SELECT count(*) FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token)
WHEN 0 THEN 'gone' ELSE 'locked' END,
n::integer, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
FROM outcome o
WHERE n NOT IN (SELECT n FROM settled)`,
  },
  {
    name: 'worker_settle_runs_f1a81144',
    parameters: 'uuid[], uuid[], double precision[], double precision[], text',
    columns: '"ids" json',
    text: `WITH locked AS MATERIALIZED (
SELECT d.ctid, o.started, o.took
FROM unnest($1::uuid[], $2::uuid[], $3::float8[], $4::float8[]) AS o (id, token, started, took)
CROSS JOIN LATERAL (
SELECT d.ctid FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token FOR UPDATE SKIP LOCKED) d
), settled AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', settled_at = clock_timestamp(), last_error = NULL, claim_token = NULL, lease_expires_at = NULL, parked = false,
run_attempt = CASE WHEN l.took IS NOT NULL THEN d.attempts END, run_ms = l.took,
run_started_at = CASE WHEN l.took IS NOT NULL THEN least(greatest(to_timestamp(l.started / 1000), d.due_at), clock_timestamp() - l.took * interval '1 ms') END,
run_process = CASE WHEN l.took IS NOT NULL THEN $5::text END
FROM locked l
WHERE d.ctid = l.ctid
RETURNING d.id
)
SELECT coalesce(json_agg(id), '[]') AS ids FROM settled`,
  },
];
