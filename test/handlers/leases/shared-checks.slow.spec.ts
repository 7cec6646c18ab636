// Events share a recent check of pauses, without weakening what it guarantees.
import { deliveryEvent, type DeliveryEvent, retry } from 'nest-deliveries';
import { LeaseStarter } from '../../../libs/queue/src/recording/lease/lease-starter';
import { RecordedLeases } from '../../../libs/queue/src/recording/lease/recorded-leases';
import { lastRelease } from '../../support/releases/checkout';
import { useRelease } from '../../support/releases/release-process';
import { isLongRun, longOnly } from '../../support/long-run';
import { gate, until } from '../../support/until';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { order, ranOnce, untouched, useLeases } from './fixture';

/** What the test has added to the application's clock, which otherwise nearly stands still. */
let skippedMs = 0;
let clock: jest.SpyInstance | undefined;

afterEach(() => clock?.mockRestore());
const { fixture, ran, handler, connect, start, rows } = useLeases();

const refunded = deliveryEvent('refunded');
const shipped = deliveryEvent('shipped');
const pauseSql = `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since) VALUES ('handlers', 'crm', 'operator', now())`;

/** Starts an application, and then stops its clock. `tx` has an open transaction. */
async function startStopped(providers = [handler()]) {
  const app = await start(providers);
  const tx = await app.begin();
  await tx.query(`SET track_functions = 'pl'; COMMIT; BEGIN; SELECT pg_current_xact_id()`);
  const now = performance.now.bind(performance);
  const stoppedAt = now();
  skippedMs = 0;
  clock = jest
    .spyOn(performance, 'now')
    .mockImplementation(() => stoppedAt + skippedMs + (now() - stoppedAt) / 100_000);

  const countChecks = async (): Promise<number> => {
    const calls = `SELECT pg_stat_get_xact_function_calls('deliveries.closed_handlers'::regproc)::integer AS calls`;
    return (await tx.query<{ calls: number | null }>(calls)).rows[0]!.calls ?? 0;
  };
  async function record(event: DeliveryEvent): Promise<{ isLeased: boolean; hasChecked: boolean }> {
    const before = await countChecks();
    const isLeased = await app.record(tx, event);
    return { isLeased, hasChecked: (await countChecks()) > before };
  }
  async function end(command = 'COMMIT'): Promise<void> {
    await tx.query(command);
    await tx.query('BEGIN; SELECT pg_current_xact_id()');
    await app.decided();
  }
  /** @returns whether PostgreSQL has checked the pauses for this event */
  async function commit(event: DeliveryEvent): Promise<boolean> {
    const { hasChecked } = await record(event);
    await end();
    return hasChecked;
  }
  fixture.onCleanup(() => tx.query('ROLLBACK'));
  return { app, tx, record, end, commit };
}

it('asks PostgreSQL again 50 ms after its last check, however many events have shared it', async () => {
  const { app, commit } = await startStopped();
  const haveChecked: boolean[] = [];
  for (skippedMs of [0, 25, 49, 50, 99]) haveChecked.push(await commit(order(skippedMs)));
  expect(haveChecked).toEqual([true, false, false, true, false]);
  expect(app.starts.count).toBe(5);
});

it.each([
  ['ledger', refunded({}), order(1)],
  ['crm', order(1), refunded({})],
])('shares the checks of two handlers, and takes the age of the oldest: that of %s', async (name, older, newer) => {
  const { app, record, commit, end } = await startStopped([
    handlerOf([orderPaid, shipped] as never, { name: 'crm' }),
    handlerOf([refunded, shipped] as never, { name: 'ledger' }),
  ]);
  expect(await commit(older)).toBe(true);
  skippedMs = 40;
  expect(await commit(newer)).toBe(true);
  expect(await record(shipped({}))).toEqual({ isLeased: true, hasChecked: false });
  await fixture.database.query(pauseSql.replace('crm', name));
  skippedMs = 100;
  const startsBefore = app.starts.count;
  await end();
  expect(app.starts.count).toBe(startsBefore);
});

