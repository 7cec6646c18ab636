import { deliveryEvent, DeliveryDrainer, type DeliveryHandlerOptions } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { emailHandlerOf, report, subscribe, useApplications } from '../../support/handlers/named-applications';

type Order = Parameters<typeof orderPaid>[0];

const fixture = useApplications();
const orderRefunded = deliveryEvent<Order>('order_refunded');
const paid = (orderId: string, accountId?: string) => orderPaid({ orderId, accountId });
const inOrder = { orderingKey: () => 'all' };
const byHand = { ...subscribe, workers: 0 };
const drain = (app: DeliveriesApp) => app.module.get(DeliveryDrainer).drain({ cleanUp: false });
let ran: string[];
beforeEach(() => (ran = []));

const crm = (options: Partial<DeliveryHandlerOptions<Order>> = {}, events = [orderPaid]) =>
  handlerOf(events, { name: 'crm', ...options }, ({ orderId }) => void ran.push(orderId));

/** Runs `work` in a transaction that stays open until the returned function is called. */
async function leaveOpen(app: DeliveriesApp, work: (tx: any) => Promise<unknown>) {
  const [worked, commit] = [gate(), gate()];
  const done = app.dataSource.transaction(async (tx) => {
    await work(tx);
    worked.open();
    await commit.passed;
  });
  fixture.onCleanup(commit.open);
  await Promise.race([worked.passed, done]);
  return () => (commit.open(), done);
}

