// What limits a claim also limits a delivery that is recorded with its lease.
import { deliveryEvent } from 'nest-deliveries';
import { DeliveriesTestingModule } from 'nest-deliveries/testing';
import { isUncheckedCopy } from '../../../libs/queue/src/database/connections/copies.sql';
import { RecordedLeases } from '../../../libs/queue/src/recording/lease/recorded-leases';
import { startTcpProxy } from '../../support/tcp-proxy';
import { gate, until } from '../../support/until';
import { handlerOf, increment, orders } from '../../support/handlers/handlers';
import { order, ranOnce, untouched, useLeases } from './fixture';

const { fixture, ran, handler, connect, start, rows } = useLeases();

/** As the command line of any release stores it. */
const pause = (channel: string, lane = ''): string =>
  `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since) VALUES ('${channel}', '${lane}', 'operator', now())`;

it.each([
  ['the handler is paused', pause('handlers', 'crm'), false],
  ['all handlers are paused', pause('handlers'), false],
  ['everything is paused', pause('*'), false],
  ['another handler is paused', pause('handlers', 'other'), true],
  [
    'the handler is held',
    `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
     VALUES ('handlers', 'crm', now(), now() + '1h', now() + '1h')`,
    false,
  ],
  ['the database is a copy', 'UPDATE deliveries.database_identity SET database_oid = 1', false],
  ['the handler has just been subscribed', 'UPDATE deliveries.delivery_handlers SET subscribed = true', false],
  ['its snapshot could miss a pause', 'COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ', false],
])('decides on a lease when %s', async (_, text, isLeased) => {
  const app = await start();
  const tx = await app.begin();
  await tx.query(text);
  expect(await app.record(tx, order(1))).toBe(isLeased);
});

it('recognizes a copy by the same condition as a claim', async () => {
  const [stored] = await fixture.database.query<{ prosrc: string }>(
    `SELECT prosrc FROM pg_proc WHERE proname = 'closed_handlers'`,
  );
  expect(stored!.prosrc.replaceAll(/\s/g, '')).toContain(isUncheckedCopy('"deliveries"').replaceAll(/\s/g, ''));
});

it.each([{ orderingKey: () => 'all' }, { tenant: () => 'acme' }, { perSecond: 100 }, { delay: 60_000 }])(
  'leases nothing of an event that has a handler with %p',
  async (options) => {
    const app = await start([handler(), handler({ name: 'other', ...options })]);
    expect(await app.record(await app.begin(), order(1))).toBe(false);
  },
);

it('leases nothing in the first seconds, or under the testing kit', async () => {
  const young = await fixture.start([handler()], { leases: 'later' });
  const tested = await fixture.start([handler()], { imports: [DeliveriesTestingModule.withWorkers()] });
  const areOpen = (after: number): boolean[] =>
    [young, tested].map(({ module }) => {
      const leases = module.get(RecordedLeases);
      leases['openedAt'] = performance.now() - after;
      return leases.isOpen;
    });
  expect([areOpen(1_000), areOpen(5_001)]).toEqual([
    [false, false],
    [true, false],
  ]);
});

it.each(['before', 'while'])(
  'does not run what was recorded %s a pause was written, and commits after it',
  async (when) => {
    const app = await start();
    const [tx, operator] = [await app.begin(), await connect()];
    const isLeased = when === 'before' && (await app.record(tx, order(1)));
    expect(isLeased).toBe(when === 'before');
    await operator.query(`BEGIN; ${pause('handlers', 'crm')}`);
    if (when === 'while') await app.record(tx, order(1));
    await operator.query('COMMIT');
    await tx.query('COMMIT');
    await app.decided();
    expect([ran, await rows()]).toEqual([[], [untouched]]);
    await app.operations.resume({ channel: 'handlers', lane: 'crm' }, { actor: 'test' });
    await fixture.ended();
    expect(await rows()).toEqual([ranOnce]);
  },
);

