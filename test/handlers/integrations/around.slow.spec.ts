import { AsyncLocalStorage } from 'node:async_hooks';
import type { Type } from '@nestjs/common';
import { type AroundHandler, deliveryEvent, failed, skipped } from 'nest-deliveries';
import { received, WebhookInbox, WebhooksModule } from 'nest-deliveries/webhooks';
import { keyringOf } from '../inbox-app';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../support';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { emailHandlerOf, mailer, once } from './support';

const fixture = useHandlers();
const attempted = () =>
  until('every delivery has an outcome', async () => {
    const all = await fixture.deliveries();
    return all.every(({ status, error }) => status !== 'pending' || error) && all;
  });

it('wraps plain, transactional, email and inbox handlers, and sees what they throw', async () => {
  const context = new AsyncLocalStorage<string>();
  const seen: Record<string, object> = {};
  const fail = () => Promise.reject(new RangeError(`in ${context.getStore()}`));
  const around: AroundHandler = (attempt, run) =>
    context.run(attempt.handler, run).catch(({ message }) => void (seen[message] = attempt));
  const inbox = WebhooksModule.forRoot({ keyring: keyringOf('a'), receive: { orders: { broker: true } } });
  const app = await fixture.start(
    [
      handlerOf(orderPaid, { name: 'plain' }, fail),
      handlerOf(orderPaid, { name: 'ledger', transactional: true }, fail),
      handlerOf(received('orders'), { name: 'inbox' }, fail),
      emailHandlerOf('receipt', fail),
    ],
    { ...once, handlers: { around }, imports: [...mailer(), inbox] },
  );
  await record(app, ...orders(1));
  await app.module.get(WebhookInbox).store({ source: 'orders', id: 'm1', kind: 'paid', body: Buffer.from('[1]') });

  // An error that `around` swallows is still a failure.
  expect(await attempted()).toMatchObject(Array(4).fill({ status: 'pending', error: 'RangeError' }));
  const ofEvent = { payload: { orderId: '0' }, attempt: 1, event: { type: 'order_paid' } };
  expect(seen).toMatchObject({
    'in plain': { ...ofEvent, delivery: { channel: 'handlers' } },
    'in ledger': ofEvent,
    'in receipt': ofEvent,
    'in inbox': { payload: [1], message: { id: 'm1', kind: 'paid' } },
  });
  expect(fixture.errors).toHaveLength(4);
});

const bug = () => Promise.reject(new TypeError('a bug'));

it.each<[string, AroundHandler, () => unknown, number, string, string | null]>([
  ['drops the result', async (_, run) => void (await run()), () => failed('no'), 1, 'failed', 'no'],
  ['does not wait', (_, run) => void run(), bug, 1, 'pending', 'TypeError'],
  ['calls run twice', (_, run) => run().then(run), () => 0, 1, 'succeeded', null],
  ['never calls run', () => undefined, bug, 0, 'pending', 'DeliveriesOptionsError'],
  ['calls run too late', (_, run) => void setImmediate(() => void run()), bug, 0, 'pending', 'DeliveriesOptionsError'],
  ['skips', () => skipped('tenant_gone'), bug, 0, 'succeeded', 'tenant_gone'],
  ['turns an error into an outcome', (_, run) => run().catch(() => failed('bug')), bug, 1, 'failed', 'bug'],
  ['throws first', () => JSON.parse('{'), bug, 0, 'pending', 'SyntaxError'],
])('stores what happened if around %s', async (_, around, work, calls, status, error) => {
  const handle = jest.fn(work);
  const app = await fixture.start([handlerOf(orderPaid, { name: 'crm' }, handle)], { ...once, handlers: { around } });
  await record(app, ...orders(1));
  expect(await attempted()).toMatchObject([{ status, error }]);
  expect(handle).toHaveBeenCalledTimes(calls);
});

