import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { startTestReceiver, type TestReceiver } from '../support/receiver';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';
import { type Order, start } from './support/woken.hosted';

const startOld = useRelease(lastRelease);
const closing: (() => unknown)[] = [];
let receiver: TestReceiver;
let database: TestDatabase;

beforeAll(async () => (receiver = await startTestReceiver()));
afterAll(() => receiver.close());
beforeEach(async () => (database = await createTestDatabase()));
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
  await database.drop();
});

async function startApp(release: string, workers: number) {
  const args = [database.url, String(workers)];
  const app =
    release === lastRelease
      ? await startOld('woken.hosted.ts', args)
      : await start(['', ...args]).then((own) => ({
          ask: <T>(order: unknown) => own.answer(order) as Promise<T>,
          stop: () => own.stop(),
        }));
  closing.push(app.stop);
  return {
    send: async (order: Order) => {
      await app.ask(order);
      const pending = `SELECT FROM deliveries.deliveries WHERE status <> 'succeeded'`;
      await until('all have succeeded', async () => (await database.query(pending)).length === 0);
    },
    statements: () => app.ask<string[]>(null),
    stop: () => closing.pop()!(),
  };
}

it.each([
  [lastRelease, 'this release'],
  ['this release', lastRelease],
])('a worker of %s claims by id what a recorder of %s announces', async (ofWorker, ofRecorder) => {
  const [worker, recorder] = [await startApp(ofWorker, 2), await startApp(ofRecorder, 0)];
  await recorder.send({ of: 'handler', count: 1 });
  expect(await worker.statements()).toEqual(['deliveries_claim_recorded_lane_known']);
  await recorder.send({ of: 'handler', count: 100 });
});

it('one process needs no more claims and notifications than on the last release', async () => {
  async function countsOn(release: string) {
    const app = await startApp(release, 2);
    if (release === lastRelease) await app.send({ endpoint: receiver.url });
    const countFor = async (order: Order, times: number) => {
      for (let n = 0; n < times; n += 1) await app.send(order);
      return (await app.statements()).length;
    };
    const counts = {
      events: await countFor({ of: 'handler', count: 1 }, 5),
      burst: await countFor({ of: 'handler', count: 300 }, 1),
      webhooks: await countFor({ of: 'webhook', count: 1 }, 5),
    };
    await app.stop();
    return counts;
  }
  const [before, now] = [await countsOn(lastRelease), await countsOn('this release')];
  expect(now.events).toBeLessThanOrEqual(before.events);
  expect(now.burst).toBeLessThanOrEqual(before.burst);
  expect(now.webhooks).toBeLessThanOrEqual(before.webhooks);
});