it('does not start what was cancelled before its lease was confirmed', async () => {
  const app = await start();
  const [tx, blocker] = [await app.begin(), await connect()];
  const { deliveries } = await app.recorder.record(tx, order(1));
  // The lock follows the commit, and delays the confirmation.
  const locked = blocker.query('BEGIN; LOCK deliveries.deliveries');
  await until(
    'it waits',
    async () =>
      (await tx.query('SELECT FROM pg_locks WHERE NOT granted AND pid = $1', [Reflect.get(blocker, 'processID')]))
        .rowCount,
  );
  await tx.query('SAVEPOINT doubt; ROLLBACK TO doubt; COMMIT');
  await locked;
  await blocker.query(
    `UPDATE deliveries.deliveries SET status = 'cancelled', settled_at = now(), claim_token = NULL WHERE id = $1`,
    [deliveries[0]!.id],
  );
  await blocker.query('COMMIT');
  await app.decided();
  expect(ran).toEqual([]);
});

it('rolls back a transactional handler that is cancelled while it runs', async () => {
  const cancelled = gate();
  const app = await start([
    handler({ transactional: true }, (_, { tx }) => cancelled.passed.then(() => tx.query(increment))),
  ]);
  expect(await app.dataSource.transaction((tx) => app.record(tx, order(1)))).toBe(true);
  await until('it runs', () => ran.length === 1);
  await app.operations.cancel((await fixture.deliveries())[0]!.id, { actor: 'test' });
  cancelled.open();
  await app.close();
  expect([await fixture.counter(), await rows()]).toEqual([0, [{ ...ranOnce, status: 'cancelled' }]]);
});

/** Leases one event in each of several transactions, and then commits them together. */
async function burst(app: Awaited<ReturnType<typeof start>>, count: number): Promise<void> {
  const all = await Promise.all(Array.from({ length: count }, app.begin));
  expect(await Promise.all(all.map((tx, n) => app.record(tx, order(n))))).not.toContain(false);
  await Promise.all(all.map((tx) => tx.query('COMMIT')));
}

it.each([
  ['of a handler', { concurrency: 2 }, {}],
  ['of the process', {}, { handlers: { concurrency: 2 } }],
])('keeps to the concurrency %s, and returns the other leases', async (_, ofHandler, options) => {
  const done = gate();
  const app = await start([handler(ofHandler, () => done.passed)], options);
  await burst(app, 4);
  await until('two run', () => (app.workers.wake(), ran.length > 1));
  await until(
    'the others are returned',
    async () => (await rows()).filter(({ isLeased }) => isLeased).length === ran.length,
  );
  expect(ran).toHaveLength(2);
  done.open();
  await fixture.ended();
  expect(await rows()).toEqual(Array(4).fill(ranOnce));
});

it.each([
  ['of a handler', { concurrency: 1 }, {}],
  ['of the process', {}, { handlers: { concurrency: 1 } }],
])('runs the earlier event first if the concurrency %s is 1', async (_, ofHandler, options) => {
  const app = await start([handler(ofHandler)], options);
  await app.dataSource.transaction(async (tx) => {
    for (const n of [1, 2, 3]) await app.recorder.record(tx, order(n));
    await tx.query('SELECT pg_sleep(0.1)');
  });
  await fixture.ended();
  expect(ran).toEqual(['1', '2', '3']);
});

it('starts no more than the share of a handler beside another one that runs', async () => {
  const [done, viewed] = [gate(), deliveryEvent('viewed')];
  const views = handlerOf(viewed, { name: 'views' }, () => done.passed);
  const app = await start([handler({}, () => done.passed), views], { handlers: { concurrency: 5 } });
  await app.recorder.emit(viewed());
  await until('the other one runs', () => app.workers.inFlight === 1);
  app.starts.count = 0;
  await burst(app, 4);
  await until(
    'each runs or is returned',
    async () => (await rows()).filter(({ isLeased }) => isLeased).length === ran.length + 1,
  );
  expect(app.starts.count).toBeLessThanOrEqual(2);
  done.open();
});

