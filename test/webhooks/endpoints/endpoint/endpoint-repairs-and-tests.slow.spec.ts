import { Webhook } from 'standardwebhooks';
import { useApp } from '../../../support/fixture';
import { createTestDatabase } from '../../../support/test-database';
import { gate, until } from '../../../support/until';
import type { Answer } from '../../../support/receiver';
import { type Customer, idsAt, SenderApp } from '../../../support/webhooks/sender-app';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

beforeAll(async () => {
  sender = keep(await SenderApp.start(database.url));
});

afterEach(() => database.query('DELETE FROM deliveries.deliveries'));

const drain = (time?: '1m' | '1h' | 'settled') => sender.tester.drain(time && { until: time });
const pauseFor = (seconds: number | string, status = 429): Answer => ({
  status,
  headers: { 'retry-after': String(seconds) },
});
const working = { status: 'enabled', failingSince: undefined };
const dueIn = async ({ stateOf }: Customer, message: string) =>
  ((await stateOf(message)).nextAttemptAt!.getTime() - Date.now()) / 1_000;

/** Publishes a message whose request stays in flight until `answer` is called. Later requests are accepted. */
async function inFlight({ receiver, publish }: Customer) {
  const before = receiver.arrivals.length;
  const { passed, open } = gate();
  let late: Answer;
  receiver.answer(() => passed.then(() => late));
  const message = await publish();
  const drained = drain();
  await until('the request is in flight', () => receiver.arrivals.length > before);
  receiver.answer(() => 204);
  const answer = (given: Answer) => {
    late = given;
    open();
    return drained;
  };
  return { message, answer };
}

/** An endpoint that has failed for more than five days and was warned, so that the next failure disables it. */
async function aboutToBeDisabled() {
  const customer = await sender.customer();
  customer.receiver.answer(() => 500);
  await customer.publish();
  await drain('settled');
  await sender.tester.clock.advance('3d');
  expect((await customer.own.endpoint(customer.id)).disablesAt!.getTime()).toBeLessThan(Date.now());
  return customer;
}

const repairs: [string, (customer: Customer) => Promise<unknown>][] = [
  ['a new URL', ({ own, id, receiver }) => own.update(id, { url: `${receiver.url}/new` })],
  ['new headers', ({ own, id }) => own.update(id, { headers: { 'x-key': 'new' } })],
  ['enabling', ({ own, id }) => own.enable(id)],
  ['an accepted test', ({ own, id }) => own.sendTest(id).then(() => drain())],
];

describe.each(repairs)('%s', (_repair, repair) => {
  it.each([410, 500, pauseFor(3_600)])('makes a late answer %j count for nothing', async (late) => {
    const customer = await sender.customer();
    const { message, answer } = await inFlight(customer);
    await repair(customer);
    await answer(late);
    const next = await customer.publish();
    await drain();
    expect(await customer.own.endpoint(customer.id)).toMatchObject(working);
    expect([(await customer.stateOf(message)).state, (await customer.stateOf(next)).state]).toEqual([
      'accepted',
      'accepted',
    ]);
  });

  it('ends the hold, the countdown and the backoff', async () => {
    const customer = await sender.customer();
    customer.receiver.answer(() => pauseFor(3_600));
    const messages = [await customer.publish(), await customer.publish(), await customer.publish()];
    await drain('1m');
    expect((await customer.own.endpoint(customer.id)).failingSince).toBeDefined();
    customer.receiver.answer(() => 204);
    await repair(customer);
    expect(await customer.own.endpoint(customer.id)).toMatchObject(working);
    await drain();
    for (const message of messages) expect((await customer.stateOf(message)).state).toBe('accepted');
  });

  it('uses up no attempts of a message that is still rejected', async () => {
    const customer = await sender.customer();
    customer.receiver.answer(({ body }) => (JSON.parse(String(body)).test ? 204 : 400));
    const message = await customer.publish();
    await drain('1h');
    await repair(customer);
    await drain();
    expect(await dueIn(customer, message)).toBeLessThan(6);
  });
});

it('a change of other settings is no repair', async () => {
  const customer = await sender.customer({ headers: { 'x-key': 'a' } });
  const { own, id, receiver } = customer;
  receiver.answer(() => 500);
  await customer.publish();
  await drain();
  await own.update(id, { url: receiver.url, headers: { 'x-key': true }, description: 'Billing' });
  expect(await drain()).toEqual([]);
  expect((await own.endpoint(id)).failingSince).toBeDefined();
});

