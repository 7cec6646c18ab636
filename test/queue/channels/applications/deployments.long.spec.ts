// Deployments with real processes and default intervals: production is neither refused nor left idle.
import { once } from 'node:events';
import { join } from 'node:path';
import { useApp } from '../../../support/fixture';
import { startMailSink } from '../../../support/mail-sink';
import { lastRelease, spawnRelease } from '../../../support/releases/checkout';
import { endOf, spawnTs } from '../../../support/ts-child';
import { until } from '../../../support/until';
import type { ReplicaTask } from './replica.child';

const fixture = useApp();
const entryFile = join(__dirname, 'replica.child.ts');
jest.setTimeout(300_000);

interface Deployed extends Partial<ReplicaTask> {
  readonly isOld?: boolean;
  readonly hasNodeEnv?: boolean;
}

/** Starts a process with its own relay. Rejects with its output if it ends instead. */
async function start({ isOld = false, hasNodeEnv = true, ...given }: Deployed = {}) {
  const relay = fixture.keep(await startMailSink());
  const defaults = { entry: 'main', ownSchema: 'production', sender: 'hello@shop.example' };
  const task: ReplicaTask = { url: fixture.database.url, relayUrl: relay.url, ...defaults, ...given };
  const options = { args: [JSON.stringify(task)], env: { NODE_ENV: hasNodeEnv ? 'production' : undefined } };
  const child = isOld ? spawnRelease(lastRelease, entryFile, options) : spawnTs(entryFile, options);
  const ended = endOf(child);
  const stop = (signal: NodeJS.Signals = 'SIGTERM') => (child.kill(signal), ended);
  fixture.onCleanup(() => stop('SIGKILL'));
  let jobCount = 0;
  child.on('message', (message) => (jobCount += Number(message === 'ran')));
  await Promise.race([once(child, 'message'), ended.then(({ stderr }) => Promise.reject(new Error(stderr)))]);
  return { stop, order: () => child.send('order'), work: () => ({ jobs: jobCount, emails: relay.arrivals.length }) };
}

type Replica = Awaited<ReturnType<typeof start>>;

/** Places orders, each with a job and an email, and waits until all of their deliveries have succeeded. */
async function placeOrders(replica: Replica, count: number): Promise<void> {
  const total = (await fixture.rows()).length + 2 * count;
  for (let order = 0; order < count; order += 1) replica.order();
  await until('all have succeeded', async () => (await fixture.rows("status = 'succeeded'")).length === total, 120_000);
}

it('restarts all replicas while a staging of the last release lives, and refuses a new environment', async () => {
  const replicas = await Promise.all([start(), start()]);
  await start({ isOld: true, ownSchema: 'staging' });
  await Promise.all(replicas.map(({ stop }) => stop()));
  const [restarted] = await Promise.all([start(), start(), start({ entry: 'weekly-report' })]);
  await placeOrders(restarted, 5);
  await expect(start({ ownSchema: 'preview' })).rejects.toThrow(/DeliveriesOptionsError.*"preview"/);
});

it('changes the sender in an API and a worker, one after the other', async () => {
  const [api, worker] = await Promise.all([start({ isOld: true }), start({ isOld: true, entry: 'worker' })]);
  const sender = 'new@shop.example';
  const newApi = await start({ sender });
  await api.stop();
  await worker.stop();
  await start({ sender, entry: 'worker' });
  await placeOrders(newApi, 5);
  await expect(start({ sender: 'hello@blog.example', entry: 'blog' })).rejects.toThrow(/hello@blog\.example/);
});

it('takes over by itself after a rolling deployment that has lost NODE_ENV', async () => {
  const old = await start({ isOld: true });
  const next = await start({ hasNodeEnv: false });
  await placeOrders(next, 50);
  expect(next.work()).toEqual({ jobs: 0, emails: 0 });

  await old.stop();
  await placeOrders(next, 5);
  await until('the jobs are counted', () => next.work().jobs === 5);
  expect(next.work().emails).toBe(5);
});

it('works at once after a kill, beside a laptop, and after a rollback and the next deployment', async () => {
  const killed = await start();
  const laptop = await start({ hasNodeEnv: false, entry: 'script' });
  await killed.stop('SIGKILL');
  let previous = killed;
  for (const isOld of [false, true, false]) {
    const next = await start({ isOld });
    await previous.stop();
    await placeOrders(laptop, 20);
    expect(next.work().emails).toBe(20);
    previous = next;
  }
  expect(laptop.work()).toEqual({ jobs: 0, emails: 0 });
});
