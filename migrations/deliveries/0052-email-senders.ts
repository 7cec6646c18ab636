import type { MigrationStep } from './step';

/** The default sender of each process, which shows that two applications share one queue of emails. */
export const emailSendersStep: MigrationStep = {
  version: 52,
  name: 'DeliveriesReportEmailSenders1769126400000',
  locks: { delivery_processes: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_processes ADD email_sender text`,
    `COMMENT ON COLUMN ${schema}.delivery_processes.email_sender IS 'The default sender of its queued emails. Null without one, and for processes of 1.5.0'`,
    `CREATE FUNCTION ${schema}.report_email_sender(process uuid, sender text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  UPDATE ${schema}.delivery_processes p SET email_sender = left(sender, 400)
   WHERE p.id = process AND p.email_sender IS DISTINCT FROM left(sender, 400);
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.report_email_sender TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.report_email_sender IS 'Stores email_sender for a process that has called report_process'`,
  ],
};
