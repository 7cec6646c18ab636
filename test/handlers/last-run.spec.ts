import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { skipped } from 'nest-deliveries';
import { runningSince } from '../../libs/queue/src/core/delivery/claim-token';
import { lastRun } from '../../libs/queue/src/core/delivery/last-run';
import { record } from '../support/fixture';
import { until } from '../support/until';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();

const runs = () =>
  fixture.database.query<Record<string, any>>(`
    SELECT d.lane, d.created_at, d.settled_at, d.lease_expires_at, ${lastRun.startedAt} AS started, ${lastRun.took} AS took, ${lastRun.waited} AS waited,
           ${lastRun.process} AS process, ${runningSince} AS since
      FROM deliveries.deliveries d ORDER BY d.lane`);

const fail = (): never => {
  throw new Error('broken');
};

it('stores when a handler started, how long it waited and took, and its process, however it ends', async () => {
  const work = () => sleep(51);
  const skip = () => work().then(() => skipped('no_account'));
  const handlers = [
    handlerOf(orderPaid, { name: 'plain' }, () => sleep(200)),
    handlerOf(orderPaid, { name: 'ordered', orderingKey: ({ orderId }) => orderId }, work),
    handlerOf(orderPaid, { name: 'skips' }, skip),
    handlerOf(orderPaid, { name: 'fails', maxAttempts: 1 }, () => work().then(fail)),
    handlerOf(orderPaid, { name: 'transactional', transactional: true }, work),
    handlerOf(orderPaid, { name: 'transactional-skips', transactional: true }, skip),
  ];
  await record(await fixture.start(handlers, { workers: 0 }), ...orders(1));
  await fixture.database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '1 minute'`);
  await fixture.start(handlers);
  await fixture.ended();

  const all = await runs();
  expect(all).toHaveLength(handlers.length);
  for (const run of all) {
    expect(run).toMatchObject({ process: `${hostname()}:${process.pid}`, since: null });
    expect(run.took).toBeGreaterThan(45);
    expect(+run.started).toBeGreaterThan(+run.created_at);
    expect(+run.started + run.took).toBeLessThan(+run.settled_at + 2);
    expect(run.waited).toBeCloseTo(run.started - run.created_at + 60_000, -1);
  }
});

it('shows no earlier run in place of an attempt that has stored none', async () => {
  await record(await fixture.start([handlerOf(orderPaid, { name: 'crm' }, fail)]), ...orders(1));
  const retried = await until('the run is stored', async () => (await runs()).find(({ started }) => started));
  expect(retried).toMatchObject({ took: expect.any(Number), waited: null });
  // As in the stored rows of 1.1.0.
  await fixture.database.query(
    `UPDATE deliveries.deliveries SET attempts = attempts + 1, status = 'succeeded', settled_at = now(), claim_token = NULL`,
  );
  expect(await runs()).toMatchObject([{ started: null, took: null, waited: null, process: null }]);
});

it('stores no run for a delivery that expires before its handler is called', async () => {
  const handlers = [handlerOf(orderPaid, { name: 'crm' })];
  await record(await fixture.start(handlers, { workers: 0 }), ...orders(1));
  await fixture.database.query(`UPDATE deliveries.deliveries SET waiting_since = now() - interval '1 year'`);
  await fixture.start(handlers);
  expect(await fixture.ended()).toMatchObject([{ status: 'failed' }]);
  expect(await runs()).toMatchObject([{ started: null, took: null, process: null }]);
});

it('tells since when an attempt runs, also after its lease was renewed', async () => {
  let end: (() => void) | undefined;
  const app = await fixture.start([
    handlerOf(orderPaid, { name: 'export' }, () => new Promise<void>((resolve) => (end = resolve))),
  ]);
  const before = Date.now();
  await record(app, ...orders(1));
  await until('it runs', () => end !== undefined);
  const after = Date.now();
  await fixture.database.query(
    `UPDATE deliveries.deliveries SET lease_expires_at = now() + interval '1 hour', due_at = due_at - interval '1 hour'`,
  );
  const [running] = await runs();
  // A random token has no time.
  await fixture.database.query('UPDATE deliveries.deliveries SET claim_token = gen_random_uuid()');
  const [older] = await runs();
  end!();
  expect(+running!.since).toBeGreaterThanOrEqual(before);
  expect(+running!.since).toBeLessThanOrEqual(after);
  expect(older!.since).toBeNull();
});
