// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep24: MigrationStep = {
  version: 24,
  name: 'DeliveriesAddWorkerFunctions1766707200000',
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
    name: 'worker_claim_1039e58a',
    parameters: 'text, bigint, double precision, uuid, double precision',
    columns:
      '"id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision',
    text: `WITH due AS MATERIALIZED (
SELECT d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM ${schema}.deliveries d
WHERE channel = $1 AND status = 'pending' AND ordering_key IS NULL AND lane = '' AND NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE))))
AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND due_at >= timestamptz 'epoch' + $5::float8 * interval '1 us'
ORDER BY due_at
LIMIT $2
FOR UPDATE SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
)
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms`,
  },
  {
    name: 'worker_park_2bed9bf2',
    parameters: 'text, text[], text[], bigint',
    columns: '"parked" integer',
    text: `WITH lane AS MATERIALIZED (
SELECT found.tenant, h.lane
FROM unnest($2::text[], $3::text[]) AS found (tenant, lane)
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = found.lane
WHERE h.held_until > now()
FOR UPDATE OF h SKIP LOCKED
), waiting AS MATERIALIZED (
SELECT r.id, lane.lane
FROM lane CROSS JOIN LATERAL (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.tenant = lane.tenant AND d.lane = lane.lane
AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.due_at LIMIT $4 FOR UPDATE OF d SKIP LOCKED) r
LIMIT $4
), parked AS (
UPDATE ${schema}.deliveries d SET parked = true FROM waiting WHERE d.id = ANY (ARRAY[waiting.id])
), noted AS (
UPDATE ${schema}.delivery_lanes h SET parkings = (h.parkings + 1) % 1000000, look_at = least(h.look_at, h.turn_at)
WHERE h.channel = $1 AND h.lane = ANY (ARRAY (SELECT lane FROM waiting))
)
SELECT count(*)::integer AS parked FROM waiting`,
  },
  {
    name: 'worker_make_ready_733f80d6',
    parameters: 'text, bigint',
    columns: '"lane" boolean, "ordered" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT $2 FOR UPDATE SKIP LOCKED
), ready AS (
UPDATE ${schema}.deliveries d SET ready_at = now() FROM found WHERE d.id = ANY (ARRAY[found.id]) RETURNING d.ordering_key
)
SELECT count(*) FILTER (WHERE ordering_key IS NULL) > 0 AS lane, count(ordering_key) > 0 AS ordered FROM ready`,
  },
  {
    name: 'worker_waiting_0cc4499f',
    parameters: 'text[]',
    columns: '"copied" boolean, "paused" boolean, "plain" boolean, "lane" boolean, "ordered" boolean',
    text: `SELECT (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE))) AS copied,
EXISTS (SELECT FROM ${schema}.delivery_pauses p WHERE p.channel = ANY ($1::text[] || '*'::text) AND p.lane = '' AND (p.until IS NULL OR p.until > now())) AS paused,
EXISTS (SELECT 1 FROM ${schema}.deliveries d
WHERE d.channel = c.channel AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = ''
AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) OFFSET 0) AS plain,
EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) OFFSET 0)
OR (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = c.channel AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL
OR EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked OFFSET 0)
OR EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = c.channel AND h.look_at <= now() OFFSET 0) AS lane,
EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) OFFSET 0) AS ordered
FROM unnest($1::text[]) WITH ORDINALITY AS c (channel, nth) ORDER BY c.nth`,
  },
  {
    name: 'worker_incoming_791cd77a',
    parameters: 'text[], text[]',
    columns: '"queued" boolean, "retried" boolean',
    text: `SELECT (SELECT true FROM ${schema}.deliveries d WHERE d.channel = h.channel || '.incoming' AND d.status = 'pending' AND d.ordering_key IS NOT NULL AND d.ordering_key = h.name ORDER BY d.ordinal LIMIT 1) AS queued,
(SELECT true FROM ${schema}.deliveries d WHERE d.channel = h.channel || '.incoming' AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.tenant = h.name AND d.lane = h.name AND d.due_at <= now() ORDER BY d.due_at LIMIT 1) AS retried
FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS h (channel, name, place) ORDER BY h.place`,
  },
  {
    name: 'worker_is_valid_65285136',
    parameters: 'uuid[], uuid[]',
    columns: '"valid" json',
    text: `SELECT json_agg(c.n) AS valid
FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS c (id, token, n)
JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[c.id]) AND d.claim_token = c.token
WHERE d.lease_expires_at > clock_timestamp() AND (d.deadline IS NULL OR d.deadline > clock_timestamp())`,
  },
  {
    name: 'worker_renew_61da5802',
    parameters: 'uuid, uuid, double precision',
    columns: '"id" uuid',
    text: `UPDATE ${schema}.deliveries d SET lease_expires_at = clock_timestamp() + $3::float8 * interval '1 ms'
