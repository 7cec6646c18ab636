import { Client } from 'pg';
import { type DeliveryConditions, failed, type Operation, retry, succeeded } from 'nest-deliveries';
import { DashboardActions } from '../../../libs/admin/src/dashboard/dashboard-actions';
import { operationProgressSentence } from '../../../libs/admin/src/dashboard/pages/operation-view';
import type { View } from '../../../libs/admin/src/dashboard/view/view';
import { operationText } from '../../../libs/commands/src/operation-text';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { insertDeliveries } from '../../support/database/insert-deliveries';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { flushReports } from '../../support/reports';
import { until } from '../../support/until';
import { acme, answers, arrived, count, hooli, Partners, record, startAgain } from '../support/partners';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
let app: DeliveriesApp;
const actor = 'ada';

beforeAll(async () => {
  app = await fixture.start([Partners]);
});

beforeEach(() => startAgain(app, database));

const ended = (id: string): Promise<Operation> =>
  until('the operation has ended', async () => {
    // A test may have cut the connection.
    const operation = await app.operations.operation(id).catch(() => undefined);
    return operation?.endedAt ? operation : false;
  });

/** Messages that failed because their receiver refused them. */
async function refused(lane: string, amount: number): Promise<void> {
  answers.set(lane, () => failed(422));
  await record(app, lane, amount);
  await until(
    'all are refused',
    async () => (await count(database, `lane = '${lane}' AND status = 'failed'`)) === amount,
  );
  answers.delete(lane);
}

it('retries exactly what failed, sends one message first, and writes one entry to the audit trail', async () => {
  await refused(hooli, 620);
  await refused(acme, 3);
  const conditions: DeliveryConditions = { channel: 'partners', lane: hooli, status: 'failed' };
  const { count: expected, asOf } = await app.operations.preview('retry', conditions);
  expect(expected).toBe(620);
  let first: Promise<number> | undefined;
  answers.set(hooli, async () => {
    first ??= count(database, `lane = '${hooli}' AND status = 'pending'`);
    await first;
    return succeeded();
  });
  const begun = await app.operations.begin('retry', conditions, { actor, asOf });
  expect(begun).toMatchObject({ kind: 'retry', status: 'trying', expected: 620, done: 0, actor, endedAt: null });
  expect(await ended(begun.id)).toMatchObject({ status: 'done', expected: 620, done: 620, skipped: 0, gaveUp: [] });
  await until('all have arrived', () => arrived.get(hooli) === 620);
  expect(await first).toBe(1);
  expect(await count(database, `lane = '${acme}' AND status = 'failed'`)).toBe(3);
  const { events } = await app.operations.audit();
  expect(events).toMatchObject([
    { id: begun.id, type: 'delivery_retried', actor, payload: { operation: 'retry', deliveries: 620 } },
  ]);
});

it('gives a receiver up that fails three times in a row, and leaves the rest as it is', async () => {
  await refused(hooli, 40);
  await refused(acme, 40);
  answers.set(hooli, () => retry(503));
  const { id } = await app.operations.begin('retry', { channel: 'partners', status: 'failed' }, { actor });
  const operation = await ended(id);
  expect(operation).toMatchObject({
    status: 'done',
    expected: 80,
    done: 43,
    gaveUp: [{ name: 'Hooli', lane: hooli, error: '503', tried: 3, left: 37 }],
  });
  expect(await count(database, `lane = '${hooli}' AND status = 'failed'`)).toBe(37);
  const [onDashboard] = operationProgressSentence({} as View, operation);
  expect(onDashboard).toMatch(
    /^43 deliveries retried; 37 are as they were\..* Hooli still answers 503\. Fix the cause, then repeat/,
  );
  expect(operationText(operation).slice(1)).toEqual([
    'Stopped for Hooli after 3 (503): 37 are as they were.',
    expect.stringMatching(/^Fix the cause, then repeat/),
  ]);
  await until('the others have arrived', () => arrived.get(acme) === 40);
});

