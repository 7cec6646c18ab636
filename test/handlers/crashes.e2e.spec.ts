import { once } from 'node:events';
import fc from 'fast-check';
import { received } from 'nest-deliveries/webhooks';
import { lastRelease, spawnRelease } from '../support/releases/checkout';
import { startDeliveriesApp } from '../support/deliveries-app';
import { record } from '../support/fixture';
import { spawnTs } from '../support/ts-child';
import { until } from '../support/until';
import { invoicePaid, post, startInboxApp } from '../support/webhooks/inbox-app';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../support/handlers/handlers';
import { firstInCi, isLongRun } from '../support/long-run';

const fixture = useHandlers();
const clients = ['typeorm', 'prisma', 'drizzle'];
const count = isLongRun ? 1_000 : 200;

const startChild = (...what: string[]) => startIn(spawnTs, what);

function startIn(spawn: typeof spawnTs, what: string[]) {
  const args = [fixture.database.url, ...what];
  const child = spawn('test/handlers/worker.child.ts', { args, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const exited = once(child, 'exit');
  const close = () => (child.kill('SIGKILL'), exited);
  return fixture.keep({ child, close, exited });
}

it.each(firstInCi(clients))(`${count} increments add up to ${count} despite SIGKILL, with %s`, async (client) => {
  const handler = handlerOf(orderPaid, { name: 'count' });
  const { recorder } = fixture.keep(await startDeliveriesApp(fixture.database.url, [handler], { run: [] }));
  const events = Array.from({ length: count }, (_, n) => orderPaid({ orderId: String(n) }));
  await recorder.transaction((tx) => recorder.record(tx, events));
  const moments = fc.tuple(fc.integer({ min: 1, max: count / 4 }), fc.nat(4));
  for (const [runs, ms] of fc.sample(moments, { numRuns: 2, seed: client.length, unbiased: true })) {
    expect(await startChild(client, 'dies', String(runs), String(ms)).exited).toEqual([null, 'SIGKILL']);
    // One statement, so that it sees both in the same snapshot.
    const [{ value, done }] = (await fixture.database.query(
      "SELECT value, (SELECT count(*)::integer FROM deliveries.deliveries WHERE status = 'succeeded') AS done FROM counter",
    )) as [any];
    expect(value).toBe(done);
    await fixture.database.query(
      'UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE claim_token IS NOT NULL',
    );
  }
  startChild(client);
  const ended = await fixture.ended();
  expect(ended.filter(({ status }) => status !== 'succeeded')).toEqual([]);
  expect(ended.some(({ attempts }) => attempts > 1)).toBe(true);
  expect(await fixture.counter()).toBe(count);
});

it.each([lastRelease])(
  'a process of %s takes over from killed ones that recorded with leases, and nothing counts twice',
  async (release) => {
    const old = startIn((...given) => spawnRelease(release, ...given), ['typeorm']);
    const isWorking = once(old.child, 'message');
    await record(await fixture.start([handlerOf(orderPaid, { name: 'count' })], { run: [] }), ...orders(1));
    await isWorking;
    const ends = await Promise.all(['typeorm', 'prisma'].map((client) => startChild(client, 'records').exited));
    expect(ends.map(([, signal]) => signal)).toEqual(['SIGKILL', 'SIGKILL']);
    // A COMMIT or a claim of theirs may still be on its way.
    await until('their leases have ended', async () => {
      const expire = `UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE claim_token IS NOT NULL AND attempts = 1`;
      await fixture.database.query(expire);
      return (await fixture.deliveries()).every(({ status }) => status === 'succeeded');
    });
    const ended = await fixture.deliveries();
    expect(ended.filter(({ attempts }) => attempts === 2).length).toBeGreaterThanOrEqual(2);
    expect(await fixture.counter()).toBe(ended.length);
  },
);

it('a handler runs although its process was killed right after the answer', async () => {
  const { child, close } = startChild('inbox');
  const [base] = await once(child, 'message');
  expect(await post(base, 'stripe', invoicePaid())).toMatchObject({ status: 201 });
  await close();
  const credits = handlerOf(received('stripe'), { name: 'credits', transactional: true }, (_, { tx }) =>
    tx.query(increment),
  );
  fixture.keep(await startInboxApp(fixture.database.url, [credits]));
  await fixture.ended();
  expect(await fixture.counter()).toBe(1);
});

it.each(firstInCi(clients))(
  'another process takes over from one that is frozen in a handler, with %s',
  async (client) => {
    const handler = handlerOf(orderPaid, { name: 'count', transactional: true }, (_, { tx }) => tx.query(increment));
    const recording = await fixture.start([handler], { run: [] });
    const { child } = startChild(client, 'waits');
    await record(recording, ...orders(1));
    await once(child, 'message');
    child.kill('SIGSTOP');
    const healthy = await fixture.start([handler]);
    await until('it has taken over', async () => (await fixture.counter()) === 1);
    await healthy.close();

    // It survives the loss of its transaction, and writes nothing of it.
    child.kill('SIGCONT');
    await record(recording, ...orders(1));
    await fixture.ended();
    expect(await fixture.counter()).toBe(2);
  },
);
