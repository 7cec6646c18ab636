import {
  cancelled,
  type ChannelHandler,
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  failed,
  HandlerDefinitionError,
  type Handling,
  type Outcome,
  type PayloadOf,
  postponed,
  retry,
  skipped,
  succeeded,
} from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { Registry } from 'prom-client';
import { defer } from 'rxjs';
import type { EntityManager } from 'typeorm';
import { stopBackgroundPasses } from '../support/background-passes';
import { record } from '../support/fixture';
import { gate, until } from '../support/until';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
const { start } = fixture;
const byHand = { imports: [DeliveriesTestingModule] };

describe('handlers', () => {
  it('run after a commit, and not after a rollback', async () => {
    const ran: string[] = [];
    const named = (name: string) => handlerOf(orderPaid, { name }, ({ orderId }) => ran.push(`${name} ${orderId}`));
    const app = await start([named('a'), named('b'), handlerOf(deliveryEvent('other'), { name: 'c' })]);
    const rolledBack = app.dataSource.transaction(async (tx) => {
      await app.recorder.record(tx, orderPaid({ orderId: '1' }));
      throw new Error('undone');
    });
    await expect(rolledBack).rejects.toThrow('undone');
    await record(app, orderPaid({ orderId: '2' }));
    expect(await fixture.ended()).toHaveLength(2);
    expect(ran.toSorted()).toEqual(['a 2', 'b 2']);
  });

  it('keep order per key, and one that fails blocks no other', async () => {
    const ran: string[] = [];
    const orderingKey = ({ accountId }: PayloadOf<typeof orderPaid>) => accountId;
    const app = await start([
      handlerOf(orderPaid, { name: 'broken', orderingKey }, () => failed('no')),
      handlerOf(orderPaid, { name: 'working', orderingKey, transactional: true }, ({ orderId }, { attempt }) => {
        if (orderId === '1' && attempt === 1) throw new Error('once');
        ran.push(orderId);
      }),
    ]);
    await record(app, ...['0', '1', '2', '3'].map((orderId) => orderPaid({ orderId, accountId: 'x'.repeat(300) })));
    await until('all ran', () => ran.length === 4);
    expect(ran).toEqual(['0', '1', '2', '3']);
    const broken = (await fixture.deliveries()).filter(({ lane }) => lane === 'broken');
    expect(broken.map(({ attempts }) => attempts)).toEqual([1, 0, 0, 0]);
  });

  it('get no event that has waited for more than three days', async () => {
    const app = await start([handlerOf(orderPaid, { name: 'crm' })], { run: [] });
    await record(app, orderPaid({ orderId: '71.5 hours' }), orderPaid({ orderId: '72.5 hours' }));
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET waiting_since = now() - (payload->>'orderId')::interval`,
    );
    await start([handlerOf(orderPaid, { name: 'crm' })]);
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'failed', error: 'expired' }]);
  });

  it('succeed with any result but an outcome, and subscribe to an observable', async () => {
    let subscribed = 0;
    const app = await start(
      [
        handlerOf(orderPaid, { name: 'a' }, () => ({ id: 1, type: 'failed', kind: 'payment' })),
        handlerOf(orderPaid, { name: 'b' }, () => defer(async () => (subscribed += 1))),
        handlerOf(orderPaid, { name: 'c' }, () => failed('no_account')),
      ],
      byHand,
    );
    await record(app, ...orders(1));
    const tester = app.module.get(DeliveriesTester);
    expect((await tester.settled()).map(({ status }) => status)).toEqual(['succeeded', 'succeeded', 'failed']);
    expect(subscribed).toBe(1);
    expect(await tester.recordedFor('c', { payload: { orderId: '0' } })).toMatchObject([{ error: 'no_account' }]);
    await expect(tester.recordedFor('d')).rejects.toThrow('Known handlers: a, b, c');
  });

  describe('with an outcome', () => {
    const handle = jest.fn();
    const app = fixture.share(() => start([handlerOf(orderPaid, { name: 'a' }, handle)]));

    it.each<[Outcome, string, number]>([
      [postponed('100ms'), 'succeeded', 2],
      [postponed('100ms', { keepPlace: true }), 'succeeded', 2],
      [retry('busy'), 'succeeded', 2],
      [retry(503, { retryAfter: 100 }), 'succeeded', 2],
      [{ type: 'retry', kind: 'literal' }, 'succeeded', 2],
      [failed('no'), 'failed', 1],
      [cancelled('no'), 'cancelled', 1],
      [skipped('gone'), 'succeeded', 1],
      [succeeded(), 'succeeded', 1],
    ])('can return %j', async (outcome, status, calls) => {
      handle.mockReset().mockReturnValueOnce(outcome);
      await record(app(), ...orders(1));
      expect(await fixture.ended()).toMatchObject([{ status }]);
      expect(handle).toHaveBeenCalledTimes(calls);
    });
  });

  it('cost as many queries when a hundred are idle as when one is', async () => {
    stopBackgroundPasses(fixture);
    const queriesOf = async (count: number) => {
      const handlers = Array.from({ length: count }, (_, n) => handlerOf(orderPaid, { name: `h${n}` }));
      const app = await start(handlers, { ...byHand, pollInterval: '1h', runsOperations: false });
      const tester = app.module.get(DeliveriesTester);
      await tester.drain();
      const spy = jest.spyOn(Client.prototype, 'query');
      await tester.drain();
      const { length } = spy.mock.calls;
      spy.mockRestore();
      await app.close();
      const polling = await start(handlers);
      return { length, polled: polling.workers.pulses().map(({ channel }) => channel), closed: await polling.close() };
    };
    const one = await queriesOf(1);
    expect(one.length).toBeGreaterThan(0);
    expect(one.polled).toEqual(['handlers']);
    expect(await queriesOf(100)).toEqual(one);
  });

  it('add no channel and no series to an application that has none', async () => {
    // It would export the backlog of other applications' handlers.
    await fixture.database.truncate('deliveries.delivery_handlers, deliveries.delivery_processes');
    const registry = new Registry();
    const app = await start([], { metrics: { registry } });
    expect(app.workers.pulses()).toEqual([]);
    expect(await registry.metrics()).not.toMatch(/^deliveries_handler/m);
  });
});

describe('transactional handlers', () => {
  const counting = (then: (handling: Handling<EntityManager>) => unknown, name = 'count') =>
    handlerOf(orderPaid, { name, transactional: true }, async (_, handling) => {
      await handling.tx.query(increment);
      return then(handling);
    });

  describe('that write', () => {
    const afterWrite = jest.fn();
    const shared = fixture.share(() => start([counting(afterWrite)], { ...byHand, retry: ['1h'] }));

    it.each<[string, (handling: Handling<EntityManager>) => unknown, number, string, string | null]>([
      ['return', () => undefined, 1, 'succeeded', null],
      ['skip', () => skipped('gone'), 1, 'succeeded', 'gone'],
      ['use a savepoint', ({ tx }) => tx.transaction((inner) => inner.query(increment)), 2, 'succeeded', null],
      ['throw', () => Promise.reject(new RangeError()), 0, 'pending', 'RangeError'],
      ['fail', () => failed('no'), 0, 'failed', 'no'],
      ['swallow an SQL error', ({ tx }) => tx.query('SELECT 1/0').catch(() => 0), 0, 'pending', 'DatabaseError'],
      ['roll back themselves', ({ tx }) => tx.query('ROLLBACK'), 0, 'pending', 'TransactionRequiredError'],
    ])('commit only together with a success when they %s', async (_, then, counter, status, error) => {
      const app = shared();
      afterWrite.mockImplementation(then);
      await record(app, ...orders(1));
      const played = await app.module.get(DeliveriesTester).drain();
      expect(played.map(({ outcome }) => outcome)).not.toContain('lost');
      expect(await fixture.deliveries()).toMatchObject([{ status, error, attempts: 1 }]);
      expect(await fixture.counter()).toBe(counter);
    });
  });

  it.each(['its lease has expired', 'it was cancelled'])('are rolled back if %s during a stall', async (what) => {
    const [stalled, resume] = [gate(), gate()];
    let returned = false;
    const stalling = handlerOf(orderPaid, { name: 'count', transactional: true }, async (_, { tx, attempt }) => {
      if (attempt === 1) {
        stalled.open();
        await resume.passed;
        returned = true;
      }
      await tx.query(increment);
    });
    const app = await start([stalling], { sendTimeout: '1m', lease: '2m' });
    await record(app, ...orders(1));
    await stalled.passed;
    const [{ id }] = (await fixture.deliveries()) as [any];
    if (what === 'it was cancelled') await app.operations.cancel(id, { actor: 'ops' });
    else await fixture.database.query('UPDATE deliveries.deliveries SET lease_expires_at = now()');
    await fixture.ended();
    resume.open();
    await until('the stalled attempt has ended', () => returned && app.tally.of('handlers').lease_lost === 1);
    expect(await fixture.counter()).toBe(what === 'it was cancelled' ? 0 : 1);
  });

  it.each([
    [7, 2],
    [undefined, 4],
  ])('leave half of a pool of %s to the application, and a transaction to other handlers', async (poolSize, share) => {
    const release = gate();
    let open = 0;
    const slow = handlerOf(orderPaid, { name: 'slow', transactional: true }, async () => {
      open += 1;
      await release.passed;
    });
    const app = await start([slow, counting(() => undefined)], { sendTimeout: '1m', lease: '2m' }, poolSize);
    await record(app, ...orders(20));
    await until('the other handler is done', async () => (await fixture.counter()) === 20);
    await until('the slow handler has its share', () => open >= share);
    expect(open).toBe(share);
    release.open();
    expect((await fixture.ended()).filter(({ attempts }) => attempts !== 1)).toEqual([]);
  });
});

describe('startup', () => {
  class Twin {
    @DeliveryHandler(orderPaid, { name: 'a' })
    handle() {}
  }

  it.each<[unknown[], string]>([
    [[Twin, handlerOf(orderPaid, { name: 'a' })], 'Provider.handle and Twin.handle are both handlers named "a"'],
    [[Twin, { provide: 'again', useClass: Twin }], 'Twin.handle is declared twice'],
    [[handlerOf(orderPaid, undefined as never)], 'Provider.handle: name must be 1 to 100'],
    [[handlerOf(orderPaid, { name: 'a'.repeat(101) })], 'name must be 1 to 100'],
    [[handlerOf(orderPaid, { name: 'a/b' })], 'name must be 1 to 100'],
    [[handlerOf(orderPaid, { name: 'a b' })], 'name must be 1 to 100'],
    [[handlerOf(orderPaid, { name: 'a', delay: '3651d' })], 'delay must be a duration'],
    [[handlerOf(orderPaid, { name: 'a', isolation: 'SERIALIZABLE' })], 'isolation is only for'],
    [[handlerOf(received('stripe'), { name: 'a', recipient: () => 1 })], 'recipient is only for recorded events'],
    [[handlerOf('@daily' as never, { name: 'a' })], 'needs scheduled(…) around it'],
    [[handlerOf(orderPaid, { name: 'a', transaction: true } as never)], 'the nearest is "transactional"'],
    [[handlerOf(orderPaid, { name: 'a', timeout: '1m' } as never)], 'the nearest is "sendTimeout"'],
    [[handlerOf('order_paid' as never, { name: 'a' })], 'must come from deliveryEvent(…) or received(…)'],
    [[handlerOf(undefined as never, { name: 'a' })], 'circular import'],
    [[handlerOf(orderPaid, { name: 'a', module: 'billing' })], 'named "billing", which does not exist'],
    [[handlerOf([], { name: 'a' })], 'Handler "a" (Provider.handle): the list of events is empty'],
    [
      [handlerOf([orderPaid, orderPaid], { name: 'a' })],
      'Handler "a" (Provider.handle): the list has "order_paid" twice',
    ],
    [[handlerOf([orderPaid, undefined as never], { name: 'a' })], 'circular import'],
    [[handlerOf([orderPaid, received('stripe')], { name: 'a' })], 'either recorded events or received(…)'],
    [
      [handlerOf(orderPaid, { name: 'a', sendTimeout: 'soon' as never })],
      'Handler "a" (Provider.handle): sendTimeout must be',
    ],
    [[handlerOf(orderPaid, { name: 'a', maxAttempts: 0 })], 'Handler "a" (Provider.handle): maxAttempts must be'],
    [
      [handlerOf(orderPaid, { name: 'a', retry: { first: '1h', max: '1m' } })],
      'Handler "a" (Provider.handle): retry.first must be at most',
    ],
    [
      [handlerOf(orderPaid, { name: 'a', retry: ['1s'], maxAttempts: 5 })],
      'Handler "a" (Provider.handle): maxAttempts must be at most 2',
    ],
    [
      [handlerOf(orderPaid, { name: 'a', concurrency: 21 })],
      'Handler "a" (Provider.handle): concurrency must be at most 20',
    ],
  ])('refuses a wrong handler (%#)', async (providers, message) => {
    const error = await start(providers).catch((thrown) => thrown);
    expect(error).toBeInstanceOf(HandlerDefinitionError);
    expect(error.message).toContain(message);
  });

  it('refuses the decorator on a static method', () => {
    expect(() => DeliveryHandler(orderPaid, { name: 'a' })(Twin, 'create', {})).toThrow(HandlerDefinitionError);
  });

  it('takes event types of 1 to 200 characters', () => {
    expect([1, 200].map((length) => deliveryEvent('x'.repeat(length)).type.length)).toEqual([1, 200]);
    for (const type of ['', 'x'.repeat(201)]) {
      expect(() => deliveryEvent(type)).toThrow(HandlerDefinitionError);
    }
  });

  it('finds a handler once, however its provider is registered', async () => {
    class Child extends Twin {}
    const app = await start([
      { provide: 'made', useFactory: () => new Child() },
      { provide: 'alias', useExisting: 'made' },
      { provide: 'value', useValue: new (handlerOf(orderPaid, { name: 'b' }))() },
      { provide: Twin, useValue: {} },
    ]);
    await record(app, ...orders(1));
    expect((await fixture.ended()).map(({ lane }) => lane)).toEqual(['a', 'b']);
  });
});

test('a wrong payload does not compile, and channels need no cast', () => {
  const shipped = deliveryEvent<{ at: Date }>('shipped');
  class Typed {
    @DeliveryHandler(shipped, { name: 'a', transactional: true, orderingKey: ({ at }) => at.slice(0, 10) })
    right(_payload: PayloadOf<typeof shipped>, _handling: Handling<EntityManager>) {}
    // @ts-expect-error -- a stored date is a string
    @DeliveryHandler(shipped, { name: 'b' })
    date(_payload: { at: Date }) {}
    // @ts-expect-error -- the event has no such field
    @DeliveryHandler(orderPaid, { name: 'c' })
    more(_payload: { orderId: string; total: number }) {}
    // @ts-expect-error -- there is no transaction
    @DeliveryHandler(orderPaid, { name: 'd' })
    plain(_payload: unknown, _handling: Handling<EntityManager>) {}
  }
  // @ts-expect-error -- not a string
  orderPaid({ orderId: 1 });

  @DeliveryChannel({ name: 'typed', maxAge: '1d' })
  class Channel implements ChannelHandler<string> {
    deliveries(event: DeliveryEvent) {
      if (shipped.is(event)) return [{ destination: 'a', payload: event.payload.at.toISOString() }];
      return orderPaid.is(event) ? [{ destination: 'a', payload: event.payload.orderId }] : [];
    }
    send = async () => succeeded();
  }
  expect(new Typed()).toBeDefined();
  expect(new Channel().deliveries(orderPaid({ orderId: '1' }))).toEqual([{ destination: 'a', payload: '1' }]);
  expect(new Channel().deliveries(deliveryEvent('other')())).toEqual([]);
});
