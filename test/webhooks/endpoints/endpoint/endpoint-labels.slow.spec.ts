import type { EndpointCondition } from 'nest-deliveries/webhooks';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import type { Arrival } from '../../../support/receiver';
import * as ordered from '../../../support/webhooks/ordered-messages';
import { type Customer, SenderApp } from '../../../support/webhooks/sender-app';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

beforeAll(async () => {
  sender = keep(await SenderApp.start(database.url, { deliveries: { channels: { webhooks: { retry: ['1h'] } } } }));
});

afterEach(() => database.query('DELETE FROM deliveries.deliveries'));

async function logged({ id, receiver }: Customer): Promise<void> {
  const text = 'SELECT FROM deliveries.webhook_attempts WHERE endpoint_id = $1 AND status IS NOT NULL';
  await until(
    'the attempts are logged',
    async () => (await database.query(text, [id])).length === receiver.arrivals.length,
  );
}

async function conditionOf(customer: Customer): Promise<EndpointCondition> {
  await logged(customer);
  return (await customer.own.endpoint(customer.id)).condition;
}

/** Sends a message for each letter, one after the other: `p` is paid, and `r` refunded. */
async function send({ publish }: Customer, types: string): Promise<void> {
  for (const type of types) {
    await publish(type === 'p' ? 'order.paid' : 'order.refunded');
    await sender.tester.drain();
  }
}

const refundsGet =
  (status: number) =>
  ({ body }: Arrival) =>
    body.includes('order.refunded') ? status : 204;