it('sends what waits for a receiver that is back, without resetting its attempts or its age', async () => {
  answers.set(hooli, () => retry(503, { retryAfter: '3600' }));
  await record(app, hooli, 30);
  await until('the lane is on hold', async () => (await app.operations.pauses()).length === 1);
  await until('the answers are stored', async () => (await count(database, 'claim_token IS NOT NULL')) === 0);
  await database.query(
    `UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour', waiting_since = waiting_since - interval '2 hours'`,
  );
  answers.delete(hooli);
  const { id } = await app.operations.begin('send', { lane: hooli, channel: 'partners' }, { actor });
  expect(await ended(id)).toMatchObject({ status: 'done', expected: 30, done: 30 });
  await until('all have arrived', () => arrived.get(hooli) === 30);
  expect(await count(database, `waiting_since < now() - interval '1 hour' AND retried_at IS NULL`)).toBe(30);
});

it('spreads the rest evenly, and stops exactly', async () => {
  await refused(hooli, 200);
  const { id } = await app.operations.begin('retry', { lane: hooli, status: 'failed' }, { actor, over: '40s' });
  await until('some are sent', async () => (await app.operations.operation(id)).done >= 8);
  const stopped = await app.operations.stop(id, { actor: 'grace' });
  expect(stopped).toMatchObject({ status: 'stopped', stoppedBy: 'grace' });
  expect(stopped.done).toBeLessThan(60);
  expect(await count(database, `status = 'failed'`)).toBe(200 - stopped.done);
});

it('undoes a cancel completely for ten seconds, and brings unordered deliveries back later', async () => {
  await app.operations.pause({ channel: 'partners' }, { actor });
  await record(app, hooli, 1_200);
  await record(app, '', 5, { orderingKey: 'customer 1' });
  const conditions = { channel: 'partners', status: 'pending' } as const;
  expect(await app.operations.preview('cancel', conditions)).toMatchObject({ count: 1_205, capped: false, ordered: 5 });
  const mistake = await app.operations.begin('cancel', conditions, { actor });
  expect(mistake).toMatchObject({ status: 'starting', expected: 1_205, done: 0 });
  expect(mistake.endsAt.getTime() - mistake.startedAt.getTime()).toBeGreaterThan(9_000);
  expect(await app.operations.stop(mistake.id, { actor })).toMatchObject({ status: 'stopped', done: 0 });
  expect(await count(database, `status = 'pending'`)).toBe(1_205);

  const { id } = await app.operations.begin('cancel', conditions, { actor });
  await database.query('UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now()');
  app.module.get(OperationRunner).wake();
  expect(await ended(id)).toMatchObject({ status: 'done', done: 1_205, canRestore: true });
  expect(await count(database, `status = 'cancelled'`)).toBe(1_205);
  const back = await app.operations.restore(id, { actor });
  expect(await ended(back.id)).toMatchObject({ kind: 'restore', expected: 1_200, done: 1_200 });
  expect(await count(database, `status = 'pending'`)).toBe(1_200);
  const [delivery] = (await app.operations.list({ ...conditions, limit: 1 })).deliveries;
  const operations = await app.operations.operationList({ deliveryId: delivery!.id });
  expect(operations.map(({ kind }) => kind)).toEqual(['restore', 'cancel']);
  const history = (await app.operations.show(delivery!.id)).operations;
  expect(history.map(({ type }) => type)).toEqual(['delivery_cancelled', 'delivery_retried']);
});

it('undoes a cancel that was begun twice at once', async () => {
  await app.operations.pause({ channel: 'partners' }, { actor });
  await record(app, hooli, 20);
  await record(app, '', 3, { orderingKey: 'customer 1' });
  const conditions = { channel: 'partners', status: 'pending' } as const;
  const first = await app.operations.begin('cancel', conditions, { actor });
  expect(first).toMatchObject({ expected: 23, ordered: 3 });
  await record(app, hooli, 2);
  const second = await app.operations.begin('cancel', conditions, { actor });
  const other = await app.operations.begin('cancel', { ids: await record(app, acme, 1) }, { actor });
  await app.operations.stop(second.id, { actor: 'grace' });
  expect(await app.operations.operation(first.id)).toMatchObject({ status: 'stopped', stoppedBy: 'grace', done: 0 });
  expect(await app.operations.operation(other.id)).toMatchObject({ status: 'starting' });
});

