import type { MigrationStep } from '../deliveries/step';

/** Why attempts failed, and an endpoint's last recovery. No column rewrites its table. */
export const attemptDetailsStep: MigrationStep = {
  version: 10,
  name: 'DeliveriesAddAttemptDetails1765497600000',
  up: (schema) => [
    `ALTER TABLE ${schema}.webhook_attempts ADD cause text, ADD detail bytea`,
    `COMMENT ON COLUMN ${schema}.webhook_attempts.cause IS 'The exact kind of error if there was no response. Only for operators: it tells about the network'`,
    `COMMENT ON COLUMN ${schema}.webhook_attempts.detail IS 'Of a failed attempt, encrypted like the body of a message: the request''s headers, the target of a redirect, the start of the response'`,
    `ALTER TABLE ${schema}.webhook_endpoints ADD last_recovery uuid[]`,
    `COMMENT ON COLUMN ${schema}.webhook_endpoints.last_recovery IS 'The newest operations that send its waiting and its failed messages'`,
  ],
};
