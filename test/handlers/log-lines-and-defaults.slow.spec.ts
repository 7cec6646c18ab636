import { Logger } from '@nestjs/common';
import { DeliveriesHealthIndicator, failed } from 'nest-deliveries';
import { record } from '../support/fixture';
import { gate, until } from '../support/until';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
const spies: jest.SpyInstance[] = [];

afterEach(() => {
  for (const spy of spies.splice(0)) spy.mockRestore();
});

const crm = (options = {}, run?: () => unknown) => handlerOf(orderPaid, { name: 'crm', ...options }, run);
const messageOf = (call: Promise<unknown>) => call.then(String, (error: Error) => error.message);

/** What is logged at `log` and `debug`. */
function logged(): any[] {
  const entries: unknown[] = [];
  for (const level of ['log', 'debug'] as const) {
    spies.push(jest.spyOn(Logger.prototype, level).mockImplementation((...[entry]) => void entries.push(entry)));
  }
  return entries;
}

it('names the handler in the log line of an attempt, also for loggers that copy its fields', async () => {
  const entries = logged();
  await record(await fixture.start([crm()]), ...orders(1));
  const entry = await until('it is logged', () => entries.find((each) => each.outcome === 'succeeded'));
  expect(String(entry)).toMatch(/^Delivery \S+ of handler "crm", attempt 1: succeeded after [\d.]+ ms\.$/);
  // pino prints the field msg, and winston reads message.
  expect({ ...entry }).toMatchObject({ handler: 'crm', msg: String(entry) });
  expect(entry.message).toBe(String(entry));
});

it('says that the result of a cancelled attempt was dropped', async () => {
  const [started, held] = [gate(), gate()];
  const app = await fixture.start([
    crm({ sendTimeout: '1m' }, () => (started.open(), held.passed.then(() => failed('late')))),
  ]);
  const [{ deliveries }] = (await record(app, ...orders(1))) as [any];
  await started.passed;
  await app.operations.cancel(deliveries[0].id, { actor: 'test' });
  held.open();
  const warning = await until('it is logged', () => fixture.attempts[0]);
  expect(warning).toMatch(/of handler "crm", attempt 1: ended .*after [\d.]+ ms\. The outcome came too late/);
});

it('lists handlers for an event that has none', async () => {
  const entries = logged();
  await record(await fixture.start([crm()]), { type: 'order_lost' });
  await until('it is logged', () => entries.some((each) => String(each).includes('order_lost')));
  expect(entries).toContain(
    'Event "order_lost" caused no delivery. record calls only the handlers of this application (crm). ' +
      'A handler in another application gets the events from its first start on.',
  );
});

it.each([{ recipient: () => ({ id: 1n }) }, { orderingKey: () => 'a\0' }])(
  'names the handler whose function returns an invalid value',
  async (options) => {
    const message = await messageOf(record(await fixture.start([crm(options)]), ...orders(1)));
    expect(message).toMatch(new RegExp(`^Handler "crm": ${Object.keys(options)[0]}`));
  },
);

it('names the option to raise for a concurrency that is too high', async () => {
  const message = await messageOf(fixture.start([crm({ concurrency: 26 })], { handlers: { concurrency: 25 } }));
  expect(message).toMatch(/must be at most 25.*Lower it, or raise handlers\.concurrency/);
  expect(message).not.toMatch(/channel|slot/);
});

it.each([{ sendTimeout: '5m' }, { handlers: { sendTimeout: '5m' } }] as const)('needs no lease for %j', async (set) => {
  await record(await fixture.start([crm()], set), ...orders(1));
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
});

it('takes the defaults of all handlers from the option handlers', async () => {
  const held = gate();
  let running = 0;
  const hang = async () => {
    running += 1;
    await held.passed;
    throw new Error('down');
  };
  const app = await fixture.start([crm({}, hang)], {
    handlers: { concurrency: 40, maxAttempts: 1, sendTimeout: '1m' },
    lease: '2m',
  });
  await record(app, ...orders(30));
  await until('more than the usual 20 run at once', () => running > 20);
  held.open();
  expect(await fixture.ended()).toMatchObject(Array(30).fill({ status: 'failed', attempts: 1 }));
});

it('reports late deliveries of handlers in the readiness', async () => {
  const app = await fixture.start([crm()], { workers: 0 });
  await record(app, ...orders(1));
  await fixture.database.query(
    `UPDATE deliveries.deliveries SET due_at = due_at - interval '1 h', waiting_since = waiting_since - interval '1 h'`,
  );
  const { deliveries } = await app.module.get(DeliveriesHealthIndicator).readiness();
  expect(deliveries.degraded).toContainEqual(expect.stringMatching(/^handlers: a delivery has been due for/));
});
