// A list loads payloads only if it returns them, or if a channel describes its deliveries by them.
import { DeliveryChannel, type ChannelDescriber, DeliveryOperations, succeeded } from 'nest-deliveries';
import { Loop } from '../../../libs/queue/src';
import { addBallast, type Columns, ofHandler } from '../../support/database/ballast';
import { countRoundTrips } from '../../support/database/round-trips';
import { useApp } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { startDashboardApp } from '../../support/operators/dashboard-app';

/** How many deliveries each call of the channel's `describe` has got. */
const describedCounts: number[] = [];

@DeliveryChannel({ name: 'reports', maxAge: '7d' })
class ReportsChannel {
  readonly forOperators: ChannelDescriber<{ n: number }> = {
    describe: (deliveries) => {
      describedCounts.push(deliveries.length);
      return deliveries.map(({ payload }) => ({ subject: `report ${payload.n}` }));
    },
  };

  deliveries = () => [];
  send = async () => succeeded();
}

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const proxy = fixture.share(async () => fixture.keep(await countRoundTrips(database.url)));
const app = fixture.share(async () => {
  // The proxy would also count the reports and polls that timers start.
  jest.spyOn(Loop.prototype, 'wake').mockReturnValue(undefined);
  const providers = [handlerOf(orderPaid, { name: 'crm' }), ReportsChannel];
  return fixture.keep(await startDashboardApp(proxy().url, { providers, deliveries: { workers: 0 } }));
});

afterEach(() => database.truncate('deliveries.deliveries'));

const ofCrm: Columns = { ...ofHandler('crm'), destination: `'crm (order_paid)'` };
const ofReports: Columns = { channel: `'reports'` };

/** Adds deliveries whose payloads have their number `n`, and a text of `length` characters. */
const add = (columns: Columns, count: number, length: number) => {
  const text = `(SELECT left(string_agg(md5(i::text), ''), ${length}) FROM generate_series(0, ${length} / 32) i)`;
  return addBallast(database, { ...columns, payload: `jsonb_build_object('n', n, 'text', ${text})` }, 0, count);
};
const get = (path: string, operator = 'grace') =>
  fetch(app().url + path, { headers: { cookie: `operator=${operator}` } });
const numbersOf = (rows: readonly { payload?: unknown }[]) => rows.map(({ payload }) => (payload as { n: number }).n);
const countdown = (count: number) => Array.from({ length: count }, (_, index) => count - 1 - index);

it.each<[string, (operations: DeliveryOperations) => Promise<unknown>]>([
  ['list', (operations) => operations.list({ handler: 'crm' })],
  ['the search', (operations) => operations.search('nothing')],
  ['the dashboard', async () => expect(await (await get('messages?handler=crm')).text()).toContain('order_paid')],
])('%s loads no more for payloads of 240 kB than for small ones', async (_name, read) => {
  const bytesWith = async (length: number): Promise<number> => {
    await database.truncate('deliveries.deliveries');
    await add(ofCrm, 10, length);
    return (await proxy().of(() => read(app().operations))).receivedBytes;
  };
  const small = await bytesWith(10);

  expect(await bytesWith(240_000)).toBeLessThan(small + 100_000);
});

it('a channel describes deliveries by their large payloads, a part of the page at a time', async () => {
  await add(ofReports, 60, 3_000);

  const { deliveries } = await app().operations.list({ channel: 'reports' });

  expect(deliveries.map(({ subject }) => subject)).toEqual(countdown(60).map((n) => `report ${n}`));
  expect(describedCounts).toEqual([50, 10]);
});

it('each row names its handler, and has no payload unless the call asks for it', async () => {
  await add(ofCrm, 1, 10);
  await add({}, 1, 10);

  const { deliveries } = await app().operations.list();

  expect(deliveries.map(({ handler }) => handler)).toEqual([null, 'crm']);
  expect(deliveries.filter((row) => 'payload' in row)).toEqual([]);
});

it('returns the payloads of 10 or 700 jobs in the same number of round trips', async () => {
  await add(ofCrm, 700, 10);
  const listOf = (limit: number) => proxy().of(() => app().operations.list({ handler: 'crm', limit, payloads: true }));
  await listOf(1);

  const [few, many] = [await listOf(10), await listOf(700)];

  expect(numbersOf(many.result.deliveries)).toEqual(countdown(700));
  expect(many.result.deliveries[0]!.payload).toEqual(
    (await app().operations.show(few.result.deliveries[0]!.id)).payload,
  );
  expect(many.count).toBe(few.count);
});

it('ends a page after 16 MiB of payloads, and continues on the next one', async () => {
  await addBallast(database, { ...ofCrm, payload: `jsonb_build_object('n', n, 'text', repeat('x', 250000))` }, 0, 75);

  const first = await app().operations.list({ payloads: true });
  const second = await app().operations.list({ payloads: true, after: first.next! });

  expect(first).toMatchObject({ deliveries: { length: 68 }, searchedTo: null });
  expect(numbersOf([...first.deliveries, ...second.deliveries])).toEqual(countdown(75));
  expect(second.next).toBeUndefined();
});

it('the admin API returns payloads only to users who may see them', async () => {
  await add(ofCrm, 1, 3);

  const [allowed, refused, without] = await Promise.all([
    get('api/deliveries?payloads=true'),
    get('api/deliveries?payloads=true', 'guest'),
    get('api/deliveries?payloads=false', 'guest'),
  ]);

  expect(await allowed.json()).toMatchObject({ deliveries: [{ handler: 'crm', payload: { n: 0, text: 'cfc' } }] });
  expect([refused.status, without.status]).toEqual([403, 200]);
  expect(await without.text()).not.toContain('payload');
  await expect(app().operations.list({ payloads: 'all' as never })).rejects.toThrow('payloads');
});
