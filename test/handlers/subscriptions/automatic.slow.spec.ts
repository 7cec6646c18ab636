// A handler of one application, and events of another, without the option `subscribe`.
import { Logger, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryDrainer, type DeliveryHandlerOptions } from 'nest-deliveries';
import { settingsCard } from '../../../libs/admin/src/dashboard/pages/handler-settings';
import type { DeliveriesApp, TestOptions } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';
import { runCommand } from '../../support/operators/commands';
import { until } from '../../support/until';

interface Order {
  orderId: string;
  accountId?: string;
}

const fixture = useApplications();
const { database } = fixture;
const orderRefunded = deliveryEvent<Order>('order_refunded');
const paid = (orderId: string, accountId = 'ada') => orderPaid({ orderId, accountId });
const byAccount = ({ accountId }: Order): string => accountId!;

/** The orders that handlers have got, in the order of their calls. */
const ran: string[] = [];
beforeEach(() => void (ran.length = 0));

const handler = (options: Partial<DeliveryHandlerOptions<Order>> = { orderingKey: byAccount }): Type =>
  handlerOf<Order>([orderPaid, orderRefunded], { name: 'crm', ...options }, ({ orderId }) => void ran.push(orderId));
const crm = handler();

/** Starts an application with `NODE_ENV=production`. */
async function deploy(name: string, providers?: Type[], options?: TestOptions, url?: string): Promise<DeliveriesApp> {
  const env = jest.replaceProperty(process, 'env', { ...process.env, NODE_ENV: 'production' });
  return fixture.start(name, providers, options, url).finally(() => env.restore());
}

/** Lets time pass, in which the processes report as they do every minute. */
async function pass(time: `${number}${'m' | 'h' | 'd'}`, ...apps: DeliveriesApp[]): Promise<void> {
  await report(...apps);
  await fixture.advance(time);
  await report(...apps, ...apps);
}

const subscriptions = async (): Promise<string[]> =>
  (await database.query<{ type: string }>('SELECT type FROM deliveries.delivery_handlers WHERE subscribed')).map(
    ({ type }) => type,
  );

/** Waits until the handlers have had this many calls, and nothing is left. Returns their orders. */
async function calls(count: number): Promise<string[]> {
  await until(`${count} orders have run`, () => ran.length >= count);
  await fixture.reach(0, 'pending');
  return ran;
}

/** Opens a transaction of the application, which stays open until the test commits it. */
async function begin(app: DeliveriesApp, isolation: 'READ COMMITTED' | 'REPEATABLE READ') {
  const runner = app.dataSource.createQueryRunner();
  fixture.onCleanup(() => runner.release());
  await runner.startTransaction(isolation);
  await runner.query('SELECT');
  return { record: (orderId: string) => app.recorder.record(runner.manager, paid(orderId)), runner };
}

describe('outside production', () => {
  it('the worker gets the API’s events from its first start on, without waiting for a report', async () => {
    const script = await fixture.start('api');
    await record(script, paid('before'));
    await script.close();
    await fixture.start('worker', [crm]);
    const api = await fixture.start('api');
    await record(api, paid('1'), orderRefunded({ orderId: '2', accountId: 'ada' }));
    expect(await calls(2)).toEqual(['1', '2']);
    await record(api, paid('3'));
    expect(await calls(3)).toEqual(['1', '2', '3']);
    expect(fixture.log).toEqual([expect.stringContaining('"order_paid" caused no delivery')]);
    expect((await runCommand(['handlers'], database.url)).stdout).toMatch(/crm.*subscribed automatically/);
    expect(String(settingsCard((await api.operations.handlers())[0]!))).toMatch(/automatically, because .*apps\/api/);
  });

  it('a drain gets them too', async () => {
    const worker = await fixture.start('worker', [crm], { workers: 0 });
    const api = await fixture.start('api');
    await record(api, paid('1'));
    await api.close();
    await worker.module.get(DeliveryDrainer).drain();
    expect(ran).toEqual(['1']);
  });

  it('a worker that was down for days gets what a script has recorded meanwhile', async () => {
    await (await fixture.start('worker', [crm])).close();
    const script = await fixture.start('script');
    await record(script, paid('1'));
    await script.close();
    await fixture.advance('3d');
    await fixture.start('worker', [crm]);
    expect(await calls(1)).toEqual(['1']);
  });

  it('subscribe: false keeps the events of other applications out, and ends an automatic subscription', async () => {
    const [worker, api] = [await fixture.start('worker', [crm]), await fixture.start('api')];
    await record(api, paid('1'));
    await calls(1);
    await worker.close();
    const next = await fixture.start('worker', [crm], { handlers: { subscribe: false } });
    await record(api, paid('2'));
    await record(next, paid('own'));
    await report(api, next);
    expect(await calls(2)).toEqual(['1', 'own']);
    expect({ subscriptions: await subscriptions(), log: fixture.log }).toEqual({ subscriptions: [], log: [] });
  });

  it('unsubscribe keeps the subscription while the handler needs it, and a retired handler starts afresh', async () => {
    const [worker, api] = [await fixture.start('worker', [crm]), await fixture.start('api')];
    await record(api, paid('1'));
    await calls(1);
    await expect(api.operations.unsubscribe('crm', { actor: 'test' })).rejects.toThrow('still subscribed');
    await worker.close();
    await api.operations.unsubscribe('crm', { actor: 'test' });
    await record(api, paid('retired'));
    await pass('1h', api);
    expect(await subscriptions()).toEqual([]);
    await fixture.start('worker', [crm]);
    await record(api, paid('2'));
    await report(api);
    expect(await calls(2)).toEqual(['1', '2']);
  });
});

