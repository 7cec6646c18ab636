import { Client } from 'pg';
import { DeliveryChannel, failed, Obstacles, retry, type Situation, succeeded } from 'nest-deliveries';
import { QueueCounter } from '../../../../libs/monitoring/src';
import { firstLine, plainLine } from '../../../../libs/operations/src/judging/situation/text/first-line';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../../../support/deliveries-app';
import { flushReports } from '../../../support/reports';
import { startTcpProxy, type TcpProxy } from '../../../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { type Gate, gate, until } from '../../../support/until';
import { acme, answers, count, hooli, initech, Partners, record, startAgain } from '../../support/partners';
import { counted } from '../../../support/monitoring/counted';

/** No worker sends this channel. */
@DeliveryChannel({ name: 'push', maxAge: '1d', workers: 0 })
class Push extends Partners {}

let database: TestDatabase;
let proxy: TcpProxy;
let app: DeliveriesApp;
const actor = 'ada';

beforeAll(async () => {
  database = await createTestDatabase();
  const url = new URL(database.url);
  proxy = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
  await restart();
});

async function restart(options?: TestOptions): Promise<void> {
  await app?.close();
  const url = Object.assign(new URL(database.url), { port: String(proxy.port) });
  app = await startDeliveriesApp(url.href, [Partners, Push], options);
}

afterAll(async () => {
  await app.close();
  await proxy.close();
  await database.drop();
});

beforeEach(async () => {
  await database.truncate('deliveries.deliveries');
  // A retry that is still in flight would report its receiver during the next test. The shutdown waits for it.
  await restart();
  await startAgain(app, database);
});

/** The situation after this many attempts, without the cache. */
async function after(attempts: number): Promise<{ line: string; situation: Situation }> {
  await counted(app, database, attempts);
  app.module.get(QueueState).forget();
  const situation = await app.operations.situation();
  return { line: plainLine(firstLine(situation)), situation };
}

/** Waits until this many receivers have failed three times in a row. */
const down = (receivers: number): Promise<unknown> =>
  until(`${receivers} receivers are down`, async () => {
    await flushReports(app.module);
    const rows = await database.query(
      'SELECT FROM deliveries.delivery_receivers WHERE failing_since IS NOT NULL AND failures >= 3',
    );
    return rows.length === receivers;
  });

/** Moves what has happened so far into the past. */
async function letPass(interval: string): Promise<void> {
  await flushReports(app.module);
  await database.query(
    `UPDATE deliveries.delivery_receivers SET failing_since = failing_since - interval '${interval}', last_success_at = last_success_at - interval '${interval}',
            last_failure_at = last_failure_at - interval '${interval}', last_retry_at = last_retry_at - interval '${interval}'`,
  );
  await database.query(`UPDATE deliveries.deliveries SET created_at = created_at - interval '${interval}',
    waiting_since = waiting_since - interval '${interval}', settled_at = settled_at - interval '${interval}'`);
}

/** Accepts this many deliveries without a lane, and holds the others until the gate opens. */
function holdAfter(acceptedCount: number): Gate {
  const backlog = gate();
  let calls = 0;
  answers.set('', () => (++calls <= acceptedCount ? succeeded() : backlog.passed.then(() => succeeded())));
  return backlog;
}

const checkProcesses =
  'Check that the processes are running, and that one of them sends this channel (options run and workers).';
