import { randomUUID } from 'node:crypto';
import { startReceiver } from '../../../support/servers/raw-receiver';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import type { Answer } from '../../../support/receiver';
import { type Customer, idsAt, SenderApp } from '../../../support/webhooks/sender-app';
import { firstInCi } from '../../../support/long-run';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

beforeAll(async () => {
  sender = await SenderApp.start(database.url, {
    workers: true,
    webhooks: { api: { guards: [{ canActivate: () => true }], tenantOf: ({ headers }) => headers['x-tenant'] } },
    deliveries: {
      channels: { webhooks: { retry: ['1h', '2h'] } },
    },
  });
  keep(sender);
});

/**
 * Waits until the message waits for its next attempt.
 *
 * @returns when that is
 */
const backedOff = ({ stateOf }: Customer, message: string) =>
  until('the message waits for a retry', async () => {
    const { nextAttemptAt } = await stateOf(message);
    return nextAttemptAt !== undefined && nextAttemptAt.getTime() > Date.now() && nextAttemptAt;
  });

describe.each<[string, (customer: Customer, message: string) => Promise<unknown>]>([
  ['Resend', ({ own, id }, message) => own.resend(message, id)],
  [
    'an operator’s send now',
    async ({ id }) => {
      const { deliveries } = await sender.operations.list({ channel: 'webhooks', lane: id });
      await sender.operations.sendNow({ id: deliveries[0]!.id }, { actor: 'ada' });
    },
  ],
  [
    'an operator’s send all',
    ({ id }) => sender.operations.begin('send', { channel: 'webhooks', lane: id }, { actor: 'ada' }),
  ],
])('%s', (name, click) => {
  const answers: Answer[] = [500, { status: 429, headers: { 'retry-after': '600' } }];

  it.each(name === 'Resend' ? answers : firstInCi(answers))(
    'leaves the schedule of a waiting message as it is, if it gets %j',
    async (answer) => {
      const customer = await sender.customer();
      const { receiver, stateOf } = customer;
      receiver.answer(() => answer);
      const message = await customer.publish();
      const planned = await backedOff(customer, message);
      for (let clicks = 1; clicks <= 4; clicks += 1) {
        await click(customer, message);
        await until('it was sent', () => receiver.arrivals.length === 1 + clicks);
        expect(await backedOff(customer, message)).toEqual(planned);
      }
      await sender.tester.clock.advance('67m');
      await until('the second regular attempt', () => receiver.arrivals.length === 6);
      expect((await backedOff(customer, message)).getTime() - Date.now()).toBeGreaterThan(100 * 60_000);
      await sender.tester.clock.advance('133m');
      await until('it has failed', async () => (await stateOf(message)).state === 'failed');
      expect(receiver.arrivals).toHaveLength(7);
    },
  );
});

it('a Resend that fails starts no countdown', async () => {
  const customer = await sender.customer();
  const { own, id, receiver, stateOf } = customer;
  const message = await customer.publish();
  await until('it is accepted', async () => (await stateOf(message)).state === 'accepted');
  receiver.answer(() => 500);
  await own.resend(message, id);
  await backedOff(customer, message);
  expect((await own.endpoint(id)).failingSince).toBeUndefined();
});

it('a repair between a failure and the writing of its outcome ends the backoff too', async () => {
  const customer = await sender.customer();
  const { own, id, receiver, stateOf } = customer;
  const { passed, open } = gate();
  receiver.answer(() => passed.then(() => 500));
  const message = await customer.publish();
  await until('the request is in flight', () => receiver.arrivals.length === 1);
  let repaired!: Promise<unknown>;
  await sender.tester.recorder.transaction(async (tx) => {
    // Outcomes skip a locked row, and a repair waits for it.
    await tx.query('SELECT FROM deliveries.deliveries WHERE lane = $1 FOR UPDATE', [id]);
    open();
    await until('the failure is noted', async () => (await own.endpoint(id)).failingSince);
    receiver.answer(() => 204);
    repaired = own.enable(id);
    await until(
      'the repair waits',
      async () => (await database.query('SELECT FROM pg_locks WHERE NOT granted')).length,
    );
  });
  await repaired;
  await until('it is accepted', async () => (await stateOf(message)).state === 'accepted');
  expect(idsAt(receiver)).toEqual([message, message]);
});

it('a 200 with a malformed header is accepted at the first attempt', async () => {
  const raw = await startReceiver(({ socket }) =>
    socket.end('HTTP/1.1 200 OK\r\nSet-Cookie: a=b\x01\r\nExpires : 0\r\n\r\n'),
  );
  const { publish, stateOf } = await sender.customer({ url: raw.origin });
  const message = await publish();
  await until('it is accepted', async () => (await stateOf(message)).state === 'accepted');
  expect(raw.accepted).toHaveLength(1);
  raw.close();
});