describe('in production', () => {
  it('the worker gets every event once and in order after 15 minutes, with the documented rights', async () => {
    const urlOf = async (marker: string, documented: string): Promise<string> => {
      const role = `${documented}_${database.name}`;
      await database.query([`CREATE ROLE ${role} LOGIN PASSWORD 'x'`, ...grantsOf(marker, documented, role)].join(';'));
      fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
      return Object.assign(new URL(database.url), { username: role, password: 'x' }).href;
    };
    const recordsOnly = { migrate: false, workers: 0, cleanUpInterval: false, metrics: false } as const;
    const api = await deploy('api', [], recordsOnly, await urlOf('rights-of-recording', 'web'));
    const worker = await deploy('worker', [crm], { migrate: false }, await urlOf('rights', 'application'));
    const ids = Array.from({ length: 260 }, (_, index) => String(index));
    const eventsOf = (some: string[]) => some.map((id) => paid(id, String(Number(id) % 20)));
    await record(worker, paid('own'));
    await record(api, ...eventsOf(ids.slice(0, 220)));
    await pass('14m', api, worker);
    expect(await calls(1)).toEqual(['own']);

    await fixture.advance('2m');
    const recording = (async () => {
      for (const event of eventsOf(ids.slice(220))) await record(api, event);
    })();
    await report(worker);
    await recording;
    const byKey = (some: string[]) => some.toSorted((a, b) => (Number(a) % 20) - (Number(b) % 20));
    expect(byKey((await calls(261)).slice(1))).toEqual(byKey(ids));
    expect(fixture.log).toEqual([]);
  });

  it('the worker logs once that its handler waits to subscribe', async () => {
    const log = jest.spyOn(Logger.prototype, 'log');
    const waits = () => log.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('waits to'));
    const [worker, api] = [await deploy('worker', [crm]), await deploy('api')];
    await report(api, worker);
    expect(waits()).toEqual([]);
    await record(api, paid('1'));
    await report(api, worker, worker);
    expect(waits()).toEqual([expect.stringMatching(/"crm" waits .*apps\/api.* 15 minutes .*subscribe: true/)]);
  });

  /** Starts both applications, lets the API record, and returns once the next report will subscribe. */
  async function miss(provider: Type, ...events: ReturnType<typeof paid>[]) {
    const [worker, api] = [await deploy('worker', [provider]), await deploy('api')];
    await record(api, ...events);
    await report(api);
    await fixture.advance('16m');
    return { worker, api };
  }

  const untilBackfill = (condition: string) =>
    until(
      condition,
      async () => (await database.query(`SELECT FROM deliveries.delivery_handlers WHERE ${condition}`)).length > 0,
    );

  it('an event whose transaction is open at the subscription keeps its place', async () => {
    const { worker, api } = await miss(crm, paid('1'));
    const open = await begin(api, 'READ COMMITTED');
    await open.record('2');
    await report(worker);
    await record(api, paid('3'));
    await untilBackfill(`backfill ? 'horizon'`);
    await open.runner.commitTransaction();
    expect(await calls(3)).toEqual(['1', '2', '3']);
  });

  it('an older snapshot holds the handler only for a moment, and its event arrives too', async () => {
    const { worker, api } = await miss(crm, paid('1'));
    const open = await begin(api, 'REPEATABLE READ');
    await report(worker);
    await untilBackfill(`backfill ? 'horizon'`);
    await fixture.advance('1m');
    expect(await calls(1)).toEqual(['1']);
    await open.record('2');
    await open.runner.commitTransaction();
    await until('the event has run', async () => (await report(worker), ran.length === 2));
    expect(ran).toEqual(['1', '2']);
  });

  it('a missed event does not replace a newer one of its latestOnly key', async () => {
    const latest = handlerOf(
      orderPaid,
      { name: 'crm', latestOnly: byAccount },
      ({ orderId }) => void ran.push(orderId),
    );
    const { worker } = await miss(latest, paid('old'), paid('replaced', 'bob'), paid('newest', 'bob'));
    await record(worker, paid('own'));
    await report(worker);
    expect((await calls(2)).toSorted()).toEqual(['newest', 'own']);
  });

  it('a purged person’s event does not arrive', async () => {
    const personal = handler({ recipient: ({ accountId }) => ({ id: accountId! }) });
    const { worker } = await miss(personal, paid('1'), paid('2', 'bob'));
    await worker.recorder.transaction((tx) => worker.operations.purge(tx, 'handlers', { recipient: { id: 'ada' } }));
    await report(worker);
    expect(await calls(1)).toEqual(['2']);
  });

  it('subscribe: true ends the wait, and the handler gets what it has missed', async () => {
    const [worker, api] = [await deploy('worker', [crm]), await deploy('api')];
    await record(api, paid('1'));
    await report(api);
    await worker.close();
    await report(await deploy('worker', [crm], subscribe));
    await record(api, paid('2'));
    expect(await calls(2)).toEqual(['1', '2']);
    expect(fixture.log).toEqual([]);
    expect(await api.operations.handlers()).toMatchObject([{ subscribed: true, subscribedFor: null }]);
  });
});