const anInstant = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d UTC`;
const matches = (text: string): RegExp =>
  new RegExp(`^${text.replaceAll(/[.()]/g, String.raw`\$&`).replaceAll('<time>', anInstant)}$`);

it('says that nothing has been sent, and then how fast everything is delivered', async () => {
  expect((await after(0)).line).toBe('No deliveries yet.');
  await record(app, acme, 20);
  const { line, situation } = await after(20);
  expect(line).toMatch(/^Everything is delivered: 20 deliveries in the last hour, half of them within \d+ (ms|s)\.$/);
  expect(situation).toMatchObject({ kind: 'fine', severity: 'ok', lastHour: { delivered: 20 }, further: [] });
});

it('doesn’t say that everyone else is fine while another receiver has begun to fail', async () => {
  answers.set(hooli, () => retry(503));
  await record(app, hooli, 12);
  await down(1);
  await letPass('55 minutes');
  answers.set(acme, () => retry(500));
  await record(app, acme, 3);
  await down(2);
  const onlyAboutHooli = matches('Hooli has answered 503 since <time>. 12 deliveries are safe and waiting.');
  expect((await after(0)).line).toMatch(onlyAboutHooli);

  // Without its retries, only the other receiver's last attempt shows that it fails.
  await database.query('DELETE FROM deliveries.deliveries WHERE lane = $1', [acme]);
  expect((await after(0)).line).toMatch(onlyAboutHooli);
});

it('names the receiver that is down, what waits, and whether others are affected', async () => {
  answers.set(hooli, () => retry(503));
  await record(app, acme, 5);
  await record(app, hooli, 12);
  await down(1);
  await letPass('55 minutes');
  const { line, situation } = await after(0);
  expect(line).toMatch(
    matches('Hooli has answered 503 since <time>. 12 deliveries are safe and waiting; everyone else is fine.'),
  );
  expect(situation).toMatchObject({
    kind: 'receiver_fails',
    receiver: { channel: 'partners', lane: hooli, name: 'Hooli' },
    waiting: 12,
    firstExpiryAt: null,
    actions: ['send_one', 'send_all', 'pause'],
  });
  expect(situation.nextAttemptAt!.getTime()).toBeGreaterThan(Date.now() - 60_000);
  expect(await app.operations.count(situation.messages!)).toEqual({ count: 12, capped: false });

  await letPass('22 hours 30 minutes');
  expect((await after(0)).line).toMatch(
    matches(
      'Hooli has answered 503 since <time>. 12 deliveries wait, and the first expires at <time>; everyone else is fine.',
    ),
  );
});

it('says how many problems there are, but doesn’t report a paused receiver or one that works again', async () => {
  answers.set(hooli, () => retry(503));
  answers.set(initech, () => retry('timeout'));
  await record(app, hooli, 4);
  await record(app, initech, 3);
  await down(2);
  await letPass('5 minutes');
  const { line, situation } = await after(0);
  expect(line).toMatch(
    matches('Hooli has answered 503 since <time>. 4 deliveries are safe and waiting. 1 more problem.'),
  );
  expect(plainLine(firstLine(situation.further[0]!))).toMatch(
    matches('Initech has accepted nothing since <time> (timeout). 3 deliveries are safe and waiting.'),
  );

  await app.operations.pause({ channel: 'partners', lane: hooli }, { actor, for: '2h' });
  answers.delete(initech);
  await until('the other has answered', async () => (await count(database, `status = 'succeeded'`)) === 3);
  const { line: paused, situation: now } = await after(0);
  expect(paused).toMatch(matches('Hooli has been paused since <time> by ada, until <time>. 4 deliveries wait.'));
  expect(now.further).toEqual([]);
});

it('suspects the own network if most receivers of a channel fail', async () => {
  const lanes = Array.from({ length: 10 }, (_, nth) => `partner ${nth}`);
  for (const lane of lanes.slice(0, 7)) answers.set(lane, () => retry('ECONNREFUSED'));
  for (const lane of lanes) await record(app, lane, 2);
  await down(7);
  await letPass('3 minutes');
  const { line, situation } = await after(0);
  expect(line).toMatch(
    matches(
      '7 of 10 receivers of partners cannot be reached. The first has failed since <time>. Look at your own network first. 14 deliveries are safe and waiting.',
    ),
  );
  expect(situation).toMatchObject({ kind: 'most_fail', severity: 'critical', further: [] });
  const counter = app.module.get(QueueCounter);
  await counter.runOnce();
  const gauges = { failing: 7, active: 10, waiting: 14 };
  expect(counter.receivers.get('partners')).toMatchObject(gauges);
  expect(counter.receivers.get('partners')!.longest).toBeGreaterThan(170);
});

it('counts ordered messages that wait for a failing receiver, for the alert', async () => {
  answers.set(hooli, () => retry(503));
  for (const orderingKey of ['a', 'b', 'c']) await record(app, hooli, 2, { orderingKey });
  await record(app, acme, 1, { orderingKey: 'd' });
  await down(1);
  await letPass('3 minutes');
  const counter = app.module.get(QueueCounter);
  await counter.runOnce();
  expect(counter.receivers.get('partners')).toMatchObject({ failing: 1, waiting: 6 });
  expect(await app.operations.receivers({ failing: true })).toMatchObject([{ name: 'Hooli', waiting: 6 }]);
});

it('tells refused messages from an outage, and selects exactly them', async () => {
  answers.set(acme, () => failed(422));
  await record(app, hooli, 3);
  await record(app, acme, 34);
  await after(37);
  await letPass('10 minutes');
  const { line, situation } = await after(0);
  expect(line).toMatch(
    matches(
      'Acme has refused every delivery since <time> (422). 34 deliveries failed and need a decision; everyone else is fine.',
    ),
  );
  expect(await app.operations.preview('retry', situation.messages!)).toMatchObject({ count: 34 });
});

it('reports new failures beside a receiver that has refused everything for days', async () => {
  answers.set(acme, () => failed(410));
  await record(app, acme, 4);
  await after(4);
  await letPass('30 hours');
  await record(app, acme, 2);
  expect((await after(6)).line).toBe('2 deliveries of partners failed in the last 24 hours and need a decision.');
});

it('reports deliveries behind a failed one of their ordering key, however long ago it failed', async () => {
  answers.set('', () => failed(422));
  await record(app, '', 4, { orderingKey: 'customer 1' });
  await after(1);
  await letPass('30 hours');
  const { line, situation } = await after(1);
  expect(line).toBe(
    'partners is blocked by a failure with 422. 1 delivery is stuck, and 3 wait behind it. Retry or cancel what failed.',
  );
  expect(await app.operations.count(situation.messages!)).toEqual({ count: 1, capped: false });
});

it('doesn’t call messages safe if it doesn’t know their maxAge', async () => {
  answers.set(hooli, () => retry(503));
  await record(app, hooli, 3);
  await down(1);
  await letPass('23 hours 30 minutes');
  const other = await startDeliveriesApp(database.url, []);
  const situation = await other.operations.situation();
  await other.close();
  expect(plainLine(firstLine(situation))).toMatch(
    matches(`${hooli} has answered 503 since <time>. 3 deliveries wait; everyone else is fine.`),
  );
});

it('says what failed in an outage that is over, and selects exactly that', async () => {
  answers.set(initech, ({ payload }) => (payload === 'late' ? failed(503) : retry(503)));
  await record(app, initech, 6, { payload: 'late' });
  await record(app, initech, 1);
  await after(9);
  await letPass('65 minutes');
  answers.delete(initech);
  await until('it answers again', async () => (await count(database, `status = 'succeeded'`)) === 1);
  answers.set(acme, () => failed(410));
  await record(app, acme, 1);
  await until('Acme has refused', async () => (await count(database, `status = 'failed'`)) === 7);
  const { line, situation } = await after(11);
  expect(line).toMatch(
    matches('Initech was down from <time> to <time> and answers again. 6 deliveries failed meanwhile.'),
  );
  expect(await app.operations.preview('retry', situation.messages!)).toMatchObject({ count: 6 });
  expect(situation.further.map((each) => plainLine(firstLine(each)))).toEqual([
    '7 deliveries of partners failed in the last 24 hours and need a decision.',
  ]);
});

it('notices that nobody sends a channel', async () => {
  await app.recorder.transaction((tx) =>
    app.recorder.enqueue(
      tx,
      Push,
      Array.from({ length: 10 }, () => ({ destination: 'a phone', payload: {} })),
    ),
  );
  await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '10 minutes'`);
  const { line, situation } = await after(0);
  expect(line).toMatch(matches(`No worker has sent push since <time>. 10 deliveries wait. ${checkProcesses}`));
  expect(situation).toMatchObject({ kind: 'not_sending', severity: 'critical' });
});

