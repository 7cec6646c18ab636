// The upgrade marks the tables on which production has been sending, also if it is down at that time.
import { appliedVersion } from 'nest-deliveries/migrations';
import { useEnvironments } from '../queue/channels/applications/support';
import { migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt } = useNeighbours();
const { deploy } = useEnvironments();
/** The version of 2.0.0. */
const unmarkedVersion = 77;

const production = { isProduction: true, channels: ['handlers'] };
const outside = { isProduction: false, channels: ['handlers'] };

/** Creates tables of 2.0.0 with the reports of processes that stopped two hours ago. */
async function tablesOf(processes: readonly object[]) {
  const database = await databaseAt(unmarkedVersion);
  for (const process of processes) {
    const stopped = { application: 'shop', host: 'a', pid: 1, libraryVersion: '2.0.0', stops: true, livesFor: 0 };
    const report = { id: crypto.randomUUID(), handlers: [], recorded: {}, age: 0, ...stopped, ...process };
    await database.query('SELECT deliveries.report_process($1)', [report]);
  }
  await database.query(
    `UPDATE deliveries.delivery_processes SET seen_at = seen_at - interval '2 hours', live_until = live_until - interval '2 hours'`,
  );
  return database;
}

const markSql = 'SELECT deliveries.stored_environment() AS mark';

it("marks production's tables, which a laptop must not migrate", async () => {
  const database = await tablesOf([production, { ...outside, channels: [] }]);
  await expect(deploy([], { url: database.url, env: 'none' })).rejects.toThrow(/belong to production.*doesn't migrate/);
  expect(await appliedVersion((sql, values) => database.query(sql, values), 'deliveries')).toBe(unmarkedVersion);
  await migrateTo(await connect(database.url));
  expect(await database.query(markSql)).toEqual([{ mark: 'production' }]);
});

it.each([
  ['a fleet without NODE_ENV and a cron job with it', [outside, production]],
  ['a production that only records', [{ ...production, channels: [] }]],
])('does not mark the tables of %s', async (_, processes) => {
  const database = await tablesOf(processes);
  await deploy([], { url: database.url, env: 'none' });
  expect(await database.query(markSql)).toEqual([{ mark: null }]);
});
