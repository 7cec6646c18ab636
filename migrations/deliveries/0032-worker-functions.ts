// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in CONTRIBUTING.md.
import type { MigrationStep } from './step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from './worker-function';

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
    name: 'worker_claim_lanes_floors_0b9b3e44',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], json, double precision, boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($11::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant >= $5 AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.tenant AND r.lane = place.lane), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.tenant AND r.lane = place.lane), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", NOT paused AND held_until > now() + interval '5 s' AS "toPark", unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $12::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now()) AS "probesDue",
EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS "holdsOver",
$13::boolean AS "anyParked") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_b4f7feda',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, double precision, double precision, double precision[], boolean, json, double precision',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant >= $5 AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND true
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR false AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_lanes_floors_handlers_c1c042c5',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], json, double precision, boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($11::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= replace($5, chr(1), ('' || '!')) AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR NOT held_until > now() + interval '5 s' OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR NOT held_until > now() + interval '5 s' OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", NOT paused AND held_until > now() + interval '5 s' AS "toPark", unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $12::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now()) AS "probesDue",
EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS "holdsOver",
$13::boolean AS "anyParked") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_handlers_ddb1f466',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, double precision, double precision, double precision[], boolean, json, double precision',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= replace($5, chr(1), ('' || '!')) AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s'))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s'))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_lanes_floors_known_911a5014',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], json, double precision, boolean, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($11::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= replace($5, chr(1), ('' || '!')) AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR NOT held_until > now() + interval '5 s' OR cardinality(contents.found) = 0 AND NOT $14::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8, ($14::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8, ($14::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $14::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR NOT held_until > now() + interval '5 s' OR cardinality(contents.found) = 0 AND NOT $14::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8, ($14::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($14::jsonb->'lanes'->d.lane->>'maxAge', $14::jsonb->'others'->>d.lane, $14::jsonb->>'maxAge')::float8, ($14::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $14::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($14::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", NOT paused AND held_until > now() + interval '5 s' AS "toPark", unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $12::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now()) AS "probesDue",
EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS "holdsOver",
$13::boolean AS "anyParked") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_known_d135f495',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, double precision, double precision, double precision[], boolean, json, double precision, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= replace($5, chr(1), ('' || '!')) AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) OR cardinality(contents.found) = 0 AND NOT $18::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s'))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, coalesce(there.lane > first.lane, false) AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) OR cardinality(contents.found) = 0 AND NOT $18::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, (place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($11::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s'))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.held_until > now() + interval '5 s')) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - $12::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + $13::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
((scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer))
AND (SELECT true FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) IS NOT NULL AS "isCut"
FROM scan) v) AS visits,
(SELECT true FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n
WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) IS NOT NULL AS "isCut",
(
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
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