it('goes on with other operations while one fails again and again', async () => {
  await refused(hooli, 3);
  await refused(acme, 3);
  // A trigger of the application, for example.
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'not this one'; END $$;
    CREATE TRIGGER refuse BEFORE UPDATE ON deliveries.deliveries FOR EACH ROW WHEN (OLD.lane = '${hooli}') EXECUTE FUNCTION refuse()`);
  const stuck = await app.operations.begin('retry', { lane: hooli, status: 'failed' }, { actor });
  const { id } = await app.operations.begin('retry', { lane: acme, status: 'failed' }, { actor });
  expect(await ended(id)).toMatchObject({ status: 'done', done: 3 });
  expect(await app.operations.operation(stuck.id)).toMatchObject({ endedAt: null, done: 0 });
  await database.query('DROP TRIGGER refuse ON deliveries.deliveries');
});

it('retries exactly three ticked deliveries, also cancelled ones', async () => {
  await refused(acme, 10);
  const { deliveries } = await app.operations.list({ status: 'failed' });
  const ids = [0, 4, 7].map((nth) => deliveries[nth]!.id);
  await app.operations.cancel(ids[0]!, { actor });
  const { id } = await app.operations.begin('retry', { ids }, { actor });
  expect(await ended(id)).toMatchObject({ expected: 3, done: 3 });
  await until(
    'they have arrived',
    async () => (await count(database, `status = 'succeeded' AND id = ANY ('{${ids.join()}}')`)) === 3,
  );
  expect(await count(database, `status = 'failed'`)).toBe(7);
});

it('tries deliveries again that another session has locked, and leaves out those that changed in the meantime', async () => {
  await refused(hooli, 12);
  const { deliveries } = await app.operations.list({ status: 'failed' });
  const [locked, cancelled] = deliveries.map(({ id }) => id);
  const holder = new Client({ connectionString: database.url });
  await holder.connect();
  await holder.query('BEGIN');
  await holder.query('SELECT FROM deliveries.deliveries WHERE id = $1 FOR UPDATE', [locked]);
  const { id } = await app.operations.begin('retry', { lane: hooli, status: 'failed' }, { actor, startIn: '1h' });
  await app.operations.cancel(cancelled!, { actor });
  await database.query('UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now()');
  app.module.get(OperationRunner).wake();
  await until('only the locked one is left', async () => (await app.operations.operation(id)).done === 10);
  // Each turn stores the locked ones again, so the next turn is not planned at once.
  const turn = (after: string): Promise<{ at: string } | undefined> =>
    database
      .query<{ at: string }>('SELECT next_at::text AS at FROM deliveries.delivery_operations WHERE next_at > $1', [
        after,
      ])
      .then(([row]) => row);
  const { at: first } = await until('a turn finds only the locked one', () => turn('now'));
  const { at: second } = await until('another one does', () => turn(first));
  expect(Date.parse(second) - Date.parse(first)).toBeGreaterThan(900);
  await holder.query('COMMIT');
  await holder.end();
  expect(await ended(id)).toMatchObject({ status: 'done', expected: 12, done: 11, skipped: 1 });
  await until('all have arrived', () => arrived.get(hooli) === 11);
});

it('revives cancelled deliveries even if a process without their channel does the work', async () => {
  await app.operations.pause({ channel: 'partners' }, { actor });
  const ids = await record(app, hooli, 3);
  const cancelled = await ended((await app.operations.begin('cancel', { ids }, { actor, startIn: 0 })).id);
  const { id } = await app.operations.begin('retry', { ids }, { actor, startIn: '1h' });
  const other = await startDeliveriesApp(database.url, []);
  // As before the first start of a worker that stores the settings of its channels.
  await database.query('DELETE FROM deliveries.delivery_channels');
  const refusal = await other.operations.restore(cancelled.id, { actor }).catch((error: Error) => error.message);
  expect(refusal).toMatch(/in an application that has its channels/);
  await database.query('UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now() WHERE id = $1', [
    id,
  ]);
  other.module.get(OperationRunner).wake();
  const operation = await ended(id);
  await other.close();
  expect(operation).toMatchObject({ status: 'done', expected: 3, done: 3, skipped: 0 });
});

it('takes a second between two turns, also if a turn changes nothing', async () => {
  await refused(hooli, 3);
  const { id } = await app.operations.begin('retry', { lane: hooli, status: 'failed' }, { actor, over: '24h' });
  await until('the first has arrived', async () => (await app.operations.operation(id)).status === 'running');
  const nextTurn = async (after: number): Promise<number> => {
    const [row] = await database.query<{ at: Date }>('SELECT next_at AS at FROM deliveries.delivery_operations');
    return row!.at.getTime() > after ? row!.at.getTime() : 0;
  };
  const first = await until('a turn is planned', () => nextTurn(0));
  const second = await until('the turn after it is planned', () => nextTurn(first));
  expect(second - first).toBeGreaterThanOrEqual(999);
  await app.operations.stop(id, { actor });
});

it('tries receivers that failed lately, not those that have been dead for weeks', async () => {
  await app.operations.pause({ channel: 'partners' }, { actor });
  await record(app, hooli, 1);
  await record(app, acme, 1, { orderingKey: 'customer 1' });
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour'`);
  await database.query(
    `INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, failing_since, failures, last_failure_at, last_error)
     SELECT 'partners', lane, lane, now() - age, 5, now(), '503'
       FROM (SELECT 'dead ' || n AS lane, interval '30 days' AS age FROM generate_series(1, 25) n
              UNION ALL SELECT unnest($1::text[]), interval '5 min') known`,
    [[hooli, acme]],
  );
  await app.operations.resume({ channel: 'partners' }, { actor });
  const form = new URLSearchParams({ channel: 'partners' });
  const answer = await new DashboardActions(app.operations).run('send-now', form, actor, { here: 'now' } as View);
  expect(answer).toMatchObject({ notice: { tone: 'good', text: ['2 of 2 receivers answer again.'] } });
});

