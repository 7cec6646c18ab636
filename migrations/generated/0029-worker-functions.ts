// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep29: MigrationStep = {
  version: 29,
  name: 'DeliveriesAddWorkerFunctions1767139200000',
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
    name: 'worker_backlog_8b272e93',
    parameters: 'text, text, text[], uuid[], double precision[]',
    columns: '"front_us" double precision, "is_foreign" boolean, "is_outdated" boolean, "is_replaced" boolean',
    text: `WITH front AS MATERIALIZED (
SELECT coalesce(d.ready_at, d.created_at) AS committed_at, d.destination <> ALL ($3::text[]) AS is_foreign
FROM ${schema}.deliveries d
WHERE d.channel = $1::text || '.incoming' AND d.status = 'pending' AND d.ordering_key IS NOT NULL AND d.ordering_key = $2::text AND (d.destination = ANY ($3::text[]) OR d.destination = ANY (ARRAY (
SELECT h.destination FROM jsonb_to_recordset(${schema}.stored_handlers()) AS h (channel text, destination text, "isRun" boolean)
WHERE h.channel = $1 AND h."isRun")))
ORDER BY d.ordinal LIMIT 1
)
SELECT (extract(epoch FROM front.committed_at) * 1000000)::bigint::float8 AS front_us, front.is_foreign,
d.status IS DISTINCT FROM 'pending' OR (
SELECT true FROM ${schema}.deliveries newer
WHERE newer.channel = d.channel AND newer.ordering_key IS NOT NULL AND (newer.status IN ('pending', 'failed') OR newer.blocks_key) AND newer.ordering_key = d.ordering_key AND newer.ordinal > d.ordinal
AND (extract(epoch FROM newer.created_at) * 1000000)::bigint <= asked.cut_off
ORDER BY newer.ordinal LIMIT 1) AS is_outdated,
(SELECT o.purged_ordinal > d.ordinal FROM ${schema}.delivery_orderings o WHERE o.channel = d.channel AND o.ordering_key = d.ordering_key) AS is_replaced
FROM unnest($4::uuid[], $5::float8[]) WITH ORDINALITY AS asked (id, cut_off, place)
LEFT JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[asked.id])
LEFT JOIN front ON true
ORDER BY asked.place`,
  },
];
