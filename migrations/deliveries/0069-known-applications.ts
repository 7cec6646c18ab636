import { callerMayReport } from './callers.sql';
import type { MigrationStep } from './step';

const asOwner = 'LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off';

/** Selects the rows of `delivery_applications` that the reports in `delivery_processes` stand for. */
const reportedSql = (schema: string): string =>
  `SELECT p.application, coalesce(p.application_schema, ''), p.may_send AND p.channels <> '{}' FROM ${schema}.delivery_processes p`;

/**
 * Remembers each application that has started, so that a start never depends on the age of a report. It reads the
 * existing reports, so it must stay a step without table locks.
 */
export const knownApplicationsStep: MigrationStep = {
  version: 69,
  name: 'DeliveriesRememberApplications1770595200000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_applications (
  application text NOT NULL,
  application_schema text NOT NULL,
  is_worker boolean NOT NULL,
  PRIMARY KEY (application, application_schema, is_worker)
)`,
    `COMMENT ON TABLE ${schema}.delivery_applications IS 'Each application that has started on these tables. Rows never expire. Only its owner needs rights'`,
    `COMMENT ON COLUMN ${schema}.delivery_applications.application_schema IS 'Empty if it has reported none. * stands for any, if its reports were gone when this table was created'`,
    `COMMENT ON COLUMN ${schema}.delivery_applications.is_worker IS 'Whether it has sent a channel'`,
    `INSERT INTO ${schema}.delivery_applications ${reportedSql(schema)} ON CONFLICT DO NOTHING`,
    // A report lasts a day, but the name of its application stays in this table for at least 30 days.
    `INSERT INTO ${schema}.delivery_applications
SELECT application, '*', false FROM ${schema}.delivery_retentions
 WHERE application NOT IN (SELECT application FROM ${schema}.delivery_applications) GROUP BY application`,

    `CREATE FUNCTION ${schema}.report_application(process uuid) RETURNS void STRICT ${asOwner} AS $$
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  INSERT INTO ${schema}.delivery_applications ${reportedSql(schema)} WHERE p.id = process ON CONFLICT DO NOTHING;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.report_application TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.report_application IS 'Remembers the application of a process that has called report_process'`,

    `CREATE FUNCTION ${schema}.was_worker(application_name text, own_schema text) RETURNS boolean ${asOwner} AS $$
BEGIN
  RETURN (SELECT bool_or(a.is_worker) FROM (TABLE ${schema}.delivery_applications UNION ALL ${reportedSql(schema)}) a
           WHERE a.application = application_name AND a.application_schema IN (coalesce(own_schema, ''), '*'));
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.was_worker TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.was_worker IS 'Whether an application has ever sent a channel. Null if it has never started. Reports count too, because 1.9.0 does not call report_application'`,
  ],
};