it('repeats neither a commit nor an email if around throws afterwards', async () => {
  const app = await fixture.start(
    [
      handlerOf(orderPaid, { name: 'ledger', transactional: true }, (_, { tx }) => tx.query(increment)),
      handlerOf(orderPaid, { name: 'plain' }),
      emailHandlerOf('receipt', () => undefined),
    ],
    { ...once, handlers: { around: (_, run) => run().then(bug) }, imports: mailer() },
  );
  await record(app, ...orders(1));
  const unfinished = (await attempted()).filter(({ status }) => status !== 'succeeded');
  expect(unfinished).toMatchObject([{ lane: 'plain', error: 'TypeError' }]);
  expect(await fixture.counter()).toBe(1);
  await until('all three are logged', () => fixture.errors.filter((line) => /around.*a bug/.test(line)).length === 3);
});

it('counts an email as sent if around hangs afterwards', async () => {
  const around: AroundHandler = (_, run) => run().then(() => new Promise(() => undefined));
  const options = { ...once, sendTimeout: '3s', handlers: { around }, imports: mailer() } as const;
  await record(await fixture.start([emailHandlerOf('receipt', () => undefined)], options), ...orders(1));
  expect(await attempted()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
});

describe('a transactional job that has waited in around, while an import took the only transaction', () => {
  const importAsked = deliveryEvent<object>('import_asked');
  const countingHandler = (name: string, options = {}) =>
    handlerOf(orderPaid, { name, transactional: true, ...options }, (_, { tx }) => tx.query(increment));

  /** Starts one job of each handler. They call `run` when the import has started. */
  async function startWaiting(handlers: readonly Type[]) {
    const importStarted = gate();
    const importMayEnd = gate();
    const entered: string[] = [];
    const results: string[] = [];
    const around: AroundHandler = async ({ handler, delivery }, run) => {
      if (handler !== 'import') {
        entered.push(delivery.id);
        await importStarted.passed;
        results.push(await run().then(({ type }) => type, String));
      }
      return run();
    };
    const importer = handlerOf(importAsked, { name: 'import', transactional: true, sendTimeout: '5m' }, () => {
      importStarted.open();
      return importMayEnd.passed;
    });
    const options = { sendTimeout: '10s', lease: '15s', handlerTransactions: 1, handlers: { around } } as const;
    const app = await fixture.start([...handlers, importer], { ...once, ...options });
    fixture.keep({ close: async () => importMayEnd.open() });
    await record(app, ...orders(1));
    await until('the jobs wait in around', () => entered.length === handlers.length);
    await record(app, importAsked({}));
    await importStarted.passed;
    return { app, entered, results, endImport: importMayEnd.open };
  }

  it('stays in line beyond its first lease, and uses one attempt', async () => {
    // A renewal of the lease must not make PostgreSQL refuse the success of a serializable transaction.
    const handlers = [countingHandler('ledger'), countingHandler('stock', { isolation: 'SERIALIZABLE' })];
    const { entered, results, endImport } = await startWaiting(handlers);
    const readLeases = () =>
      fixture.database.query<{ endsAt: Date }>(
        `SELECT lease_expires_at AS "endsAt" FROM deliveries.deliveries WHERE lane <> 'import' ORDER BY lane`,
      );
    const firstLeases = await readLeases();
    await until('both leases are renewed, or a job has stopped waiting', async () => {
      const leases = await readLeases();
      return results.length > 0 || leases.every(({ endsAt }, index) => endsAt > firstLeases[index]!.endsAt);
    });
    endImport();

    expect(await attempted()).toMatchObject(Array(3).fill({ status: 'succeeded', attempts: 1, error: null }));
    expect(results).toEqual(['succeeded', 'succeeded']);
    expect(entered).toHaveLength(2);
    expect(await fixture.counter()).toBe(2);
  });

  it('stops waiting when it is cancelled, and leaves the transaction to the next job', async () => {
    const { app, entered, results, endImport } = await startWaiting([countingHandler('ledger')]);
    await app.operations.cancel(entered[0]!, { actor: 'test' });
    await until('run has rejected', () => results.length > 0);
    expect(results).toEqual([expect.stringContaining('The delivery was cancelled')]);

    endImport();
    await record(app, ...orders(1));
    await fixture.ended();
    expect(await fixture.counter()).toBe(1);
  });
});

it('refuses an around that is no function', async () => {
  await expect((async () => fixture.start([], { handlers: { around: [] as never } }))()).rejects.toThrow(
    'handlers.around must be a function',
  );
});
