import { once } from 'node:events';
import { DeliveriesError } from 'nest-deliveries';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { isLongRun, longOnly } from '../../support/long-run';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { mostInASecond, noWorkers, priceWanted, tenant } from '../../support/handlers/jobs';

const fixture = useHandlers();
const seed = Number(process.env.TEST_SEED ?? 1);
const replicaNumbers = [0, 1, ...longOnly(2)];
jest.setTimeout(240_000);

async function startReplica(nth: number) {
  const args = [fixture.database.url, String(100 * seed + nth)];
  const child = spawnTs('test/handlers/jobs/replica.child.ts', { args, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const exited = once(child, 'exit');
  const replica = fixture.keep({ child, close: () => (child.kill('SIGKILL'), exited) });
  await once(child, 'message');
  return replica;
}

const count = async (from: string) => (await fixture.database.query(`SELECT FROM ${from}`)).length;

it(`keeps to perSecond and to perSecondPerTenant over ${replicaNumbers.length} processes`, async () => {
  const handlers = [handlerOf(orderPaid, { name: 'paced' }), handlerOf(priceWanted, { name: 'prices', tenant })];
  const app = await fixture.start(handlers, noWorkers);
  const orderCount = isLongRun ? 100 : 60;
  const starts = replicaNumbers.map((): number[] => []);
  const replicas = await Promise.all(replicaNumbers.map(startReplica));
  replicas.forEach(({ child }, nth) => child.on('message', (at: number) => starts[nth]!.push(at)));
  await record(app, ...orders(orderCount));
  expect(await fixture.ended()).toMatchObject(Array(orderCount).fill({ status: 'succeeded', attempts: 1 }));
  await until('all starts are reported', () => starts.flat().length === orderCount);
  expect(starts.map(({ length }) => length > 0)).toEqual(replicaNumbers.map(() => true));
  expect(mostInASecond(starts.flat())).toBeLessThanOrEqual(21);

  const each = isLongRun ? 150 : 25;
  const turns: Record<string, number[]> = { acme: [], globex: [], initech: [] };
  for (const { child } of replicas) {
    child.removeAllListeners('message');
    child.on('message', ({ shop, at }: { shop: string; at: number }) => turns[shop]!.push(at));
  }
  const eventsOf = (shop: string) =>
    Array.from({ length: each }, (_, version) => priceWanted({ id: 'a', version, shop }));
  await record(app, ...Object.keys(turns).flatMap(eventsOf));
  await until('all starts are reported', () => Object.values(turns).flat().length === 3 * each, 60_000);
  expect(await fixture.rows('attempts > 1')).toEqual([]);
  for (const [shop, times] of Object.entries(turns)) {
    expect(mostInASecond(times)).toBeLessThanOrEqual(11);
    // The simulation asserts this share, which here depends on the load of the machine.
    const perSecond = ((each - 1) * 1_000) / (Math.max(...times) - Math.min(...times));
    if (isLongRun) process.stdout.write(`${shop}: ${perSecond.toFixed(2)}/s, at most ${mostInASecond(times)}\n`);
  }
});

it(`keeps every copy current despite rollbacks, failures, retries and kills (seed ${seed})`, async () => {
  await fixture.database.query('CREATE SEQUENCE versions');
  await fixture.database.query(
    'CREATE TABLE products AS SELECT n::text AS id, 0 AS version FROM generate_series(0, 5) n',
  );
  await fixture.database.query('CREATE TABLE copies (nth serial, id text, version integer)');
  const { operations } = await fixture.start([handlerOf(orderPaid, { name: 'paced' })], noWorkers);
  const retryingUntil = (what: string, isDone: () => Promise<boolean>) =>
    until(
      what,
      async () => {
        for (const { id } of (await operations.list({ status: 'failed' })).deliveries) {
          // A newer edit may have replaced it since.
          await operations
            .retry(id, { actor: 'operator' })
            .catch((error: unknown) => error instanceof DeliveriesError || Promise.reject(error));
        }
        return isDone();
      },
      90_000,
    );

  const replicas = await Promise.all([0, 1, 2, 3].map(startReplica));
  for (const { child } of replicas) child.send('edit');
  for (const copies of [80, 160, 200]) {
    await retryingUntil(`${copies} copies are written`, async () => (await count('copies')) >= copies);
    if (replicas.length > 2) await replicas.pop()!.close();
  }
  await Promise.all(replicas.map(({ child }) => (child.send('rest'), once(child, 'message'))));
  await retryingUntil(
    'all have succeeded',
    async () => (await count(`deliveries.deliveries WHERE status <> 'succeeded'`)) === 0,
  );

  const wentBack = await fixture.database.query(
    'SELECT * FROM (SELECT *, lag(version) OVER (PARTITION BY id ORDER BY nth) AS before FROM copies) c WHERE version < before',
  );
  expect(wentBack).toEqual([]);
  expect(await fixture.database.query('SELECT DISTINCT ON (id) id, version FROM copies ORDER BY id, nth DESC')).toEqual(
    await fixture.database.query('SELECT id, version FROM products ORDER BY id'),
  );
  expect(await count(`deliveries.deliveries WHERE last_error = 'replaced'`)).toBeGreaterThan(0);
});