describe('a subscribed handler', () => {
  it('gets the committed events of an application without its code, without waiting for a poll', async () => {
    await fixture.start('worker', [crm(inOrder)], { ...subscribe, pollInterval: '1h', wakeUps: true });
    const api = await fixture.start('api');
    const rolledBack = api.recorder.transaction((tx) =>
      api.recorder.record(tx, paid('never')).then(() => Promise.reject(new Error('no'))),
    );
    await expect(rolledBack).rejects.toThrow('no');
    for (const event of orders(59)) await record(api, event);
    await fixture.reach(59);
    await api.recorder.emit(paid('59'));
    await fixture.reach(60);
    expect(ran).toEqual(orders(60).map(({ payload }) => payload.orderId));
    expect(fixture.log).toEqual([]);
  });

  it('sends emails, and finds its events by polling', async () => {
    const { sink, withEmail } = await fixture.mail();
    await fixture.start('worker', [emailHandlerOf('receipt'), crm()], { ...subscribe, ...withEmail(), listen: false });
    await record(await fixture.start('api'), paid('ada'));
    await fixture.reach(2);
    expect(sink.arrivals).toMatchObject([{ to: 'ada@customer.example' }]);
  });

  it('catches up in order after 40 days of downtime and clean-ups', async () => {
    await (await fixture.start('worker', [crm(inOrder)], subscribe)).close();
    const api = await fixture.start('api', [handlerOf(orderRefunded, { name: 'other' })]);
    await record(api, ...orders(210));
    await fixture.advance('40d');
    await api.module.get(DeliveryDrainer).drain();
    await fixture.start('worker', [crm(inOrder)], subscribe);
    await fixture.reach(210);
    expect(ran).toEqual(orders(210).map(({ payload }) => payload.orderId));
    expect(await fixture.database.query('SELECT FROM deliveries.events')).toHaveLength(210);
  });

  it('follows the order of commits, also if some recorders have its code', async () => {
    const [worker, api] = [await fixture.start('worker', [crm(inOrder)], byHand), await fixture.start('api')];
    const commit = await leaveOpen(api, async (tx) => {
      await tx.query('SET CONSTRAINTS ALL IMMEDIATE');
      await api.recorder.record(tx, paid('third'));
    });
    await record(api, paid('first'));
    const [own] = await record(worker, paid('second'));
    await commit();
    expect(await drain(worker)).toMatchObject({ succeeded: 3, complete: true });
    expect(ran).toEqual(['first', 'second', 'third']);
    expect(await worker.operations.show(own!.deliveries[0]!.id)).toMatchObject({
      channel: 'handlers',
      status: 'succeeded',
    });
  });

  it('runs once if the application fires deferred triggers early', async () => {
    const worker = await fixture.start('worker', [crm(inOrder)], byHand);
    await worker.recorder.transaction(async (tx) => {
      await worker.recorder.record(tx, paid('once'));
      await tx.query('SET CONSTRAINTS ALL IMMEDIATE');
    });
    await drain(worker);
    expect(ran).toEqual(['once']);
  });

  it('gives way to a transaction that holds its ordering key, while other handlers go on', async () => {
    const worker = await fixture.start('worker', [crm(inOrder), handlerOf(orderPaid, { name: 'other' })], subscribe);
    const commit = await leaveOpen(worker, (tx) => worker.recorder.record(tx, paid('second')));
    await record(await fixture.start('api'), paid('first'));
    await fixture.reach(1);
    await commit();
    await fixture.reach(4);
    expect([ran, fixture.log]).toEqual([['first', 'second'], []]);
  });

  it('gets the same payloads as a local handler', async () => {
    const pinged = deliveryEvent<unknown>('pinged');
    const got = { local: [] as unknown[], remote: [] as unknown[] };
    const handler = (name: keyof typeof got) =>
      handlerOf(pinged, { name, ...inOrder }, (payload) => void got[name].push(payload));
    await fixture.start('worker', [handler('remote')], subscribe);
    const api = await fixture.start('api', [handler('local')]);
    const events = [undefined, {}, null, 0, '', [], { at: new Date(0) }].map((payload) => pinged(payload));
    await record(api, ...events);
    for (const event of events) await record(api, event);
    await fixture.reach(4 * events.length);
    expect(got.remote).toEqual(got.local);
    expect(got.remote.slice(0, 2)).toEqual([null, {}]);
  });

  it('counts its delay from the event, and keeps latestOnly and tenant', async () => {
    const worker = await fixture.start(
      'worker',
      [crm({ delay: '1h', latestOnly: () => 'cart', tenant: () => 'acme', keys: 'perTenant' })],
      byHand,
    );
    await record(await fixture.start('api'), paid('old'), paid('new'));
    await fixture.advance('50m');
    await drain(worker);
    expect(await fixture.rows()).toMatchObject(
      Array(2).fill({ channel: 'handlers', tenant: 'crm acme', status: 'pending' }),
    );
    await fixture.advance('11m');
    await drain(worker);
    expect(ran).toEqual(['new']);
  });

  it('gets what other handlers record within the same drain', async () => {
    const refunds = handlerOf(orderRefunded, { name: 'refunds' }, () =>
      record(worker, paid('follow-up')).then(() => undefined),
    );
    const worker: DeliveriesApp = await fixture.start('worker', [crm(), refunds], byHand);
    await record(await fixture.start('api'), orderRefunded({ orderId: '1' }));
    expect(await drain(worker)).toMatchObject({ succeeded: 2, complete: true });
  });

  it('works with the testing kit, also after a reset', async () => {
    const worker = await fixture.start('worker', [crm()], { ...subscribe, imports: [DeliveriesTestingModule] });
    const tester = worker.module.get(DeliveriesTester);
    await tester.reset();
    await record(await fixture.start('api'), paid('1'));
    expect(await tester.recordedFor('crm')).toMatchObject([{ payload: { orderId: '1' }, status: 'pending' }]);
    expect(await tester.settled()).toMatchObject([{ channel: 'handlers', status: 'succeeded' }]);
  });

  it('needs a boolean', async () => {
    const start = fixture.start('worker', [], { handlers: { subscribe: 'always' as never } });
    await expect(start).rejects.toThrow(/subscribe.*true or false/);
  });
});

describe('a function of the options that throws', () => {
  it.each([
    ['orderingKey', 'runs it behind later events', ['later', 'bad']],
    ['latestOnly', 'does not run it after a newer event', ['later']],
  ])('in %s fails only its delivery, and a retry %s', async (option, _, expected) => {
    const key = jest.fn(() => 'all').mockImplementationOnce(() => JSON.parse('{'));
    await fixture.start('worker', [crm({ [option]: key })], { ...subscribe, listen: false });
    const api = await fixture.start('api');
    await record(api, paid('bad'), paid('later'));
    await fixture.reach(1);
    const [{ id }] = await fixture.rows(`status = 'failed' AND last_error = 'invalid_draft'`);
    expect(fixture.logged(`Handler "crm" failed on delivery ${id}`)).toHaveLength(1);
    await api.operations.retry(id, { actor: 'test' });
    await fixture.reach(0, 'pending');
    expect(ran).toEqual(expected);
  });

  it('leaves a failure that clean-up deletes in time', async () => {
    const worker = await fixture.start('worker', [crm({ orderingKey: () => ({}) as never })], {
      ...subscribe,
      retention: { failed: '1h' },
    });
    await record(await fixture.start('api'), paid('bad'));
    await fixture.reach(1, 'failed');
    await fixture.advance('2h');
    expect((await worker.cleaner.runOnce()).deleted.failed).toBe(1);
  });
});

