import { SchemaNameError } from '../errors';
import type { Execute } from './step';

/**
 * Citus would create the tables on all nodes, and add them to its own metadata. The queue needs ordinary tables on this
 * node. On other servers, the settings don't exist and the statements change nothing.
 */
const settings = `unnest(ARRAY['citus.enable_ddl_propagation', 'citus.use_citus_managed_tables']) AS name
 WHERE current_setting(name, true) IS NOT NULL`;

export const keepTablesLocal = `SELECT set_config('deliveries.' || name, current_setting(name), true), set_config(name, 'off', true) FROM ${settings}`;

/** In the same transaction, since the application's own migrations may follow in it. */
export const distributeTablesAgain = `SELECT set_config(name, current_setting('deliveries.' || name), true) FROM ${settings}`;

/** @throws SchemaNameError if Citus distributes the tables of this schema: it rejects the queue's statements on them */
export async function refuseDistributedSchema(execute: Execute, schema: string): Promise<void> {
  const [citus] = await execute(`SELECT to_regclass('pg_dist_schema') IS NOT NULL AS found`);
  if (citus?.found !== true) return;
  const rows = await execute('SELECT FROM pg_dist_schema WHERE schemaid = to_regnamespace($1)', [schema]);
  if (rows.length === 0) return;
  throw new SchemaNameError(
    `The schema "${schema}" is distributed by Citus, but the queue needs local tables. Choose another schema, or call citus_schema_undistribute.`,
  );
}