WHERE d.id = ANY (ARRAY[$1::uuid]) AND d.claim_token = $2::uuid AND d.status || '' = 'pending'
RETURNING d.id`,
  },
  {
    name: 'worker_give_back_7b88b83a',
    parameters: 'uuid[], uuid[], double precision[]',
    columns: '"id" uuid, "token" uuid',
    text: `WITH given AS (
SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::float8[]) AS g (id, token, due_us)
), locked AS MATERIALIZED (
SELECT d.id, g.token, g.due_us
FROM ${schema}.deliveries d JOIN given g ON d.id = ANY (ARRAY[g.id]) AND g.token = d.claim_token
ORDER BY g.id
FOR UPDATE OF d
)
UPDATE ${schema}.deliveries d
SET claim_token = NULL, lease_expires_at = NULL, attempts = d.attempts - 1,
planned_at = CASE WHEN d.planned_at > now() THEN d.planned_at END,
due_at = timestamptz 'epoch' + locked.due_us * interval '1 us'
FROM locked
WHERE d.id = ANY (ARRAY[locked.id])
RETURNING d.id, locked.token`,
  },
  {
    name: 'worker_settle_a21e6d99',
    parameters:
      'uuid[], uuid[], text[], double precision[], text[], text[], timestamp with time zone[], double precision[], boolean[], uuid',
    columns:
      '"answer" text, "after" integer, "channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision',
    text: `WITH outcome AS (
SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::float8[], $5::text[], $6::text[], $7::timestamptz[],
$8::float8[], $9::boolean[]) WITH ORDINALITY
AS o (id, token, status, due_in, attempt_outcome, error, started_at, chain_lease, still_sending, n)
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
blocks_key = l.still_sending AND l.status = 'cancelled'
FROM locked l
WHERE d.ctid = l.ctid
RETURNING d.id, d.attempts, d.channel, d.ordering_key, d.ordinal, d.status, l.n, l.attempt_outcome, l.error,
l.started_at, l.chain_lease
), attempt AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, started_at, clock_timestamp(), attempt_outcome, error FROM settled WHERE attempt_outcome IS NOT NULL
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
    name: 'worker_settle_successes_8ff004fc',
    parameters: 'uuid[], uuid[]',
    columns: '"ids" json',
    text: `WITH locked AS MATERIALIZED (
SELECT d.ctid
FROM (SELECT * FROM unnest($1::uuid[], $2::uuid[]) AS o (id, token) ORDER BY id) o
CROSS JOIN LATERAL (
SELECT d.ctid FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token FOR UPDATE SKIP LOCKED) d
), settled AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', settled_at = clock_timestamp(), last_error = NULL, claim_token = NULL, lease_expires_at = NULL, parked = false
WHERE d.ctid = ANY (ARRAY (SELECT ctid FROM locked))
RETURNING d.id
)
SELECT coalesce(json_agg(id), '[]') AS ids FROM settled`,
  },
  {
    name: 'worker_hold_lane_76269c53',
    parameters: 'text, text, double precision, double precision, text, uuid',
    columns: '',
    text: `INSERT INTO ${schema}.delivery_lanes AS l (channel, lane, reason, held_since, held_until, turn_at, look_at)
SELECT $1, $2, $5, now, until, turn, least(until, turn)
FROM (SELECT clock_timestamp() AS now) clock
CROSS JOIN LATERAL (SELECT now + $3::float8 * interval '1 ms' AS until, now + $4::float8 * interval '1 ms' AS turn) ends
WHERE coalesce((SELECT d.planned_at FROM ${schema}.deliveries d WHERE d.id = $6::uuid), 'infinity') > clock.now
ON CONFLICT (channel, lane) DO UPDATE
SET held_until = excluded.held_until,
look_at = least(l.look_at, excluded.held_until),
reason = excluded.reason,
held_since = CASE WHEN l.held_until > excluded.held_since THEN l.held_since ELSE excluded.held_since END,
turn_at = CASE WHEN l.held_until > excluded.held_since THEN l.turn_at ELSE excluded.turn_at END,
probes = CASE WHEN l.held_until > excluded.held_since THEN l.probes ELSE 0 END
WHERE l.held_until < greatest(excluded.held_since, excluded.held_until - interval '0.5 s')
OR (l.reason = 'timeouts' AND excluded.reason = 'retry_after')`,
  },
  {
    name: 'worker_end_hold_2a643132',
    parameters: 'text, text, text',
    columns: '',
    text: `UPDATE ${schema}.delivery_lanes l SET held_until = least(l.held_until, clock_timestamp()), look_at = clock_timestamp()  WHERE l.channel = $1 AND l.lane = $2 AND ($3::text IS NULL OR l.reason = $3)`,
  },
  {
    name: 'worker_pace_c4db6ba8',
    parameters: 'text[], double precision[], integer[], double precision',
    columns: '"id" text, "now" double precision, "ahead" double precision, "turns" integer',
    text: `WITH locked AS MATERIALIZED (
SELECT p.id, p.next_at FROM ${schema}.webhook_paces p
WHERE p.id = ANY ($1::text[]) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
ORDER BY p.id
FOR UPDATE
), free AS MATERIALIZED (
SELECT id, next_at, clock_timestamp() AS now FROM locked
), reserved AS MATERIALIZED (
SELECT free.id, greatest(free.next_at, free.now) AS first, w.gap, ahead, free.now,
least(w.count, greatest(0, floor(($4::float8 - ahead) / w.gap) + 1))::integer AS turns
FROM free JOIN unnest($1::text[], $2::float8[], $3::integer[]) AS w (id, gap, count) ON w.id = free.id
CROSS JOIN greatest(0, date_part('epoch', free.next_at - free.now) * 1000) AS ahead
), moved AS (
UPDATE ${schema}.webhook_paces p SET next_at = r.first + r.turns * r.gap * interval '1 ms' FROM reserved r WHERE p.id = r.id AND r.turns > 0
), added AS (
INSERT INTO ${schema}.webhook_paces (id, next_at)
SELECT id, clock_timestamp() FROM unnest($1::text[]) AS id WHERE id NOT IN (SELECT id FROM locked) ORDER BY id
ON CONFLICT DO NOTHING
)
SELECT id, date_part('epoch', now) * 1000 AS now, ahead, turns FROM reserved`,
  },
  {
    name: 'worker_xact_status_556e0c01',
    parameters: 'text[]',
    columns: '"xid" text, "status" text',
    text: `SELECT xid, pg_xact_status(xid::xid8) AS status FROM unnest($1::text[]) AS xid`,
  },
  {
    name: 'worker_notify_1e081963',
    parameters: 'text, text',
    columns: '"set_config" text, "pg_notify" text',
    text: `SELECT set_config('synchronous_commit', 'off', true), pg_notify($1, $2)::text`,
  },
  {
    name: 'worker_webhooks_shipments_c0f6205a',
    parameters: 'uuid[], uuid[]',
    columns:
      '"number" integer, "id" uuid, "tenant" text, "schemes" text, "per_second" double precision, "sealed" text, "health" jsonb, "is_subscribed" boolean, "expects_order" boolean, "now" double precision, "type" text, "body" bytea',
    text: `SELECT wanted.number::integer AS number, s.*
FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS wanted (endpoint, message, number)
CROSS JOIN LATERAL (
SELECT e.id, e.tenant, to_json(e.schemes)::text AS schemes, e.per_second::float8 AS per_second,
e.sealed::text AS sealed, jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings) AS health, EXISTS (SELECT FROM unnest(e.event_types) AS entry
WHERE entry = m.type OR (right(entry, 1) = '*' AND starts_with(m.type, left(entry, -1)))) AS is_subscribed,
e.ordered AND m.subject IS NOT NULL AS expects_order,
date_part('epoch', clock_timestamp()) * 1000 AS now, m.type, CASE WHEN octet_length(m.body) <= 66000 THEN m.body END AS body
FROM ${schema}.webhook_endpoints e
LEFT JOIN LATERAL (SELECT m.type, m.subject, m.body FROM ${schema}.webhook_messages m
WHERE m.tenant = e.tenant AND m.id = wanted.message LIMIT 1) m ON true
WHERE e.id = wanted.endpoint) s`,
  },
  {
    name: 'worker_webhooks_body_47c7012d',
    parameters: 'text, uuid',
    columns: '"body" bytea',
    text: `SELECT m.body FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = $2::uuid`,
  },
  {
    name: 'worker_webhooks_health_2faadbc8',
    parameters: 'uuid[]',
    columns: '"id" uuid, "health" jsonb, "now" double precision',
    text: `SELECT e.id, jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings) AS health, date_part('epoch', clock_timestamp()) * 1000 AS now
FROM unnest($1::uuid[]) AS wanted (id) JOIN ${schema}.webhook_endpoints e ON e.id = wanted.id`,
  },
  {
    name: 'worker_webhooks_attempts_1a987efd',
    parameters: 'json',
    columns: '',
    text: `INSERT INTO ${schema}.webhook_attempts (endpoint_id, message_id, started_at, duration, status, error, manual, cause, detail)
SELECT endpoint_id, message_id, timestamptz 'epoch' + started_ms * interval '1 ms', duration, status, error, manual, cause,
CASE WHEN detail IS NOT NULL THEN (
SELECT decode(a.detail, 'base64') FROM ${schema}.webhook_messages m
WHERE m.tenant = (SELECT e.tenant FROM ${schema}.webhook_endpoints e WHERE e.id = a.endpoint_id) AND m.id = a.message_id) END
FROM json_to_recordset($1::json)
AS a (endpoint_id uuid, message_id uuid, started_ms bigint, duration integer, status smallint, error text, manual boolean,
cause text, detail text)
ON CONFLICT DO NOTHING`,
  },
  {
    name: 'worker_webhooks_inbox_message_93272e32',
    parameters: 'uuid',
    columns: '"source" text, "body" text, "headers" text',
    text: `SELECT source, encode(body, 'base64') AS body, encode(headers, 'base64') AS headers FROM ${schema}.webhook_inbox WHERE id = $1`,
  },
];
