import { setTimeout as sleep } from 'node:timers/promises';
import { retry } from 'nest-deliveries';
import { isLongRun, longOnly } from '../../support/long-run';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { clockOf, edit, edited, editsOf, gate, latestOnly, noWorkers, tenant } from '../../support/handlers/jobs';

const fixture = useHandlers();
const backlogSize = isLongRun ? 2_000 : 500;
const oneEach = (shops: number) => Array.from({ length: shops }, (_, n) => editsOf(`shop ${n}`, 1)).flat();

describe.each([
  ['without a key', {}],
  ['with orderingKey', { orderingKey: latestOnly }],
  ...longOnly<[string, object]>(['with latestOnly', { latestOnly, keys: 'shared' }]),
])('%s', (_, keyed) => {
  it(`runs 5 events of one tenant long before ${backlogSize} earlier ones of another`, async () => {
    const ran: string[] = [];
    const index = handlerOf(edited, { name: 'index', tenant, ...keyed }, (_edit, { delivery }) =>
      ran.push(delivery.tenant),
    );
    await record(await fixture.start([index], noWorkers), ...editsOf('big', backlogSize), ...editsOf('small', 5));
    await fixture.start([index]);
    await until('the small tenant is done', () => ran.filter((shop) => shop === 'small').length === 5);
    expect(ran.lastIndexOf('small')).toBeLessThan(100);
  });

  it('keeps to concurrency over all tenants, and events without one', async () => {
    let [now, most] = [0, 0];
    const { opened, open } = gate();
    const app = await fixture.start([
      handlerOf(edited, { name: 'index', tenant, concurrency: 3, ...keyed }, async () => {
        most = Math.max(most, ++now);
        await opened.then(() => sleep(5));
        now -= 1;
      }),
    ]);
    for (const event of oneEach(6)) await record(app, event);
    await record(app, ...oneEach(30), ...editsOf('index', 10), edit(1));
    await until('three run', () => now >= 3);
    open();
    await fixture.ended();
    expect(most).toBe(3);
  });

  it('does not let a handler with many tenants crowd out others', async () => {
    const ran: string[] = [];
    const order =
      'latestOnly' in keyed || 'orderingKey' in keyed
        ? { orderingKey: ({ orderId }: { orderId: string }) => orderId }
        : {};
    const handlers = [
      handlerOf(edited, { name: 'index', tenant, ...keyed }, () => ran.push('index')),
      handlerOf(orderPaid, { name: 'index-2', ...order }, () => ran.push('other')),
    ];
    await record(await fixture.start(handlers, noWorkers), ...oneEach(600), ...orders(30));
    await fixture.start(handlers);
    await until('the other handler is done', () => ran.filter((name) => name === 'other').length === 30);
    expect(ran.lastIndexOf('other')).toBeLessThan(200);
  });

  it('holds all tenants after a Retry-After, and runs all afterwards', async () => {
    let runs = 0;
    const index = handlerOf(
      edited,
      { name: 'index', tenant, retry: ['1h'], ...keyed },
      () => ++runs === 1 && retry('429', { retryAfter: '600' }),
    );
    const app = await fixture.start([index], noWorkers);
    await record(app, ...oneEach(12));
    await app.workers.sendDue();
    expect(await app.workers.sendDue()).toBeUndefined();
    await clockOf(app).advance('2h');
    await fixture.start([index]);
    await fixture.ended();
    expect(runs).toBe(13);
  });

  it('shares a low rate among tenants', async () => {
    const ran: unknown[] = [];
    const index = handlerOf(edited, { name: 'index', tenant, perSecond: 1.5, ...keyed }, ({ shop }) => ran.push(shop));
    await record(await fixture.start([index], noWorkers), ...editsOf('a', 9), ...editsOf('b', 9));
    await fixture.start([index]);
    await until('four have run', () => ran.length >= 4, 30_000);
    expect(ran.slice(0, 4)).toEqual(['a', 'b', 'a', 'b']);
  });
});

it('runs one tenant while the attempts of another hang', async () => {
  const { opened, open } = gate();
  const ran: unknown[] = [];
  const app = await fixture.start([
    handlerOf(
      edited,
      { name: 'index', tenant, sendTimeout: '1m' },
      ({ shop }) => ran.push(shop) && shop === 'slow' && opened,
    ),
  ]);
  await record(app, ...editsOf('slow', 50));
  await until('the slow tenant runs', () => ran.length >= 4);
  await record(app, ...editsOf('quick', 20));
  await until('the quick tenant is done', () => ran.filter((shop) => shop === 'quick').length === 20).finally(open);
  expect(ran.lastIndexOf('quick')).toBeLessThan(40);
});
