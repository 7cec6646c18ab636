import type { MigrationStep } from './step';

/** Triggers fire in the order of their names, so this one finds NULL only if `refuse_event` was skipped. */
const trigger = 'supply_empty_payload';

/**
 * Seed scripts turn off triggers with `session_replication_role = replica`, but an event without a payload needs one. It is not a
 * REPLICA trigger, because `doctor` reports those as disabled.
 */
export const emptyPayloadsStep: MigrationStep = {
  version: 26,
  name: 'DeliveriesSupplyEmptyPayloads1766880000000',
  locks: { events: 'SHARE ROW EXCLUSIVE' },
  up: (schema) => [
    `CREATE TRIGGER ${trigger} BEFORE INSERT ON ${schema}.events FOR EACH ROW WHEN (NEW.payload IS NULL) EXECUTE FUNCTION ${schema}.refuse_event()`,
    `ALTER TABLE ${schema}.events ENABLE ALWAYS TRIGGER ${trigger}`,
  ],
};