describe('no subscription is left by', () => {
  it('a long canary of one application', async () => {
    const [old, canary] = [await deploy('shop'), await deploy('shop', [crm])];
    await record(old, paid('1'));
    await pass('2h', old, canary);
    expect(await subscriptions()).toEqual([]);
  });

  it('a deployment of shared code in which the worker comes first', async () => {
    const [old, worker] = [await deploy('api'), await deploy('worker', [crm])];
    await record(old, paid('1'));
    await pass('10m', old, worker);
    const next = await deploy('api', [crm], { workers: 0 });
    await old.close();
    await pass('2d', next, worker);
    expect(await subscriptions()).toEqual([]);
  });

  it('a worker that was rolled back, and is deployed again days later', async () => {
    const [api, first] = [await deploy('api'), await deploy('worker', [crm])];
    await record(api, paid('1'));
    await report(api);
    await first.close();
    const rolledBack = await deploy('worker');
    await pass('2d', api, rolledBack);
    const second = await deploy('worker', [crm]);
    await pass('10m', api, second);
    expect(await subscriptions()).toEqual([]);
  });

  it('a slow deployment that renames a handler of both applications', async () => {
    const points = handler({ name: 'points' });
    await (await deploy('worker', [points])).close();
    const [api, worker] = [await deploy('api', [points]), await deploy('worker', [crm])];
    await record(api, paid('1'));
    await pass('2h', api, worker);
    expect(await subscriptions()).toEqual([]);
  });

  it('an API that has dropped the handler, also days later', async () => {
    const worker = await deploy('worker', [crm]);
    await (await deploy('api', [crm])).close();
    const api = await deploy('api');
    await pass('2d', api, worker);
    await record(api, paid('1'));
    await pass('1h', api, worker);
    expect(await subscriptions()).toEqual([]);
  });

  it('a laptop that records beside production, or has a handler', async () => {
    const [worker, api] = [await deploy('worker', [crm]), await deploy('api')];
    const [script, draft] = [
      await fixture.start('script'),
      await fixture.start('worker', [handlerOf(orderRefunded, { name: 'draft' })], { run: [] }),
    ];
    await record(script, paid('1'));
    await report(script, draft);
    await worker.close();
    await record(script, orderRefunded({ orderId: '2' }));
    await record(api, orderRefunded({ orderId: '3' }));
    await pass('1h', script, draft, api);
    expect(await subscriptions()).toEqual([]);
  });
});

describe.each([
  ['automatically', {}],
  ['by the option', subscribe],
])('a handler with dedupeKey that is subscribed %s', (_, options) => {
  it('runs once for each key, whichever application records it', async () => {
    const worker = await fixture.start('worker', [handler({ dedupeKey: byAccount })], options);
    const api = await fixture.start('api');
    await record(worker, paid('own'), paid('own repeat'));
    await record(api, paid('repeat'), paid('first', 'bob'), paid('second', 'bob'));
    await calls(2);
    const { eventId } = await worker.recorder.emit(paid('third', 'bob'));
    await record(api, paid('last', 'eve'));
    expect(await calls(3)).toEqual(['own', 'first', 'last']);
    const repeats = await database.query('SELECT FROM deliveries.delivery_repeats WHERE event_id = $1', [eventId]);
    expect(repeats).toHaveLength(1);
  });
});

it.each(['deleted', 'ended'] as const)(
  'a subscribed handler with dedupeUntil: %j keeps the order of a key that both applications record',
  async (dedupeUntil) => {
    const both = handler({ orderingKey: byAccount, dedupeKey: ({ orderId }) => orderId, dedupeUntil });
    const worker = await fixture.start('worker', [both], { ...subscribe, workers: 0 });
    const api = await fixture.start('api', [], { workers: 0 });
    await record(api, paid('1'));
    for (const orderId of ['2', '1', '2']) await record(worker, paid(orderId));
    await record(api, paid('2'), paid('3'));
    await worker.recorder.transaction(() => worker.recorder.emit([paid('4'), paid('4')]));
    await worker.module.get(DeliveryDrainer).drain();
    expect(ran).toEqual(['1', '2', '3', '4']);

    const { deliveries } = await worker.recorder.emit(paid('2'));
    expect(deliveries).toMatchObject([{ state: dedupeUntil === 'deleted' ? 'duplicate' : 'inserted' }]);
    await worker.module.get(DeliveryDrainer).drain();
    expect(ran.slice(4)).toEqual(dedupeUntil === 'deleted' ? [] : ['2']);
  },
);