it('notices that all workers are gone, even if everything waits for a receiver that is down', async () => {
  answers.set(hooli, () => retry(503, { retryAfter: '3600' }));
  await record(app, hooli, 11);
  await down(1);
  // Scans park the deliveries of a lane when they find one that is due.
  await record(app, hooli, 1);
  await until('all wait for the next probe', async () => (await count(database, 'parked')) === 12);
  await restart({ run: [] });
  await letPass('10 minutes');
  await database.query(`UPDATE deliveries.delivery_counts SET at = at - interval '10 minutes'`);
  await database.query(`UPDATE deliveries.delivery_lanes SET look_at = now() - interval '5 minutes'`);
  const { line, situation } = await after(0);
  await restart();
  expect(line).toMatch(matches(`No worker has sent partners since <time>. 12 deliveries wait. ${checkProcesses}`));
  expect(situation.further).toMatchObject([{ kind: 'receiver_fails', waiting: 12 }]);
});

it('doesn’t say that nobody sends if workers may not write their counts', async () => {
  const backlog = holdAfter(40);
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE insufficient_privilege; END $$;
    CREATE TRIGGER refuse BEFORE INSERT ON deliveries.delivery_counts FOR EACH STATEMENT EXECUTE FUNCTION refuse()`);
  await record(app, '', 200);
  await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '10 minutes'`);
  await until('some have arrived', async () => (await count(database, `status = 'succeeded'`)) > 0);
  app.module.get(QueueState).forget();
  expect(await app.operations.situation()).toMatchObject({ kind: 'behind', channel: 'partners' });
  backlog.open();
  await database.query('DROP TRIGGER refuse ON deliveries.delivery_counts');
});

