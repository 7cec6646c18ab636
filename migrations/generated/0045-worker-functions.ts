// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import {
  createWorkerFunction,
  dropWorkerFunctions,
  type FunctionSettings,
  type WorkerFunction,
} from '../deliveries/worker-function';

export const workerFunctionsStep45: MigrationStep = {
  version: 45,
  name: 'DeliveriesReplaceWorkerFunctions1768521600000',
  up: (schema) => [
    dropWorkerFunctions(schema, superseded),
    ...functions(schema).map((each) => createWorkerFunction(schema, settings, each)),
  ],
};

const superseded: string[] = [
  'worker_claim_held_ac14c22c',
  'worker_claim_held_handlers_179b61d7',
  'worker_claim_held_known_37bdeb81',
  'worker_claim_lanes_905e52c4',
  'worker_claim_lanes_floors_0b9b3e44',
  'worker_claim_lanes_floors_handlers_c1c042c5',
  'worker_claim_lanes_floors_known_911a5014',
  'worker_claim_lanes_handlers_961371cf',
  'worker_claim_lanes_known_8b322d29',
  'worker_claim_recorded_lane_490000ed',
  'worker_claim_recorded_lane_handlers_a4057fd9',
  'worker_claim_recorded_lane_known_e08f339f',
  'worker_claim_recorded_lane_shipments_937a116f',
  'worker_claim_recorded_ordered_91e91f91',
  'worker_claim_recorded_ordered_handlers_3f2644df',
  'worker_claim_recorded_ordered_known_8b2eb5ce',
  'worker_claim_recorded_ordered_shipments_c2e87eb6',
  'worker_claim_recorded_plain_d1874a48',
  'worker_heads_0476a99e',
  'worker_heads_floors_b4f7feda',
  'worker_heads_floors_handlers_ddb1f466',
  'worker_heads_floors_known_d135f495',
  'worker_heads_handlers_64b49c89',
  'worker_heads_known_dd2fb462',
  'worker_settle_thrown_adc709bf',
  'worker_wake_b4e3fd5a',
  'worker_wake_handlers_b4e3fd5a',
  'worker_wake_known_40c9adc8',
];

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
    name: 'worker_job_status_363fb57b',
    parameters: 'uuid[], text[], boolean[]',
    columns:
      '"n" integer, "id" uuid, "status" text, "state" text, "attempts" integer, "error" text, "output" jsonb, "payload" jsonb',
    text: `WITH RECURSIVE chain AS (
SELECT q.n, q.is_whole, 0 AS step, d.id, (CASE
WHEN NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) THEN NULL
WHEN d.status IN ('pending', 'failed') AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) THEN (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal ORDER BY o.ordinal DESC LIMIT 1)::text
WHEN d.status = 'succeeded' THEN (
SELECT substring(a.error FROM '^replaced_by:(.*)') FROM ${schema}.delivery_attempts a
WHERE a.delivery_id = d.id AND a.number = d.attempts + 1) END)::uuid AS newer
FROM unnest($1::uuid[], $2::text[], $3::boolean[]) WITH ORDINALITY AS q (event_id, handler, is_whole, n)
CROSS JOIN LATERAL (
SELECT d.* FROM ${schema}.events e CROSS JOIN unnest(e.delivery_ids) WITH ORDINALITY AS listed (id, place)
JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[listed.id])
WHERE e.id = q.event_id AND (d.channel || '' IN ('handlers', 'handlers.incoming', 'email.handlers', 'email.handlers.incoming')
AND d.destination ~>=~ q.handler AND d.destination ~<~ (q.handler || '!'))
ORDER BY d.channel IN ('handlers', 'handlers.incoming') DESC, listed.place DESC LIMIT 1) d
UNION ALL
SELECT c.n, c.is_whole, c.step + 1, d.id, (CASE
WHEN NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) THEN NULL
WHEN d.status IN ('pending', 'failed') AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) THEN (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal ORDER BY o.ordinal DESC LIMIT 1)::text
WHEN d.status = 'succeeded' THEN (
SELECT substring(a.error FROM '^replaced_by:(.*)') FROM ${schema}.delivery_attempts a
WHERE a.delivery_id = d.id AND a.number = d.attempts + 1) END)::uuid
FROM chain c CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = c.newer LIMIT 1) d
)
SELECT c.n::integer, d.id, d.status, CASE WHEN d.status <> 'pending' THEN NULL WHEN (d.claim_token IS NOT NULL AND d.lease_expires_at > now()) THEN 'running' WHEN (NOT (d.claim_token IS NOT NULL AND d.lease_expires_at > now()) AND NOT (d.waiting_since > now() AND d.due_at > now()) AND d.last_error IS NULL) THEN 'due' WHEN (NOT (d.claim_token IS NOT NULL AND d.lease_expires_at > now()) AND NOT (d.waiting_since > now() AND d.due_at > now()) AND d.last_error IS NOT NULL) THEN 'retrying' WHEN (NOT (d.claim_token IS NOT NULL AND d.lease_expires_at > now()) AND (d.waiting_since > now() AND d.due_at > now())) THEN 'scheduled' END AS state, d.attempts,
CASE WHEN d.status <> 'pending' OR d.last_error <> 'shutdown' THEN d.last_error END AS error,
CASE WHEN c.is_whole OR d.status <> 'pending' THEN d.output END AS output,
CASE WHEN c.is_whole OR d.status <> 'pending' THEN d.payload END AS payload
FROM (SELECT DISTINCT ON (n) * FROM chain ORDER BY n, step DESC) c
CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = c.id LIMIT 1) d`,
  },
];
