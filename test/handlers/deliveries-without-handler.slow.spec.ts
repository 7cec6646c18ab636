/* oxlint-disable jest/no-standalone-expect -- testOfCost declares a test */
import { deliveryEvent, postponed } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { record } from '../support/fixture';
import { isLongRun, longTest } from '../support/long-run';
import { until } from '../support/until';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

// A process claims only the deliveries that it has a handler for.

const fixture = useHandlers();
const backlogSize = isLongRun ? 1_000 : 500;
const paidV2 = deliveryEvent<{ orderId: string }>('order_paid_v2');
const newOrders = (count: number) => Array.from({ length: count }, (_, n) => paidV2({ orderId: `new ${n}` }));
const byOrder = { orderingKey: ({ orderId }: { orderId: string }) => orderId };
const countOf = async (status: string) => (await fixture.deliveries()).filter((each) => each.status === status).length;

async function leave(count: number, options: object = {}) {
  const old = await fixture.start([handlerOf(orderPaid, { name: 'crm', ...options })], { run: [] });
  await record(old, ...orders(count));
}

/** The claims, and the statements that return a claim or hold a lane, while a backlog is worked off. */
async function costOfBacklog(options: object, beside: () => Promise<unknown>) {
  await fixture.database.truncate('deliveries.deliveries');
  let ran = 0;
  // With `maxAttempts`, nothing is claimed ahead. A busy machine would return such claims too.
  const handler = handlerOf(paidV2, { name: 'crm', maxAttempts: 5, ...options }, () => (ran += 1));
  await beside();
  await record(await fixture.start([handler], { run: [] }), ...newOrders(backlogSize));
  const spy = jest.spyOn(Client.prototype, 'query');
  const app = await fixture.start([handler], { pollInterval: '1s' });
  await until('the backlog is gone', () => ran === backlogSize, 60_000);
  const names = spy.mock.calls.map(([query]) => (query as { name?: string }).name ?? '');
  spy.mockRestore();
  await app.close();
  const count = (pattern: RegExp) => names.filter((name) => pattern.test(name)).length;
  return { claims: count(/^deliveries_(claim_lanes|heads)/), returned: count(/^deliveries_(give_back|hold_lane)/) };
}

describe.each([
  ['unordered', {}],
  ['ordered', byOrder],
])('%s', (order, options) => {
  const testOfCost = order === 'ordered' ? longTest : it;

  testOfCost(
    'a backlog needs about as many claims beside leftovers, and beside a process without its handler',
    async () => {
      const alone = await costOfBacklog(options, async () => undefined);
      const withLeftovers = await costOfBacklog(options, () => leave(1_000, options));
      const withOther = await costOfBacklog(options, () =>
        fixture.start([handlerOf(orderPaid, { name: 'other' })], { pollInterval: '1s' }),
      );
      expect(alone.claims).toBeGreaterThan(20);
      for (const { claims, returned } of [withLeftovers, withOther]) {
        expect(returned).toBe(0);
        expect(claims).toBeLessThan(1.5 * alone.claims + 20);
      }
    },
  );

  it('leftovers are reported once, and run when their handler is back, with no attempt used up', async () => {
    await leave(3, options);
    const app = await fixture.start([handlerOf(paidV2, { name: 'crm', ...options })]);
    await record(app, ...newOrders(30));
    await until('the new events are handled', async () => (await countOf('succeeded')) === 30);
    expect(fixture.warnings).toEqual([expect.stringContaining('has no handler "crm (order_paid)"')]);
    await fixture.start([handlerOf(orderPaid, { name: 'crm', ...options })]);
    expect(await fixture.ended()).toMatchObject(Array(33).fill({ status: 'succeeded', attempts: 1 }));
  });

  it.each([
    ['of the handler that has their name', { name: 'crm', maxAge: '1h' }, '1h'],
    ['of the channel', { name: 'other' }, '3d'],
  ] as const)('leftovers fail at the maxAge %s', async (__, handler, maxAge) => {
    await leave(3, options);
    const handle = jest.fn();
    const app = await fixture.start([handlerOf(paidV2, handler, handle)], { imports: [DeliveriesTestingModule] });
    const tester = app.module.get(DeliveriesTester);
    expect(await tester.drain({ until: '59m' })).toEqual([]);
    await tester.clock.advance(maxAge);
    await tester.drain();
    expect(await fixture.deliveries()).toMatchObject(Array(3).fill({ status: 'failed', error: 'expired' }));
    expect(handle).not.toHaveBeenCalled();
  });
});

it('an ordered leftover blocks its own key, and no other', async () => {
  const ran: string[] = [];
  const current = handlerOf(paidV2, { name: 'crm', ...byOrder }, ({ orderId }) => ran.push(orderId));
  const recording = await fixture.start([current], { run: [] });
  await record(recording, paidV2({ orderId: '0' }));
  await leave(1, byOrder);
  await record(recording, paidV2({ orderId: '0' }), paidV2({ orderId: '1' }));
  const app = await fixture.start([current]);
  await until('both have run', () => ran.length === 2 && app.workers.inFlight === 0);
  await app.close();
  expect(ran.toSorted()).toEqual(['0', '1']);
  expect((await fixture.deliveries()).map(({ status, attempts }) => `${status} ${attempts}`)).toEqual([
    'succeeded 1',
    'pending 0',
    'pending 0',
    'succeeded 1',
  ]);
});

it('what waited for a postponement runs afterwards, however many leftovers are older', async () => {
  await leave(300);
  const handle = jest.fn().mockReturnValueOnce(postponed('1m'));
  const app = await fixture.start([handlerOf(paidV2, { name: 'crm' }, handle)], { imports: [DeliveriesTestingModule] });
  await record(app, ...newOrders(5));
  const tester = app.module.get(DeliveriesTester);
  await tester.drain();
  expect(handle).toHaveBeenCalledTimes(1);
  await tester.drain({ until: '2m' });
  expect(await countOf('succeeded')).toBe(5);
});