it('a new URL of a disabled endpoint lets its messages wait for it to be enabled', async () => {
  const { own, id, receiver, publish, stateOf } = await sender.customer();
  receiver.answer(() => 500);
  const message = await publish();
  await drain('1m');
  await own.disable(id);
  await own.update(id, { url: (await sender.receiver()).url });
  await drain();
  expect(await own.endpoint(id)).toMatchObject({ status: 'disabled', failingSince: expect.any(Date) });
  await own.enable(id);
  await drain();
  expect((await stateOf(message)).state).toBe('accepted');
});

it('a late success of the old URL does not end the countdown of the new one', async () => {
  const customer = await aboutToBeDisabled();
  const { message, answer } = await inFlight(customer);
  const broken = await sender.receiver();
  broken.answer(() => 500);
  await customer.own.update(customer.id, { url: broken.url });
  await customer.publish();
  await drain();
  await answer(204);
  expect((await customer.stateOf(message)).state).toBe('accepted');
  expect((await customer.own.endpoint(customer.id)).failingSince).toBeDefined();
});

describe.each([
  ['that worked', () => sender.customer()],
  ['that has failed for five days', aboutToBeDisabled],
])('at an endpoint %s', (_which, start) => {
  it.each([500, 410])('a %i to a request from before the last success changes nothing', async (late) => {
    const customer = await start();
    const { message, answer } = await inFlight(customer);
    await customer.publish();
    await drain();
    await answer(late);
    expect(await customer.own.endpoint(customer.id)).toMatchObject(working);
    expect((await customer.stateOf(message)).state).toBe('waiting');
  });
});

it('a success ends a countdown that began during its request', async () => {
  const customer = await sender.customer();
  const { answer } = await inFlight(customer);
  customer.receiver.answer(() => 500);
  await customer.publish();
  await drain();
  expect((await customer.own.endpoint(customer.id)).failingSince).toBeDefined();
  await answer(204);
  expect(await customer.own.endpoint(customer.id)).toMatchObject(working);
});

it('never disables an endpoint without a warning', async () => {
  const { own, id, receiver, publish } = await sender.customer();
  receiver.answer(() => 500);
  await publish();
  await drain();
  await sender.tester.clock.advance('9d');
  const statuses: string[] = [];
  for (let count = 0; count < 2; count += 1) {
    await publish();
    await drain();
    statuses.push((await own.endpoint(id)).status);
  }
  expect(statuses).toEqual(['enabled', 'disabled']);
});

it.each<[string, (customer: Customer) => Promise<unknown>]>([
  [
    'resendFailed',
    async ({ own, id }) => {
      await own.resendFailed(id, { asOf: (await own.countFailed(id)).asOf });
      await until('it is queued', async () => (await own.resendProgress(id))!.state === 'done');
    },
  ],
  ['resend', async ({ own, id }) => own.resend((await own.messages()).items[0]!.id, id)],
])('the retries after %s don’t disable an idle endpoint, but a new message does', async (_name, click) => {
  const customer = await aboutToBeDisabled();
  const { own, id, receiver, publish } = customer;
  const before = receiver.arrivals.length;
  await click(customer);
  await drain('1h');
  expect(receiver.arrivals.length).toBeGreaterThan(before + 2);
  expect(await own.endpoint(id)).toMatchObject({ status: 'enabled', failingSince: expect.any(Date) });
  await publish();
  await drain();
  expect((await own.endpoint(id)).status).toBe('disabled');
});