it('does not take the slot that a claim on its way was promised, and does not wait for one that hangs', async () => {
  const done = gate();
  const app = await start([handler({ concurrency: 2 }, () => done.passed)]);
  const other = await fixture.start([handler()], { workers: 0, listen: false });
  const [tx, blocker] = [await app.begin(), await connect()];
  await app.recorder.emit(order('first'));
  await until('one slot is left', () => ran.length === 1);
  await app.decided();
  await other.recorder.emit(order('claimed'));
  expect(await app.record(tx, order('leased'))).toBe(true);
  await blocker.query('BEGIN; LOCK deliveries.delivery_attempts');
  app.workers['workers'].idlest('handlers')!.wake(['lane']);
  const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
  await until('the claim waits', async () => (await fixture.database.query(waiting)).length);
  await tx.query('COMMIT');
  await until('the lease is returned', async () => (await rows()).filter(({ isLeased }) => isLeased).length === 1);
  await blocker.query('COMMIT');
  await until('the claim has started', () => ran.includes('claimed'));
  expect(ran).toEqual(['first', 'claimed']);
  done.open();
  await fixture.ended();
});

it('spreads a burst to another process', async () => {
  const done = gate();
  const options = { handlers: { concurrency: 2 }, listen: true };
  const apps = [
    await start([handler({}, () => done.passed)], options),
    await start([handler({}, () => done.passed)], options),
  ];
  for (const app of apps) await until('it listens', () => app.workers['wakeUps'].state === 'listening');
  await burst(apps[0]!, 6);
  await until('both are busy', () => apps.every(({ workers }) => workers.inFlight > 0));
  done.open();
  await fixture.ended();
  expect(await rows()).toEqual(Array(6).fill(ranOnce));
});

it('lets no new event overtake a backlog', async () => {
  const long = gate();
  let next = gate();
  const crm = handler({ concurrency: 2 }, ({ orderId }) => (orderId === 'long' ? long : next).passed);
  const app = await start([crm]);
  const tx = await app.begin();
  await app.recorder.emit(order('long'));
  await until('one slot is left', () => ran.pop());
  await app.recorder.emit(orders(5));
  for (let n = 0; n < 4; n += 1) {
    await until('the next one runs', () => ran.length > n);
    next.open();
    next = gate();
    // Its slot is free now, and the claim for it has not answered yet.
    await new Promise(setImmediate);
    await app.record(tx, order('new'));
    await tx.query('COMMIT AND CHAIN; SELECT pg_current_xact_id()');
  }
  next.open();
  await until('all have run in that slot', () => ran.length === 9);
  long.open();
  await fixture.ended();
  expect(ran).toEqual(['0', '1', '2', '3', '4', 'new', 'new', 'new', 'new']);
});

it('leaves the shares to the scans while another handler has a backlog', async () => {
  const [done, viewed] = [gate(), deliveryEvent('viewed')];
  const app = await start([handler({ concurrency: 1 }, () => done.passed), handlerOf(viewed, { name: 'views' })]);
  const isLeased = () => app.dataSource.transaction((tx) => app.record(tx, viewed()));
  expect(await isLeased()).toBe(true);
  await fixture.ended();
  await app.recorder.emit(orders(50));
  await until('the backlog runs', () => ran.length === 1);
  expect(await isLeased()).toBe(false);
  done.open();
});

it('leases nothing while only the workers have lost PostgreSQL', async () => {
  const { hostname: host, port } = new URL(fixture.database.url);
  const proxy = await startTcpProxy({ host, port: Number(port) });
  const app = await start([handler()], { connection: { port: proxy.port } });
  const tx = await app.begin();
  await proxy.close();
  await app.workers['workers'].idlest('handlers')!.poll();
  expect(await app.record(tx, order(1))).toBe(false);
});

it('leases nothing while the workers have no connection on which an exit could return the lease', async () => {
  const app = await start([handler()], { connection: { idleTimeoutMillis: 100 }, cleanUpInterval: false });
  const tx = await connect();
  await tx.query('BEGIN');
  const open = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'nest-deliveries'`;
  await until('the idle connections are closed', async () => (await fixture.database.query(open)).length === 0);
  expect(await app.record(tx, order(1))).toBe(false);
  await tx.query('COMMIT');
  await fixture.ended();
  expect(await rows()).toEqual([ranOnce]);
});

it('leases no more events in one transaction than the handler can start', async () => {
  const app = await start([handler({ concurrency: 2 })]);
  const tx = await app.begin();
  const leased = [];
  for (const n of [1, 2, 3]) leased.push(await app.record(tx, order(n)));
  expect(leased).toEqual([true, true, false]);
});