it('restarts the age of deliveries behind a retried one only if asked to', async () => {
  answers.set('', () => failed(422));
  const [head, behind] = await record(app, '', 2, { orderingKey: 'customer 1' });
  await until('the first is refused', async () => (await count(database, `status = 'failed'`)) === 1);
  await app.operations.pause({ channel: 'partners' }, { actor });
  const old = `waiting_since < now() - interval '1 hour'`;
  await database.query(`UPDATE deliveries.deliveries SET waiting_since = waiting_since - interval '2 hours'`);
  await ended((await app.operations.begin('retry', { ids: [head!] }, { actor })).id);
  expect(await count(database, old)).toBe(1);
  await database.query(`UPDATE deliveries.deliveries SET status = 'failed', settled_at = now() WHERE id = '${head}'`);
  await ended((await app.operations.begin('retry', { ids: [head!] }, { actor, restartAgeBehind: true })).id);
  expect(await count(database, `${old} AND id = '${behind}'`)).toBe(0);
});

it.each([
  ['conditions', 'retry', {}, {}],
  ['status', 'retry', { status: 'pending' }, {}],
  ['status', 'send', { status: 'failed' }, {}],
  ['operation', 'purge', { status: 'failed' }, {}],
  ['over', 'retry', { status: 'failed' }, { over: '25h' }],
  ['limit', 'retry', { status: 'failed' }, { limit: 3 }],
  ['actor', 'cancel', { status: 'failed' }, { actor: '' }],
])('refuses an invalid %s', async (path, kind, conditions, options: object) => {
  const begun = app.operations.begin(kind as never, conditions as never, { actor, ...options });
  await expect(begun).rejects.toMatchObject({ path });
});