describe('a test', () => {
  it.each([500, 410, pauseFor(3_600), 'cut' as const])(
    'that gets %j is sent once and changes nothing',
    async (answer) => {
      const { own, id, receiver, publish, stateOf } = await sender.customer();
      receiver.answer(() => answer);
      const { messageId } = await own.sendTest(id);
      await drain();
      await own.resend(messageId, id);
      await drain();
      receiver.answer(() => 204);
      const real = await publish();
      await drain();
      expect(await drain('settled')).toEqual([]);
      expect(idsAt(receiver)).toEqual([messageId, messageId, real]);
      expect((await stateOf(messageId)).state).toBe('failed');
      expect((await own.countFailed(id)).count).toBe(0);
    },
  );

  it('that fails starts no countdown, and is no problem for operators', async () => {
    const alone = await createTestDatabase();
    const first = await SenderApp.start(alone.url);
    const { own, id, receiver } = await first.customer();
    receiver.answer(() => 500);
    for (let count = 0; count < 5; count += 1) await own.sendTest(id);
    await first.tester.drain();
    expect(await own.endpoint(id)).toMatchObject(working);
    // Closing writes what the process knows about receivers.
    await first.close();
    const second = await SenderApp.start(alone.url);
    await second.tester.clock.advance('10m');
    const [situation, receivers] = [await second.operations.situation(), await second.operations.receivers()];
    await second.close();
    await alone.drop();
    expect(situation.severity).toBe('ok');
    expect(receivers).toEqual([]);
  });

  it('goes before a backlog and through a hold, which it leaves in place if it fails', async () => {
    const { tenant, own, id, receiver } = await sender.customer();
    receiver.answer(() => pauseFor(3_600));
    await sender.publish(tenant, 'order.paid', 5);
    await drain('1m');
    const before = receiver.arrivals.length;
    const { messageId } = await own.sendTest(id);
    await drain();
    expect(idsAt(receiver).slice(before)).toEqual([messageId]);
  });

  it('says in its signed envelope that it is one, and a real message does not', async () => {
    const { own, id, secret, receiver, publish } = await sender.customer({ eventTypes: ['order.refunded'] });
    await own.sendTest(id, 'order.paid');
    await drain();
    await publish('order.refunded');
    await drain();
    expect(receiver.arrivals.map(({ body, headers }) => new Webhook(secret).verify(body, headers))).toEqual([
      { type: 'order.paid', timestamp: expect.any(String), test: true, data: { n: 1 } },
      { type: 'order.refunded', timestamp: expect.any(String), data: { n: 0 } },
    ]);
  });
});

describe('after unsubscribing', () => {
  it('only the retries of the remaining types are sent', async () => {
    const { own, id, receiver, publish, stateOf } = await sender.customer();
    receiver.answer(() => 500);
    const [paid, refunded] = [await publish('order.paid'), await publish('order.refunded')];
    await drain();
    receiver.answer(() => 204);
    await own.update(id, { eventTypes: ['order.refunded'] });
    await drain('settled');
    expect(idsAt(receiver)).toEqual([paid, refunded, refunded]);
    expect((await stateOf(paid)).state).toBe('not_sent');
    expect((await own.countFailed(id)).count).toBe(0);
  });

  it('a resend is sent once', async () => {
    const { own, id, receiver, publish } = await sender.customer();
    receiver.answer(() => 500);
    const message = await publish();
    await drain('settled');
    await own.update(id, { eventTypes: ['order.refunded'] });
    await own.resend(message, id);
    await drain();
    await own.enable(id);
    await drain('settled');
    expect(receiver.arrivals).toHaveLength(11);
  });
});

it.each([
  ['120', 120],
  ['3600', 3_600],
  ['3601', 3_600],
  ['86400', 3_600],
  ['99999999999999999999', 3_600],
  ['in ten minutes', 600],
  ['Wed, 01 Jan 2200 00:00:00 GMT', 3_600],
  ['soon', 5],
])('Retry-After: %s delays the next attempt by %i s', async (header, seconds) => {
  const customer = await sender.customer();
  const value = header === 'in ten minutes' ? new Date(Date.now() + 600_000).toUTCString() : header;
  customer.receiver.answer(() => pauseFor(value, 503));
  const message = await customer.publish();
  await drain();
  const wait = await dueIn(customer, message);
  expect(wait).toBeLessThan(seconds + 1);
  expect(wait).toBeGreaterThan(seconds - 20);
});

it('retries a message after 5 and 30 minutes, and then after 2, 5, 10, 14, 20 and 24 hours', async () => {
  const { receiver, publish } = await sender.customer();
  receiver.answer(() => 400);
  await publish();
  const chance = jest.spyOn(Math, 'random').mockReturnValue(0.5);
  await drain('1m');
  const minutes: number[] = [];
  while (minutes.length < 8) {
    const [row] = await database.query<{ delay: number }>(
      `SELECT round(date_part('epoch', d.due_at - max(a.ended_at)) / 60) AS delay FROM deliveries.deliveries d
         JOIN deliveries.delivery_attempts a ON a.delivery_id = d.id GROUP BY d.due_at`,
    );
    minutes.push(row!.delay);
    await database.query('UPDATE deliveries.deliveries SET due_at = now()');
    await drain();
  }
  chance.mockRestore();
  expect(minutes).toEqual([5, 30, ...[2, 5, 10, 14, 20, 24].map((hours) => hours * 60)]);
});

it.each([
  ['95h', 'accepted'],
  ['97h', 'failed'],
] as const)('a message expires after four days: one that has waited for %s is %s', async (time, state) => {
  const { publish, stateOf } = await sender.customer();
  const message = await publish();
  await sender.tester.clock.advance(time);
  await drain();
  expect((await stateOf(message)).state).toBe(state);
});