describe('the label of an endpoint', () => {
  it('says that nothing was sent, until a request is accepted', async () => {
    const customer = await sender.customer();
    const { own, id, receiver } = customer;
    expect(await conditionOf(customer)).toEqual({
      label: 'nothing_sent',
      rejected: [],
      waiting: 0,
      blocked: 0,
      failed: 0,
      missed: 0,
      capped: false,
    });
    receiver.answer(() => 404);
    await own.sendTest(id);
    await sender.tester.drain();
    expect(await conditionOf(customer)).toMatchObject({
      label: 'unconfirmed',
      lastFailure: { status: 404 },
      failed: 0,
    });
    receiver.answer(() => 204);
    await send(customer, 'p');
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', lastFailure: undefined });
    receiver.answer(() => 500);
    await own.sendTest(id);
    await sender.tester.drain();
    expect(await own.endpoint(id)).toMatchObject({ failingSince: undefined, condition: { label: 'unconfirmed' } });
  });

  it.each([
    [400, 'prrr'],
    [400, 'rrrp'],
    [500, 'rprr'],
    [404, 'prrprp'],
  ])('names the type that gets %i, after %s', async (status, types) => {
    const customer = await sender.customer();
    customer.receiver.answer(refundsGet(status));
    await send(customer, types);
    const rejected = [{ type: 'order.refunded', status, messages: 3, since: expect.any(Date) }];
    const condition = await conditionOf(customer);
    expect(condition).toMatchObject({ label: 'rejecting', rejected, waiting: 3, failed: 0 });
    expect((await customer.own.endpoints()).items[0]!.condition).toEqual(condition);
  });

  it('is failing once a rejecting endpoint goes down, and working once it accepts the type', async () => {
    const customer = await sender.customer();
    customer.receiver.answer(refundsGet(400));
    await send(customer, 'rpr');
    customer.receiver.answer(() => 503);
    await send(customer, 'p');
    expect(await conditionOf(customer)).toMatchObject({ label: 'failing', lastFailure: { status: 503 } });
    customer.receiver.answer(() => 204);
    await send(customer, 'r');
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', rejected: [], waiting: 3 });
  });

  it('forgets a rejected type when the customer unsubscribes from it', async () => {
    const customer = await sender.customer();
    customer.receiver.answer(refundsGet(400));
    await send(customer, 'rrp');
    await customer.own.update(customer.id, { eventTypes: ['order.paid'] });
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', rejected: [] });
  });

  it('blames no type for an outage that has ended, or for one bad message', async () => {
    const customer = await sender.customer();
    await send(customer, 'pr');
    customer.receiver.answer(refundsGet(400));
    await send(customer, 'rp');
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', rejected: [] });
    customer.receiver.answer(() => 503);
    await send(customer, 'rr');
    customer.receiver.answer(() => 204);
    await send(customer, 'p');
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', rejected: [], waiting: 3 });
  });

  it('explains a block with a failure only while that is the last attempt of its message', async () => {
    const customer = await sender.customer({ ordered: true });
    const { own, id } = customer;
    const conditionAfter = async (name: string): Promise<EndpointCondition> => {
      await ordered.publish(sender, customer, name);
      await sender.tester.drain();
      await database.query(`UPDATE deliveries.deliveries SET created_at = created_at - interval '2 min'`);
      return conditionOf(customer);
    };
    ordered.reject(customer, 'a1');
    await ordered.publish(sender, customer, 'a1', 'a2');
    await sender.tester.drain();
    expect(await conditionAfter('b1')).toMatchObject({ label: 'blocked', lastFailure: { status: 500 } });

    await own.disable(id);
    await sender.tester.drain({ until: '2h' });
    ordered.reject(customer);
    await own.enable(id);
    expect(await conditionAfter('b2')).toMatchObject({ label: 'blocked', failed: 1, lastFailure: undefined });
  });

  it('follows an outage, a repair and disabling, with the counts', async () => {
    const customer = await sender.customer();
    const { own, id, receiver } = customer;
    await send(customer, 'p');
    receiver.answer(() => 500);
    await send(customer, 'p');
    await sender.tester.drain({ until: 'settled' });
    await send(customer, 'pp');
    const { failingSince } = await own.endpoint(id);
    const counts = { waiting: 2, failed: 1 };
    expect(await conditionOf(customer)).toMatchObject({ label: 'failing', since: failingSince, ...counts });
    await own.update(id, { url: `${receiver.url}/new` });
    expect((await conditionOf(customer)).label).not.toMatch(/working|failing/);
    await own.disable(id);
    await sender.tester.drain();
    expect(await conditionOf(customer)).toMatchObject({ label: 'disabled', waiting: 0, failed: 3 });
    expect((await own.countFailed(id)).count).toBe(3);
  });

  it('is behind when a message has waited a minute for its first attempt', async () => {
    const customer = await sender.customer();
    await send(customer, 'p');
    await customer.publish();
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', waiting: 1 });
    await sender.tester.clock.advance('61s');
    expect(await conditionOf(customer)).toMatchObject({ label: 'behind', waiting: 1, since: expect.any(Date) });
    const delayAfter = async (ms: number) => {
      await database.query('UPDATE deliveries.webhook_attempts SET duration = $2 WHERE endpoint_id = $1', [
        customer.id,
        ms,
      ]);
      return (await conditionOf(customer)).delayedBy;
    };
    expect([await delayAfter(999), await delayAfter(1_000)]).toEqual(['sender', 'answers']);
    await customer.own.update(customer.id, { perSecond: 5 });
    expect(await delayAfter(34)).toBe('rate_limit');
    await sender.tester.drain();
    expect(await conditionOf(customer)).toMatchObject({ label: 'working', waiting: 0 });
  });
});

/**
 * Logs attempts of new messages.
 *
 * @param columns SQL for the age, duration, status and error of attempt `n`
 */
const insertAttempts = (endpoint: string, count: number, columns: string) =>
  database.query(
    `INSERT INTO deliveries.webhook_attempts (endpoint_id, message_id, started_at, duration, status, error)
     SELECT $1, ('01900000-0000-7000-8000-' || lpad(to_hex(n), 12, '0'))::uuid, date_trunc('milliseconds', now()) - age, duration, status, error
       FROM generate_series(1, $2::integer) n, LATERAL (SELECT ${columns}) a (age, duration, status, error)`,
    [endpoint, count],
  );

