import { once } from 'node:events';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { lastRelease, spawnRelease } from '../../support/releases/checkout';
import { record, useApp } from '../../support/fixture';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { batchHandler, createViewsTable, views } from './support';

const fixture = useApp();
const { database } = fixture;
const count = 10_000;
const batchSize = 200;

function startChild(spawn: typeof spawnTs, ...args: (string | number)[]) {
  const stdio = ['ignore', 'ignore', 'inherit', 'ipc'] as const;
  const child = spawn('test/handlers/batches/worker.child.ts', { args: args.map(String), stdio: [...stdio] });
  const exited = once(child, 'exit');
  return fixture.keep({ child, exited, close: () => (child.kill('SIGKILL'), exited) });
}

/** The rows without a succeeded delivery, and the reverse. One statement sees both tables in the same snapshot. */
const mismatches = () =>
  database.query(`
    WITH done AS (SELECT (payload->>'n')::integer AS n FROM deliveries.deliveries WHERE status = 'succeeded')
    (TABLE views EXCEPT ALL TABLE done) UNION ALL (TABLE done EXCEPT ALL TABLE views)`);

async function expectEachRowOnce(url: string, client: string): Promise<void> {
  await database.query(createViewsTable);
  const web = await fixture.start([batchHandler({ batchSize }).provider], { run: [] });
  for (let from = 0; from < count; from += 1_000) await record(web, ...views(1_000, from));
  const old = startChild((...given) => spawnRelease(lastRelease, ...given), url, client, 0);
  await once(old.child, 'message');

  // One process dies before its commit, and the other one around it.
  for (const killDelayMs of [0, 25]) {
    expect(await startChild(spawnTs, url, client, batchSize, 3, killDelayMs).exited).toEqual([null, 'SIGKILL']);
    expect(await mismatches()).toEqual([]);
    await database.query('UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE claim_token IS NOT NULL');
  }

  startChild(spawnTs, url, client, batchSize);
  const inRunningBatch = `
    SELECT max(id::text) AS id FROM deliveries.deliveries WHERE claim_token IS NOT NULL AND lease_expires_at > now()
     GROUP BY claim_token HAVING count(*) > 1`;
  let cancels = 0;
  await until('two deliveries of running batches are cancelled', async () => {
    const [running] = await database.query<{ id: string }>(inRunningBatch);
    // The cancel is refused if the batch has committed meanwhile.
    if (running) await web.operations.cancel(running.id, { actor: 'ada' }).then(() => (cancels += 1), String);
    return cancels === 2;
  });
  const pending = `SELECT FROM deliveries.deliveries WHERE status = 'pending' LIMIT 1`;
  await until('all have ended', async () => (await database.query(pending)).length === 0, 120_000);

  expect(await mismatches()).toEqual([]);
  const [totals] = await database.query<any>(`
    SELECT count(*) FILTER (WHERE status = 'succeeded')::integer AS succeeded, sum(crashes)::integer AS crashes,
           count(*) FILTER (WHERE run_process LIKE '%:${old.child.pid}')::integer AS "byOldRelease"
      FROM deliveries.deliveries`);
  expect(totals.succeeded).toBe(count - 2);
  expect(totals.crashes).toBeGreaterThanOrEqual(batchSize);
  expect(totals.byOldRelease).toBeGreaterThan(0);
}

const title = `batches write each of ${count} rows once despite kills, cancels and a process of ${lastRelease}`;

for (const client of ['typeorm', 'prisma']) {
  it(`${title}, with ${client}`, async () => {
    await expectEachRowOnce(database.url, client);
    expect(await database.query('SELECT FROM views')).toHaveLength(count - 2);
  });

  testWithPgBouncer(`${title}, with ${client} behind PgBouncer`, async () => {
    const pooler = fixture.keep(await startPgBouncer(database.url, { serverConnections: 6 }));
    await expectEachRowOnce(pooler.url, client);
  });
}