describe('an event that has shared a check does not start after a pause', () => {
  const startInRelease = isLongRun ? useRelease(lastRelease) : undefined;

  it.each(['is being written', ...longOnly(`of a process of ${lastRelease} follows`)])('that %s', async (when) => {
    const operator = await connect();
    const released = when.includes(lastRelease)
      ? await startInRelease!('operator.hosted.ts', [fixture.database.url])
      : undefined;
    const { record, commit, end } = await startStopped();
    await commit(order(1));
    await fixture.reach(1);
    skippedMs = 49;
    if (!released) await operator.query(`BEGIN; ${pauseSql}`);
    expect(await record(order(2))).toEqual({ isLeased: true, hasChecked: false });
    await (released ? released.ask('crm') : operator.query('COMMIT'));
    await released?.stop();
    // The earliest time at which a pause can commit that the first event's check has missed.
    skippedMs = 100;
    await end();
    expect([ran, await rows()]).toEqual([['1'], [ranOnce, untouched]]);
  });
});

it.each([
  ['the handler has just been subscribed', 'UPDATE deliveries.delivery_handlers SET subscribed = true'],
  ['its snapshot could miss a subscription', 'COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ'],
])('leases nothing on a shared check if %s', async (_, text) => {
  const { tx, record, commit } = await startStopped();
  await commit(order(1));
  await tx.query(text);
  expect(await record(order(2))).toMatchObject({ isLeased: false });
});

it('does not share a check that has seen changes which were rolled back', async () => {
  const { tx, record, end } = await startStopped();
  await fixture.database.query(pauseSql);
  await tx.query('DELETE FROM deliveries.delivery_pauses');
  expect(await record(order(1))).toEqual({ isLeased: true, hasChecked: true });
  await end('ROLLBACK');
  expect(await record(order(2))).toEqual({ isLeased: false, hasChecked: true });
});

it('does not share a check from before a hold by its own process', async () => {
  const { record, commit } = await startStopped([handler({}, () => retry('busy', { retryAfter: '3600' }))]);
  await commit(order(1));
  await until('it is held', async () => (await fixture.database.query('SELECT FROM deliveries.delivery_lanes')).length);
  expect(await record(order(2))).toEqual({ isLeased: false, hasChecked: true });
});

it('does not start a handler that has asked for a delay since its check, although that is still valid', async () => {
  const answer = gate();
  const busy = handler({}, () => answer.passed.then(() => retry('busy', { retryAfter: '3600' })));
  const { app, record, commit, end } = await startStopped([busy]);
  await commit(order(1));
  await until('it runs', () => ran.length === 1);
  expect(await record(order(2))).toMatchObject({ isLeased: true });
  answer.open();
  await until('it is held', async () => (await fixture.database.query('SELECT FROM deliveries.delivery_lanes')).length);
  // The delivery waits for a start until the clock moves on.
  const startAll = jest.spyOn(LeaseStarter.prototype as never, 'startAll');
  fixture.onCleanup(() => startAll.mockRestore());
  const ended = end();
  await until('its start was tried', () => startAll.mock.calls.length > 0);
  skippedMs = 100;
  await ended;
  expect(app.starts.count).toBe(1);
});

it.each([
  ['its only handler', order(2)],
  ['one of its handlers', shipped({})],
])('does not share a check that another server has answered for %s', async (_, event) => {
  const { app, commit } = await startStopped([
    handlerOf([orderPaid, shipped] as never, { name: 'crm' }),
    handlerOf(shipped, { name: 'ledger' }),
  ]);
  await commit(shipped({}));
  Object.assign(app.module.get(RecordedLeases)['checks']['checksByHandler'].get('crm')!, { database: '1' });
  expect(await commit(event)).toBe(true);
});