describe('the statistics of an endpoint', () => {
  it('count requests and their durations by period', async () => {
    const { own, id } = await sender.customer();
    expect(await own.statistics(id)).toMatchObject({
      accepted: 0,
      failed: 0,
      successRate: undefined,
      medianMs: undefined,
    });
    await insertAttempts(
      id,
      125,
      `CASE WHEN n <= 110 THEN interval '3 h' ELSE interval '3 d' END, CASE WHEN n <= 100 THEN n END,
       CASE WHEN n <= 88 THEN 204 WHEN n <= 100 THEN 500 END, CASE WHEN n > 120 THEN 'disabled' WHEN n > 100 THEN 'not_connected' END`,
    );
    const day = await own.statistics(id);
    const figures = { accepted: 88, failed: 22, successRate: 0.8, medianMs: 50, p95Ms: 95 };
    expect(day).toMatchObject({ ...figures, stepMs: 3_600_000, capped: false, from: day.buckets[0]!.at });
    expect(day.buckets).toHaveLength(24);
    const [busy, ...others] = day.buckets.filter(({ successRate }) => successRate !== undefined);
    expect([busy, others]).toEqual([{ ...figures, at: expect.any(Date) }, []]);
    expect(Math.abs(Date.now() - 3.5 * 3_600_000 - busy!.at.getTime())).toBeLessThan(1_860_000);
    expect(await own.statistics(id, { period: '7d' })).toMatchObject({ accepted: 88, failed: 32 });
    expect(await own.statistics(id, { period: '1h' })).toMatchObject({ accepted: 0, failed: 0 });
    const steps = { '1h': [12, 5], '7d': [28, 360], '30d': [30, 1_440] };
    for (const [period, countAndMinutes] of Object.entries(steps)) {
      const { buckets, stepMs } = await own.statistics(id, { period: period as never });
      expect([buckets.length, stepMs / 60_000]).toEqual(countAndMinutes);
    }
    await expect(own.statistics(id, { period: '2d' as never })).rejects.toThrow(
      'period must be one of 1h, 24h, 7d, 30d',
    );
  });

  it('say when they cover only a part of the period', async () => {
    const { own, id } = await sender.customer();
    await insertAttempts(id, 12_000, `(12001 - n) * interval '1 s', 5, 204, NULL::text`);
    const { capped, accepted, from, buckets } = await own.statistics(id);
    expect([capped, accepted]).toEqual([true, 10_000]);
    expect(Math.abs(Date.now() - 10_000_000 - from.getTime())).toBeLessThan(60_000);
    expect(buckets.every((bucket) => bucket.accepted > 0 || bucket === buckets.at(-1))).toBe(true);
  });
});

it('an endpoint counts the last day of its newest 1,000 attempts', async () => {
  const { own, id } = await sender.customer();
  await insertAttempts(
    id,
    1_001,
    `CASE WHEN n > 1000 THEN interval '25 h' ELSE interval '23 h' END, 5, 204, NULL::text`,
  );
  expect((await own.endpoint(id)).recent).toEqual({ accepted: 999, failed: 0, capped: true });
});

it('attempts are listed by time, 50 to a page, and paging finds each once', async () => {
  const { own, id } = await sender.customer();
  await insertAttempts(id, 1_120, `(n * 37 % 500) * interval '1 s', n, 204, NULL::text`);
  expect((await own.attempts(id)).items).toHaveLength(50);
  const all = [];
  for (let page = await own.attempts(id); ; page = await own.attempts(id, { before: page.next })) {
    all.push(...page.items);
    if (page.next === undefined) break;
  }
  const times = all.slice(0, 1_000).map(({ at }) => at.getTime());
  expect(times).toEqual(times.toSorted((a, b) => b - a));
  expect([all.length, new Set(all.map(({ messageId }) => messageId)).size]).toEqual([1_120, 1_120]);
});
