// `handlers.around` sees only the first payload, so a batch must have one tenant, whichever options stored it.
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import type { AroundHandler, BatchHandlerOptions } from 'nest-deliveries';
import { record } from '../../support/fixture';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { shareBatchHandlers } from './shared-handlers';
import { batchHandler, pageViewed, type View } from './support';

const fixture = useHandlers();
const currentShop = new AsyncLocalStorage<string | undefined>();
const around: AroundHandler = ({ payload }, run) => currentShop.run(payload.shop, run);
const viewsOfShops = (shops: string, from = 0) => shops.split('').map((shop, n) => pageViewed({ n: from + n, shop }));

it.each<[string, Partial<BatchHandlerOptions<View>>, string[]]>([
  ['no tenant', {}, ['0', '1', '2', '3', '4', '5,7', '6,8']],
  ['a priority', { priority: () => 1 }, ['0', '1', '2', '3', '4', '5,7', '6,8']],
  ['another tenant function', { tenant: () => 'a' }, ['0,3,5,7', '1', '2', '4', '6,8']],
])('a backlog that was stored with %s never runs as another shop', async (_, earlierOptions, expectedCalls) => {
  const earlier = handlerOf(pageViewed, { name: 'analytics', ...earlierOptions });
  await record(await fixture.start([earlier], noWorkers), ...viewsOfShops('abcab'));
  const misplaced: View[] = [];
  const { provider, calls } = batchHandler({ batchSize: 10, tenant: ({ shop }) => shop }, (payloads) => {
    misplaced.push(...payloads.filter(({ shop }) => shop !== currentShop.getStore()));
  });
  const app = await fixture.start([provider], { ...noWorkers, handlers: { around } });
  await record(app, ...viewsOfShops('abab', 5));

  await sendAll(app);

  expect(misplaced).toEqual([]);
  expect(calls.map(String).toSorted()).toEqual(expectedCalls);
  expect(await fixture.ended()).toMatchObject(Array(9).fill({ status: 'succeeded', attempts: 1 }));
});

describe('without around', () => {
  const addHandler = shareBatchHandlers(fixture);
  const withTenant = (tenant: () => string | null | undefined) => addHandler({ batchSize: 10, tenant });

  it.each([
    ['returns nothing', withTenant(() => currentShop.getStore())],
    ['throws', withTenant(() => currentShop.getStore()!.toLowerCase())],
  ])('the stored tenant counts if the tenant function %s outside a request', async (_, { app, calls, recordViews }) => {
    await currentShop.run('a', () => recordViews(2));
    await currentShop.run('b', () => recordViews(2, 2));
    await sendAll(app());
    expect(calls.map(String)).toEqual(['0,1', '2,3']);
    expect(fixture.warnings).toEqual([]);
  });

  it.each([
    [
      'has a fallback outside a request',
      withTenant(() => currentShop.getStore() ?? 'system'),
      /must depend on the event alone/,
    ],
    ['is random', withTenant(() => randomUUID()), /must depend on the event alone/],
    ['returns nothing for these events', withTenant(() => null), /stored without a tenant/],
  ])('one warning explains the calls with one payload if the tenant function %s', async (_, handler, warning) => {
    await currentShop.run('a', () => handler.recordViews(3));
    await sendAll(handler.app());
    expect(handler.calls.map(String).toSorted()).toEqual(['0', '1', '2']);
    expect(fixture.warnings).toEqual([expect.stringMatching(warning)]);
  });
});

it.each([
  ['no tenant', {}, /return that customer from the option tenant.*tenant: 'all'/],
  ['a transaction', { transactional: true }, /return that customer from the option tenant/],
  ['a priority', { priority: () => 1 }, /replace priority with the option tenant.*tenant: 'all'/],
  ['a priority and a tenant function', { priority: () => 1, tenant: () => 'all' }, /priority cannot be combined/],
  ['another text as its tenant', { tenant: 'acme' as never }, /tenant must be a function, or 'all'/],
])('beside handlers.around, a batch handler with %s stops the start', async (_, options, message) => {
  const { provider } = batchHandler({ batchSize: 10, ...options });
  await expect(fixture.start([provider], { handlers: { around } })).rejects.toThrow(message);
});

describe("tenant: 'all'", () => {
  const addHandler = shareBatchHandlers(fixture, { handlers: { around } });
  const forAll = { batchSize: 10, tenant: 'all' } as const;

  it.each([
    ['alone', addHandler(forAll), ['0,1,2,3']],
    ['beside a priority', addHandler({ ...forAll, priority: ({ n }) => (n < 2 ? 9 : 1) }), ['0,1', '2,3']],
  ])("%s lets customers share a call, and isn't stored", async (_, { app, viewed, calls }, expectedCalls) => {
    await record(app(), ...viewsOfShops('abab').map(({ payload }) => viewed(payload)));
    await sendAll(app());
    expect(calls.map(String).toSorted()).toEqual(expectedCalls);
    expect(await fixture.rows(`tenant LIKE '%all%'`)).toEqual([]);
    expect(fixture.warnings).toEqual([]);
  });
});
