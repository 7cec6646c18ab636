import { callerMayReport } from './callers.sql';
import type { MigrationStep } from './step';

const asOwner = 'LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off';

/** Stores how long each process keeps ended deliveries and messages, so that a command doesn't delete them sooner. */
export const retentionsStep: MigrationStep = {
  version: 68,
  name: 'DeliveriesReportRetentions1770508800000',
  locks: { delivery_retentions: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_retentions ADD others_ms jsonb`,
    `COMMENT ON COLUMN ${schema}.delivery_retentions.others_ms IS 'Its other retentions by name, such as those of each channel. Infinity for manual. Null if it has reported none'`,

    `CREATE FUNCTION ${schema}.report_retentions(process uuid, ms jsonb) RETURNS void STRICT ${asOwner} AS $$
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  UPDATE ${schema}.delivery_retentions r SET others_ms = ms WHERE r.process_id = process AND r.others_ms IS DISTINCT FROM ms;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.report_retentions TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.report_retentions IS 'Stores others_ms for a process that has called report_event_retention. Does nothing for null'`,

    `CREATE FUNCTION ${schema}.longest_retentions() RETURNS TABLE (name text, ms float8) ${asOwner} AS $$
BEGIN
  RETURN QUERY SELECT o.key, max(o.value::float8) FROM ${schema}.delivery_retentions r, jsonb_each_text(r.others_ms) o GROUP BY o.key;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.longest_retentions TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.longest_retentions IS 'For the command clean-up: the longest time that a process has reported for each name'`,
  ],
};