it('estimates when a backlog is gone', async () => {
  const backlog = holdAfter(40);
  await record(app, '', 400);
  await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '10 minutes'`);
  await database.query(
    `INSERT INTO deliveries.delivery_counts (channel, lane, at, due)
     SELECT 'partners', '', date_trunc('minute', now()) - n * interval '1 min', 400 + n * 100 FROM generate_series(1, 5) n`,
  );
  const { line, situation } = await after(40);
  backlog.open();
  expect(line).toMatch(/^partners is behind: \d+ deliveries wait, the last goes out at about .* UTC\.$/);
  const minutes = (situation.backlog!.goneAt!.getTime() - situation.at.getTime()) / 60_000;
  expect(minutes).toBeGreaterThan(1);
  expect(minutes).toBeLessThan(6);
});

it('puts a pause of everything and a missing setting first', async () => {
  const obstacles = app.module.get(Obstacles);
  obstacles.report('test', { problem: 'Emails are not sent: no relay is set.', action: 'Set SMTP_URL.' });
  expect((await after(0)).line).toBe('Emails are not sent: no relay is set. Set SMTP_URL.');
  obstacles.clear('test');
  await app.operations.pause({ channel: '*' }, { actor });
  await record(app, acme, 2);
  const { line, situation } = await after(0);
  expect(line).toMatch(matches('Nothing is sent: everything has been paused since <time> by ada. 2 deliveries wait.'));
  expect(situation.actions).toEqual(['resume']);
});

it('tells a slow database from one that does not answer', async () => {
  const holder = new Client({ connectionString: database.url });
  await holder.connect();
  await holder.query('BEGIN; LOCK TABLE deliveries.delivery_receivers');
  const { line } = await after(0);
  await holder.end();
  expect(line).toMatch(/the database answers too slowly\. Deliveries are safe in it\. Look for locks/i);
});

it('says since when nothing is known while the database does not answer', async () => {
  await after(0);
  proxy.refuse();
  proxy.cut();
  app.module.get(QueueState).forget();
  const situation = await app.operations.situation();
  expect(plainLine(firstLine(situation))).toMatch(
    matches('Not known since <time>: the database does not answer. Deliveries are safe in it.'),
  );
  proxy.accept();
  await until('it answers again', async () => (await app.operations.situation()).kind !== 'database_down');
});
