import type { MigrationStep } from './step';

/** The largest tables, from which clean-up deletes as many rows as are added. */
const tables = ['events', 'delivery_removals', 'webhook_messages', 'webhook_attempts'];

/** The share of dead rows at which autovacuum starts. With PostgreSQL's default of 0.2, they take a sixth of each table. */
const scaleFactor = 0.02;

/** Vacuums the tables of the history earlier. It keeps a value that the user has set on a table, and a lower one of the server. */
export const vacuumSettingsStep: MigrationStep = {
  version: 44,
  name: 'DeliveriesVacuumHistoryEarlier1768435200000',
  // This mode waits for a vacuum, but neither waits for writers nor blocks them. So one step can lock all four.
  locks: Object.fromEntries(tables.map((table) => [table, 'SHARE UPDATE EXCLUSIVE'])),
  up: (schema) =>
    tables.map(
      (table) => `DO $$ BEGIN
  IF current_setting('autovacuum_vacuum_scale_factor')::float8 > ${scaleFactor} AND NOT EXISTS (
       SELECT FROM pg_catalog.pg_class c, pg_options_to_table(c.reloptions) o
        WHERE c.oid = '${schema}.${table}'::regclass AND o.option_name = 'autovacuum_vacuum_scale_factor') THEN
    ALTER TABLE ${schema}.${table} SET (autovacuum_vacuum_scale_factor = ${scaleFactor});
  END IF;
END $$`,
    ),
};
