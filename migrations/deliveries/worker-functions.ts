// Behind a pooler, workers of 1.1.0 to 1.4.0 call a function for each frequent statement, which these steps and step 42
// created. Today's workers don't, so a new database gets none. Steps 45 and 67 drop those in existing
// databases.
import type { MigrationStep } from './step';

const emptyStep = (version: number, name: string): MigrationStep => ({ version, name, up: () => [] });

export const workerFunctionsStep24 = emptyStep(24, 'DeliveriesAddWorkerFunctions1766707200000');
export const workerFunctionsStep29 = emptyStep(29, 'DeliveriesAddWorkerFunctions1767139200000');
export const workerFunctionsStep32 = emptyStep(32, 'DeliveriesAddWorkerFunctions1767398400000');
export const workerFunctionsStep36 = emptyStep(36, 'DeliveriesAddWorkerFunctions1767744000000');
export const workerFunctionsStep40 = emptyStep(40, 'DeliveriesAddWorkerFunctions1768089600000');

export const workerFunctionsStep45: MigrationStep = {
  version: 45,
  name: 'DeliveriesReplaceWorkerFunctions1768521600000',
  up: (schema) => [dropWorkerFunctions(schema, superseded)],
};

/** The functions that only 1.1.0 and 1.2.0 call. */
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

/**
 * Drops those of the named functions that exist. Only a database that an earlier release has migrated has them, and `IF
 * EXISTS` would print a notice for each one in all others. Migrations depend on this text, so it must not change.
 */
export function dropWorkerFunctions(schema: string, names: readonly string[]): string {
  return `DO $$
DECLARE superseded regprocedure;
BEGIN
  FOR superseded IN SELECT oid FROM pg_catalog.pg_proc WHERE pronamespace = '${schema}'::regnamespace AND proname = ANY (ARRAY[
    ${names.map((name) => `'${name}'`).join(',\n    ')}]::name[])
  LOOP
    EXECUTE format('DROP FUNCTION %s', superseded);
  END LOOP;
END $$`;
}
