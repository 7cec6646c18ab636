import type { MigrationStep } from './step';

/** Without shutdown hooks, a restart looks like a crash. The function runs as its owner, so that no role needs a new right. */
export const shutdownHooksStep: MigrationStep = {
  version: 27,
  name: 'DeliveriesReportShutdownHooks1766966400000',
  locks: { delivery_processes: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_processes ADD COLUMN has_shutdown_hooks boolean`,
    `COMMENT ON COLUMN ${schema}.delivery_processes.has_shutdown_hooks IS 'Whether it listens for SIGTERM. Null for processes of 1.1.0'`,
    `CREATE FUNCTION ${schema}.report_shutdown_hooks(process uuid, has_hooks boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  UPDATE ${schema}.delivery_processes p SET has_shutdown_hooks = has_hooks WHERE p.id = process AND p.has_shutdown_hooks IS DISTINCT FROM has_hooks;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.report_shutdown_hooks TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.report_shutdown_hooks IS 'Stores has_shutdown_hooks for a process that has called report_process'`,
  ],
};
