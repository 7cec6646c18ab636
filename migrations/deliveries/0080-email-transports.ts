import type { MigrationStep } from './step';

/** Remembers the applications that can send emails. A report with a default sender shows that its process could. */
export const emailTransportsStep: MigrationStep = {
  version: 80,
  name: 'DeliveriesRememberEmailTransports1771545600000',
  up: (schema) => [
    `CREATE TABLE ${schema}.email_transports (application text PRIMARY KEY)`,
    `COMMENT ON TABLE ${schema}.email_transports IS 'Each application that has reported a transport for emails. Rows never expire. Only its owner needs rights'`,
    `INSERT INTO ${schema}.email_transports
SELECT DISTINCT application FROM ${schema}.delivery_processes WHERE email_sender IS NOT NULL`,
  ],
};