it('changes each delivery once while two processes work on it and lose their connections', async () => {
  const other = await startDeliveriesApp(database.url, [Partners], { run: [] });
  await app.operations.pause({ channel: 'partners' }, { actor });
  await insertDeliveries(database, {
    count: 9_000,
    channel: 'partners',
    status: 'failed',
    error: "'503'",
    lane: `'lane ' || n % 30`,
  });
  const { id } = await other.operations.begin(
    'retry',
    { channel: 'partners', status: 'failed' },
    { actor, over: '4s' },
  );
  for (const changed of [1, 1_000, 2_000, 3_000]) {
    await until('more are changed', async () => (await count(database, `status = 'pending'`)) >= changed);
    await database.query(
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND application_name = 'nest-deliveries operations'`,
    );
  }
  // The process that began it is gone; the other one finds it by itself.
  await other.close();
  await flushReports(app.module);
  expect(await ended(id)).toMatchObject({ status: 'done', expected: 9_000, done: 9_000, skipped: 0 });
  expect(await count(database, `status = 'pending' AND retried_at IS NOT NULL`)).toBe(9_000);
  const [noted] = await database.query(
    `SELECT count(*)::integer AS changes, count(DISTINCT id)::integer AS deliveries
       FROM deliveries.delivery_operation_parts p CROSS JOIN unnest(p.ids[1:p.taken]) id WHERE operation = $1 AND id <> ALL (skipped)`,
    [id],
  );
  expect(noted).toEqual({ changes: 9_000, deliveries: 9_000 });
});

describe('a reminder for next week', () => {
  const notBefore = new Date(Date.now() + 7 * 86_400_000);
  const reminders = (amount: number): Promise<string[]> => record(app, hooli, amount, { notBefore });
  const scheduled = (): Promise<number> =>
    count(database, `status = 'pending' AND due_at = '${notBefore.toISOString()}' AND waiting_since = due_at`);
  const cancelAll = async (): Promise<Operation> =>
    ended((await app.operations.begin('cancel', { channel: 'partners' }, { actor, startIn: 0 })).id);
  const cancelled = { channel: 'partners', status: 'cancelled' } as const;

  it.each<[string, (cancel: Operation, ids: string[]) => Promise<unknown>]>([
    ['restore', async ({ id }) => ended((await app.operations.restore(id, { actor })).id)],
    ['a retry by status', async () => ended((await app.operations.begin('retry', cancelled, { actor })).id)],
    ['a retry of a selection', async (_, ids) => ended((await app.operations.begin('retry', { ids }, { actor })).id)],
  ])('keeps its time when %s undoes its cancellation', async (_, undo) => {
    // Too many to try one at a time.
    const ids = await reminders(600);
    await refused(hooli, 2);
    const { deliveries } = await app.operations.list({ status: 'failed' });
    await undo(await cancelAll(), [...ids, ...deliveries.map(({ id }) => id)]);
    await until('those that were due have arrived', () => (arrived.get(hooli) ?? 0) >= 2);
    expect([await scheduled(), arrived.get(hooli)]).toEqual([600, 2]);
  });

  it('is not the message with which a receiver is tried', async () => {
    await reminders(1);
    const sent = await app.operations.sendNow({ channel: 'partners', lane: hooli }, { actor });
    expect([sent.outcome, await scheduled()]).toEqual(['nothing', 1]);
  });

  it('is sent at once by a retry or sendNow with its id', async () => {
    const [first, second] = await reminders(2);
    await app.operations.cancel(first!, { actor });
    await app.operations.retry(first!, { actor });
    await app.operations.sendNow({ id: second! }, { actor });
    await until('both have arrived', () => arrived.get(hooli) === 2);
    expect(await scheduled()).toBe(0);
  });
});