describe('deployments', () => {
  const end = (app: DeliveriesApp) => app.operations.unsubscribe('crm', { actor: 'test' });
  const mixed = [paid('1'), orderRefunded({ orderId: '2' }), paid('3')];

  it('an old process does not overtake an event type that only new ones have', async () => {
    const old = await fixture.start('worker', [crm(inOrder)], byHand);
    const next = await fixture.start('worker', [crm(inOrder, [orderPaid, orderRefunded])], byHand);
    await drain(next);
    await record(await fixture.start('api'), ...mixed);
    await drain(old);
    expect(ran).toEqual(['1']);
    await drain(next);
    expect(ran).toEqual(['1', '2', '3']);
  });

  it('a dropped event type blocks nothing, and stays subscribed until an operator ends that', async () => {
    await (await fixture.start('worker', [crm(inOrder, [orderPaid, orderRefunded])], subscribe)).close();
    const [worker, api] = [await fixture.start('worker', [crm(inOrder)], subscribe), await fixture.start('api')];
    await record(api, ...mixed);
    await fixture.reach(2);
    expect(await end(api)).toEqual({ ended: ['order_refunded'], kept: ['order_paid'], cancelled: 1 });
    await worker.close();
    await record(api, ...mixed);
    expect(await end(api)).toEqual({ ended: ['order_paid'], kept: [], cancelled: 2 });
    await record(api, ...mixed);
    expect(await fixture.rows()).toHaveLength(5);
  });

  it('a rollback to a version without the option loses nothing', async () => {
    await (await fixture.start('worker', [crm()], subscribe)).close();
    await fixture.start('worker', [crm()]);
    await record(await fixture.start('api'), paid('1'));
    await fixture.reach(1);
    expect(ran).toEqual(['1']);
  });
});

describe('purge in an application without handlers', () => {
  const personal = () => crm({ recipient: ({ accountId }) => ({ accountId }) });
  const purge = (api: DeliveriesApp, tx: any) =>
    api.operations.purge(tx, 'handlers', { recipient: { accountId: 'ada' } });

  it('erases earlier deliveries and their events, whether or not the worker has seen them', async () => {
    const [worker, api] = [await fixture.start('worker', [personal()], byHand), await fixture.start('api')];
    await record(api, paid('handled', 'ada'));
    await drain(worker);
    await record(api, paid('waiting', 'ada'), paid('of another', 'bob'));
    const count = await api.recorder.transaction(async (tx) => {
      await api.recorder.record(tx, paid('same transaction', 'ada'));
      return purge(api, tx);
    });
    expect(count).toBe(1);
    await record(api, paid('afterwards', 'ada'));
    await drain(worker);
    expect(ran.toSorted()).toEqual(['afterwards', 'handled', 'of another']);
    expect(
      await fixture.database.query(`SELECT FROM deliveries.events WHERE payload = '{}' AND empty_payload IS NULL`),
    ).toHaveLength(3);
    await report(worker);
    expect(await fixture.database.query('SELECT FROM deliveries.delivery_purges')).toHaveLength(1);
  });

  it('holds the worker back until its transaction has committed', async () => {
    const [worker, api] = [await fixture.start('worker', [personal()], byHand), await fixture.start('api')];
    await record(api, paid('waiting', 'ada'));
    const commit = await leaveOpen(api, (tx) => purge(api, tx));
    expect(await worker.workers.sendDue()).toBeUndefined();
    await commit();
    await fixture.start('worker', [personal()], subscribe);
    await until('it is deleted', async () => (await fixture.rows()).length === 0);
    expect(ran).toEqual([]);
  });

  it('fails instead of missing what was prepared after its snapshot', async () => {
    const [worker, api] = [await fixture.start('worker', [personal()], byHand), await fixture.start('api')];
    await record(api, paid('waiting', 'ada'));
    const late = api.dataSource.transaction('REPEATABLE READ', async (tx) => {
      await tx.query('SELECT');
      await drain(worker);
      await purge(api, tx);
    });
    await expect(late).rejects.toMatchObject({ code: '40001' });
  });
});
