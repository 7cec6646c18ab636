import type { MigrationStep } from './step';

/**
 * Without shutdown hooks, a restart looks like a crash. A process may enable them after its first report, and crash before its second. So if
 * its application has had hooks, only the second report can say that they are missing.
 *
 * The function runs as its owner, so that no role needs a new right.
 */
export const shutdownHooksStep: MigrationStep = {
  version: 27,
  name: 'DeliveriesReportShutdownHooks1766966400000',
  locks: { delivery_processes: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_processes ADD COLUMN has_shutdown_hooks boolean`,
    `COMMENT ON COLUMN ${schema}.delivery_processes.has_shutdown_hooks IS 'Whether it listens for SIGTERM. Null if that is not known yet, and for processes of 1.1.0'`,
    `CREATE FUNCTION ${schema}.report_shutdown_hooks(process uuid, has_hooks boolean) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  IF has_hooks IS NULL AND NOT EXISTS (
    SELECT FROM ${schema}.delivery_processes p JOIN ${schema}.delivery_processes o ON o.application = p.application
     WHERE p.id = process AND o.has_shutdown_hooks) THEN
    has_hooks := false;
  END IF;
  UPDATE ${schema}.delivery_processes p SET has_shutdown_hooks = has_hooks WHERE p.id = process AND p.has_shutdown_hooks IS DISTINCT FROM has_hooks;
  RETURN has_hooks;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.report_shutdown_hooks TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.report_shutdown_hooks IS 'Stores and returns has_shutdown_hooks for a process that has called report_process. Null means none yet, and becomes false unless another process of the application had them'`,
  ],
};
