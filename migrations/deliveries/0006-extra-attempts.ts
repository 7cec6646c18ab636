import type { MigrationStep } from './step';

/** Attempts outside of the retry schedule, and versions of endpoints. No column rewrites its table. */
export const extraAttemptsStep: MigrationStep = {
  version: 6,
  name: 'DeliveriesAddExtraAttempts1764979200000',
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD planned_at timestamptz`,
    `COMMENT ON COLUMN ${schema}.deliveries.planned_at IS 'Set while the next or current attempt is an extra one. If that fails, it does not count, and the delivery is due at this time'`,
    `ALTER TABLE ${schema}.webhook_endpoints ADD version integer NOT NULL DEFAULT 0, ADD last_resend uuid`,
    `COMMENT ON COLUMN ${schema}.webhook_endpoints.version IS 'Counts repairs: a new URL, new headers, enabling, an accepted test. Results of requests that began before one are ignored'`,
    `COMMENT ON COLUMN ${schema}.webhook_endpoints.last_resend IS 'The newest operation that sends its failed messages again'`,
  ],
};
