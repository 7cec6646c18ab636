import { wait } from '../../../migrations/deliveries/apply';
import { waitForTables } from '../../../migrations/deliveries/locks.sql';
import { ownTables } from '../../../migrations/deliveries/plan';
import type { QueueSeam } from '../../queue/src';

/** The tables that an application fills at startup and needs while it runs, so a later reset keeps them. */
const startupTables = [
  'database_identity',
  'delivery_applications',
  'delivery_channels',
  'delivery_handlers',
  'delivery_processes',
  'delivery_retentions',
  'webhook_namespaces',
  'webhook_places',
];

/** What commands and other processes have stored about the tables, and what must outlast the tests. */
const lastingTables = ['delivery_environment', 'email_transports'];

/** Empties the existing tables of all libraries. If the application has started, it keeps those filled at startup. */
export function emptyTables({ database, schema }: QueueSeam, isStarted: boolean): Promise<void> {
  return database.transaction(async (run) => {
    const existing = await run<{ name: string }>(
      `SELECT name FROM unnest($1::text[]) name WHERE to_regclass($2 || '.' || name) IS NOT NULL`,
      [ownTables().filter((name) => !lastingTables.includes(name)), schema],
    );
    const tables = existing.map(({ name }) => name).filter((name) => !isStarted || !startupTables.includes(name));
    if (tables.length === 0) return;
    // TRUNCATE alone could deadlock with workers, and would wait for ever for a transaction that a test left open.
    await run(`SET LOCAL lock_timeout = '10s'`);
    await wait(run, waitForTables(schema, Object.fromEntries(tables.map((name) => [name, 'ACCESS EXCLUSIVE']))));
    await run(`TRUNCATE ${tables.map((name) => `${schema}.${name}`).join(', ')}`);
    if (isStarted) await run(`UPDATE ${schema}.webhook_places SET used = 0 WHERE used > 0`);
  });
}