/** Messages that failed because the endpoint was disabled, oldest first. */
async function withFailed(customer: Customer, count: number) {
  const { tenant, own, id } = customer;
  await own.disable(id);
  const messages = await sender.publish(tenant, 'order.paid', count);
  await until('all have failed', async () => (await own.countFailed(id)).count === count);
  await own.enable(id);
  return messages;
}

async function resendAll({ own, id }: Customer) {
  const { count } = await own.resendFailed(id, await own.countFailed(id).then(({ asOf }) => ({ asOf })));
  const progress = await until('it has ended', async () => {
    const now = await own.resendProgress(id);
    return now!.state !== 'sending' && now;
  });
  return { returned: count, ...progress };
}

describe('resendFailed', () => {
  it.each([
    [3, 400],
    [12, 422],
    [3, 404],
  ])('goes on if the oldest %i are rejected with %i', async (rejected, status) => {
    const customer = await sender.customer();
    const messages = await withFailed(customer, 30);
    customer.receiver.answer(({ headers }) => (messages.indexOf(headers['webhook-id']!) < rejected ? status : 204));
    expect(await resendAll(customer)).toMatchObject({ returned: 30, state: 'done', count: 30, left: 0 });
    await until('all were sent', () => customer.receiver.arrivals.length === 30);
    expect(idsAt(customer.receiver).sort()).toEqual(messages.toSorted());
  });

  it.each([
    [503, 3, 503],
    [401, 10, 401],
    ['cut' as const, 3, undefined],
  ])('stops if all get %j, and the caller and the API see that', async (answer, tried, lastStatus) => {
    const customer = await sender.customer();
    const { tenant, own, id, receiver } = customer;
    expect(await own.resendProgress(id)).toBeUndefined();
    await withFailed(customer, 30);
    receiver.answer(() => answer);
    const left = 30 - tried;
    expect(await resendAll(customer)).toMatchObject({ state: 'stopped', count: 30, left, lastStatus });
    expect(receiver.arrivals).toHaveLength(tried);
    const url = await sender.app.getUrl();
    const api = await fetch(`${url}/api/webhooks/endpoints/${id}/failed/resend`, { headers: { 'x-tenant': tenant } });
    expect(await api.json()).toMatchObject({ progress: { state: 'stopped', left } });
  });

  it('has nothing of another tenant whose endpoint had the same id', async () => {
    const id = randomUUID();
    const first = await sender.customer({ id });
    await sender.operations.pause({ channel: 'webhooks', lane: id }, { actor: 'ada' });
    await sender.publish(first.tenant, 'order.paid', 3);
    await first.own.remove(id);
    const second = await sender.customer({ id });
    expect(second.id).toBe(id);
    await sender.operations.resume({ channel: 'webhooks', lane: id }, { actor: 'ada' });
    const failed = () => sender.operations.list({ channel: 'webhooks', lane: id, status: 'failed' });
    await until('its messages have failed', async () => (await failed()).deliveries.length === 3);
    expect((await second.own.countFailed(id)).count).toBe(0);
    expect(await resendAll(second)).toMatchObject({ returned: 0 });
    expect((await second.own.attempts(id)).items).toEqual([]);
    expect((await failed()).deliveries.map(({ retriedAt }) => retriedAt)).toEqual([null, null, null]);
  });
});

it('an operation skips deliveries that no longer match in one step, and still sends one first', async () => {
  const customer = await sender.customer();
  const { id, receiver } = customer;
  const messages = await withFailed(customer, 310);
  const { passed, open } = gate();
  receiver.answer(() => passed.then(() => 204));
  const conditions = { channel: 'webhooks', lane: id, status: 'failed' } as const;
  const begun = await sender.operations.begin('retry', conditions, { actor: 'ada', startIn: '1m' });
  await database.query(
    `DELETE FROM deliveries.deliveries WHERE id IN (SELECT id FROM deliveries.deliveries WHERE lane = $1 ORDER BY created_at, id LIMIT 300)`,
    [id],
  );
  await sender.tester.clock.advance('1m');
  const first = await until('it has begun', async () => {
    const now = await sender.operations.operation(begun.id);
    return now.skipped > 0 && now;
  });
  expect(first).toMatchObject({ status: 'trying', skipped: 300, done: 1 });
  open();
  await until('the rest has arrived', () => receiver.arrivals.length === 10);
  expect(idsAt(receiver).sort()).toEqual(messages.slice(300).sort());
});
