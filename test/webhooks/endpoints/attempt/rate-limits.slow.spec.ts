import { OutboundHttp } from 'nest-deliveries/outbound-http';
import { Client } from 'pg';
import { Arrivals } from '../../../support/arrivals';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { idsAt, SenderApp } from '../../../support/webhooks/sender-app';
import { newKeyring } from '../../../support/webhooks/webhooks-app';

let senders: SenderApp[];

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    for (const sender of senders) await sender.close();
  },
});

beforeAll(async () => {
  const options = { workers: true, webhooks: { keyring: newKeyring() }, deliveries: { pollInterval: '1s' } } as const;
  senders = [await SenderApp.start(database.url, options), await SenderApp.start(database.url, options)];
});

afterEach(() => void jest.restoreAllMocks());

// That they also use the whole rate is checked in virtual time, in queue/simulation/turns.extended.spec.ts.
it.each([
  [10, 30],
  [1, 3],
])('two processes together keep to perSecond: %i', async (perSecond, count) => {
  const { tenant, receiver } = await senders[0]!.customer({ perSecond });
  const arrivals = new Arrivals();
  const { times } = arrivals;
  receiver.answer(() => {
    arrivals.note();
    return 204;
  });
  await senders[0]!.publish(tenant, 'order.paid', count);
  await until('all have arrived', () => times.length === count, 60_000);
  expect(new Set(idsAt(receiver)).size).toBe(count);
  expect(arrivals.mostInASecond()).toBeLessThanOrEqual(perSecond + 1);
});

it('requests that are held up after their turn, and then ready at once, still arrive at the rate', async () => {
  const { tenant, receiver } = await senders[0]!.customer({ perSecond: 10 });
  const arrivals = new Arrivals();
  const { times } = arrivals;
  receiver.answer(() => {
    arrivals.note();
    return 204;
  });
  const slow = gate();
  const post = jest.spyOn(OutboundHttp.prototype, 'post');
  post.mockImplementation(async function (this: OutboundHttp, url, options) {
    await slow.passed;
    return this.request(url, { ...options, method: 'POST' });
  });
  await senders[0]!.publish(tenant, 'order.paid', 30);
  await until('several requests are held up', () => post.mock.calls.length >= 8);
  const opened = performance.now();
  slow.open();
  await until('all have arrived', () => times.length === 30, 60_000);
  expect(arrivals.mostInASecond()).toBeLessThanOrEqual(11);
  // The first may be late for its turn by less than the time between two.
  expect(times.filter((at, nth) => at < opened + (nth - 1) * 100)).toEqual([]);
});

it('a test does not wait behind the backlog of a limited endpoint', async () => {
  const { tenant, own, id, receiver } = await senders[0]!.customer({ perSecond: 5 });
  await senders[0]!.publish(tenant, 'order.paid', 200);
  await until('sending has begun', () => receiver.arrivals.length >= 3);
  const { messageId } = await own.sendTest(id);
  await until('the test has arrived', () => idsAt(receiver).includes(messageId));
  expect(receiver.arrivals.length).toBeLessThan(100);
  await own.remove(id);
});

it('300 tests of one tenant are refused with a few statements, and another tenant waits behind a few', async () => {
  const sender = senders[0]!;
  const [noisy, quiet] = [await sender.customer(), await sender.customer()];
  const limited = (tenant: string) => sender.webhooks.of(tenant, { limited: true });
  const query = jest.spyOn(Client.prototype, 'query');
  const ofNoisy = () =>
    query.mock.calls.filter(([call]) => {
      const { values } = call as { values?: unknown[] };
      return values?.[0] === noisy.tenant || values?.[0] === `tests ${noisy.tenant}`;
    }).length;
  const tests = Promise.allSettled(Array.from({ length: 300 }, () => limited(noisy.tenant).sendTest(noisy.id)));
  await limited(quiet.tenant).endpoints();
  const before = ofNoisy();
  const results = await tests;
  const all = ofNoisy();
  query.mockRestore();
  expect(before).toBeLessThan(25);
  expect(all).toBeLessThan(25);
  const codes = results.map((result) => (result.status === 'rejected' ? result.reason.code : 'sent'));
  expect(codes).toEqual([...Array(10).fill('sent'), ...Array(290).fill('WEBHOOK_LIMIT')]);
});
