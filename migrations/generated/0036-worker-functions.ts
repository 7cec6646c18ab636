// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep36: MigrationStep = {
  version: 36,
  name: 'DeliveriesAddWorkerFunctions1767744000000',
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
    name: 'worker_confirm_61af0e40',
    parameters: 'xid8[], uuid[], uuid[]',
    columns: '"has_ended" boolean, "due_us" double precision, "is_leased" boolean, "may_run" boolean',
    text: `SELECT pg_visible_in_snapshot(given.xid, pg_current_snapshot()) IS NOT FALSE AS has_ended,
(extract(epoch FROM d.due_at) * 1000000)::float8 AS due_us, d.claim_token = given.token AS is_leased,
CASE WHEN d.channel = 'handlers' THEN NOT ARRAY['', d.lane] && (SELECT ${schema}.closed_handlers(NULL)) END AS may_run
FROM unnest($1::xid8[], $2::uuid[], $3::uuid[]) WITH ORDINALITY AS given (xid, id, token, place)
LEFT JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[given.id])
ORDER BY given.place`,
  },
];
