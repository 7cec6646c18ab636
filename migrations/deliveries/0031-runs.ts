import type { MigrationStep } from './step';

const isDate = (column: string): string => `NEW.${column} <@ tstzrange '[1970-01-01 00:00+00,10000-01-01 00:00+00)'`;

/** The rules of `refuse_state`, by the name of the trigger that checks them from now on. */
const stateRules = {
  refuse_state: `(NEW.claim_token IS NULL OR NEW.status = 'pending' AND NEW.lease_expires_at IS NOT NULL)
    AND (NOT NEW.parked OR NEW.status = 'pending') AND ${isDate('lease_expires_at')}`,
  refuse_outcome: `NEW.status = ANY ('{pending,succeeded,failed,cancelled}') AND NEW.last_error ~ '^[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}$'
    AND ${isDate('settled_at')}`,
  refuse_counts: 'NEW.attempts_at_retry >= 0 AND NEW.attempts_at_retry <= NEW.attempts AND NEW.crashes >= 0',
  refuse_due_times: ['waiting_since', 'due_at'].map(isDate).join(' AND '),
  refuse_other_times: ['created_at', 'retried_at', 'deadline'].map(isDate).join(' AND '),
};

/**
 * PostgreSQL parses a trigger's condition for each statement, unless that sets none of the trigger's columns. Splitting the rules saves a
 * claim 126,000 instructions, and a batch of successes 100,000. A function would save 210,000, but cost 10,000 more for each row, and
 * every role would need the right to call it.
 */
const splitStateRules = (schema: string): string[] =>
  Object.entries(stateRules).map(([name, rule]) => {
    const columns = new Set(rule.match(/(?<=NEW\.)\w+/g));
    return `CREATE OR REPLACE TRIGGER ${name} AFTER UPDATE OF ${[...columns].join(', ')} ON ${schema}.deliveries
  FOR EACH ROW WHEN (NOT (${rule})) EXECUTE FUNCTION ${schema}.refuse_delivery()`;
  });

/** The last run of a handler. Columns instead of an attempt row, so that a success still writes one row and no further index entry. */
export const runsStep: MigrationStep = {
  version: 31,
  name: 'DeliveriesStoreRuns1767312000000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD run_started_at timestamptz, ADD run_ms real, ADD run_attempt integer, ADD run_process text`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_started_at IS 'Handlers only: when the last run with a stored outcome began'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_ms IS 'How long that run took'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_attempt IS 'The number of its attempt. If attempts is greater, a later attempt is running or has stored no run'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_process IS 'The host name and process id of its worker'`,
    ...splitStateRules(schema),
  ],
};
