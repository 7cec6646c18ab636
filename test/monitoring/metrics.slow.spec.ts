import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type DeliveriesOptions, failed, RequestTimeoutError, retry, skipped, succeeded } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../libs/monitoring/src';
import { situationKinds } from '../../libs/operations/src/judging/situation/situation';
import { OwnDatabase } from '../../libs/queue/src/database/connections/own-database';
import { enqueue, enqueueOne } from '../support/channels/enqueue';
import { useApp } from '../support/fixture';
import { gate, until } from '../support/until';
import { scriptedChannel, type ScriptedChannel } from '../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../support/deliveries-app';
import { countedIndexes, fillPending, planOfCount } from './support/count-plan';
import { type Samples, samplesOf } from '../support/monitoring/samples';

const { database } = useApp({ database: 'shared' });
let app: DeliveriesApp;
let registry: Registry;
let mail: ScriptedChannel;
let post: ScriptedChannel;

afterEach(async () => {
  jest.restoreAllMocks();
  await app.close();
  await database.query('DELETE FROM deliveries.deliveries');
});

async function start(options: DeliveriesOptions = {}): Promise<void> {
  registry = new Registry();
  mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  post = scriptedChannel({ name: 'post', maxAge: '1d' });
  app = await startDeliveriesApp(database.url, [mail.type, post.type], { metrics: { registry }, ...options });
}

/** Metrics after a new count. */
async function counted(): Promise<Samples> {
  const counter = app.module.get(QueueCounter);
  await counter.runOnce();
  // A count already in progress may have missed the test's last change.
  await counter.runOnce();
  return samplesOf(registry);
}

const pending = 'deliveries_pending{channel="mail"}';
const oldest = 'deliveries_oldest_pending_age_seconds{channel="mail"}';
const attempts = (outcome: string, channel = 'mail'): string =>
  `deliveries_attempts_total{channel="${channel}",outcome="${outcome}"}`;

it('counts each attempt once by outcome, starting at zero', async () => {
  await start();
  const before = await samplesOf(registry);
  for (const outcome of ['succeeded', 'retried', 'failed', 'lease_lost']) {
    expect(before).toMatchObject({ [attempts(outcome)]: 0, [attempts(outcome, 'post')]: 0 });
  }
  const { passed, open } = gate();
  mail.on('again', (_delivery, { number }) => (number === 1 ? retry(503) : succeeded()));
  mail.on('never', () => failed(404));
  mail.on('moot', () => skipped('address_removed'));
  mail.on('late', async () => {
    await passed;
    return succeeded();
  });
  const late = await enqueueOne(app, mail, { script: 'late' });
  app.workers.wake();
  await until('it is in flight', () => mail.inFlight().length === 1);
  expect(await samplesOf(registry)).toMatchObject({
    'deliveries_in_flight{channel="mail"}': 1,
    'deliveries_in_flight{channel="post"}': 0,
  });
  await app.operations.cancel(late, { actor: 'test' });
  open();
  await enqueue(app, mail, [{}, { script: 'again' }, { script: 'never' }, { script: 'moot' }]);
  await enqueue(app, post, [{}]);
  await until('all are counted', async () => {
    const samples = await samplesOf(registry);
    return samples[attempts('succeeded')] === 3 && samples[attempts('lease_lost')] === 1;
  });
  const after = await samplesOf(registry);
  expect(after).toMatchObject({
    [attempts('succeeded')]: 3,
    [attempts('retried')]: 1,
    [attempts('failed')]: 1,
    [attempts('lease_lost')]: 1,
    'deliveries_in_flight{channel="mail"}': 0,
    'deliveries_send_duration_seconds_count{channel="mail"}': 6,
    'deliveries_time_to_send_seconds_count{channel="mail"}': 6,
    'deliveries_send_duration_seconds_bucket{le="+Inf",channel="mail"}': 6,
  });
  await until('post is counted', async () => (await samplesOf(registry))[attempts('succeeded', 'post')] === 1);
});

it('measures the duration and the delay of sends in cumulative buckets', async () => {
  await start();
  mail.on('slow', async () => {
    await sleep(60);
    return succeeded();
  });
  await app.recorder.transaction(async (tx) => {
    const { id } = await app.recorder.enqueue(tx, mail.type, { destination: 'test', payload: { script: 'slow' } });
    await tx.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '20 s' WHERE id = $1`, [id]);
  });
  await until('it is sent', async () => (await samplesOf(registry))[attempts('succeeded')] === 1);
  const samples = await samplesOf(registry);
  expect(samples).toMatchObject({
    'deliveries_send_duration_seconds_bucket{le="0.05",channel="mail"}': 0,
    'deliveries_send_duration_seconds_bucket{le="30",channel="mail"}': 1,
    'deliveries_send_duration_seconds_bucket{le="3600",channel="mail"}': 1,
    'deliveries_time_to_send_seconds_bucket{le="10",channel="mail"}': 0,
    'deliveries_time_to_send_seconds_bucket{le="60",channel="mail"}': 1,
  });
  expect(samples['deliveries_send_duration_seconds_sum{channel="mail"}']).toBeGreaterThan(0.05);
  expect(samples['deliveries_time_to_send_seconds_sum{channel="mail"}']).toBeGreaterThan(20);
});

it('counts pending deliveries in the whole queue, and the age of the oldest', async () => {
  const began = Date.now();
  const expectAge = (samples: Awaited<ReturnType<typeof counted>>, seconds: number): void => {
    expect(samples[oldest]).toBeGreaterThanOrEqual(seconds - 1);
    expect(samples[oldest]).toBeLessThanOrEqual(seconds + 1 + (Date.now() - began) / 1_000);
  };
  await start({ workers: 0 });
  expect(await counted()).toMatchObject({ [pending]: 0, [oldest]: 0, 'deliveries_pending{channel="post"}': 0 });
  const ids = await enqueue(app, mail, [{ n: 1 }, { n: 2 }]);
  const [keyed] = await enqueue(app, mail, [{ n: 3 }, { n: 4 }], { orderingKey: 'key' });
  await enqueue(app, mail, [{ n: 5 }], { notBefore: new Date(Date.now() + 3_600_000) });
  await enqueue(app, post, [{ n: 6 }]);
  const first = await counted();
  expect(first).toMatchObject({ [pending]: 5, 'deliveries_pending{channel="post"}': 1 });
  expectAge(first, 0);

  const set = (id: string | undefined, assignment: string): Promise<unknown> =>
    database.query(`UPDATE deliveries.deliveries SET ${assignment} WHERE id = $1`, [id]);
  // Recorded a while ago and not attempted yet.
  await set(ids[0], `waiting_since = now() - interval '100 s', due_at = now() - interval '100 s'`);
  expectAge(await counted(), 100);
  // This one is backing off; it is older although it is due last.
  await set(ids[1], `waiting_since = now() - interval '200 s', due_at = now() + interval '1 h', attempts = 3`);
  expectAge(await counted(), 200);
  // Ordered deliveries have their own index.
  await set(keyed, `waiting_since = now() - interval '300 s'`);
  expectAge(await counted(), 300);
  // This one is in flight.
  await set(
    ids[0],
    `waiting_since = now() - interval '400 s', attempts = 1, claim_token = gen_random_uuid(), due_at = now() + interval '1 min', lease_expires_at = now() + interval '1 min'`,
  );
  const inFlight = await counted();
  expect(inFlight[pending]).toBe(5);
  expectAge(inFlight, 400);
  // An operator's retry resets the age.
  await set(ids[0], 'waiting_since = now()');
  expectAge(await counted(), 300);
  // Ended deliveries aren't pending.
  await database.query(
    `UPDATE deliveries.deliveries SET status = 'failed', claim_token = NULL, lease_expires_at = NULL, settled_at = now() WHERE channel = 'mail'`,
  );
  expect(await counted()).toMatchObject({ [pending]: 0, [oldest]: 0 });
});

const gaugesOfPost = ['deliveries_pending{channel="post"}', 'deliveries_oldest_pending_age_seconds{channel="post"}'];
const age = 'deliveries_oldest_transaction_age_seconds';
const gauges = (samples: Samples): string[] => Object.keys(samples).filter((name) => /_pending|transaction/.test(name));

it('omits the gauges of a channel while they can’t be counted', async () => {
  await start({ workers: 0 });
  await enqueue(app, mail, [{}, {}]);
  expect(await counted()).toMatchObject({ [pending]: 2, 'deliveries_pending{channel="post"}': 0 });

  const own = app.module.get(OwnDatabase);
  const read = own.read.bind(own);
  const refusing = jest
    .spyOn(own, 'read')
    .mockImplementation((work) =>
      read((run) =>
        work((text, values) =>
          Array.isArray(values) && values[0] === 'mail'
            ? Promise.reject(new RequestTimeoutError(5_000))
            : run(text, values),
        ),
      ),
    );
  expect(gauges(await counted())).toEqual(gaugesOfPost);
  refusing.mockRestore();
  expect(await counted()).toMatchObject({ [pending]: 2 });

  await database.query('ALTER TABLE deliveries.deliveries RENAME TO away');
  const without = await counted();
  await database.query('ALTER TABLE deliveries.away RENAME TO deliveries');
  expect(gauges(without)).toEqual([]);
  // Metrics that don't need the database are still exported.
  expect(without).toMatchObject({ [attempts('succeeded')]: 0 });
  expect(await counted()).toMatchObject({ [pending]: 2, 'deliveries_pending{channel="post"}': 0 });
});

it('distinguishes deliveries that wait for a worker from those that wait for their receiver', async () => {
  await start({ workers: 0 });
  const overdue = 'deliveries_overdue_seconds{channel="mail"}';
  const draft = async (more: object, change: string): Promise<void> => {
    const [id] = await enqueue(app, mail, [{}], more);
    await database.query(`UPDATE deliveries.deliveries SET ${change} WHERE id = $1`, [id]);
  };
  const due = (ago: string): string => `due_at = now() - interval '${ago}', waiting_since = now() - interval '2 h'`;
  const backsOff = `${due('-10 min')}, attempts = 5, last_error = '503'`;
  const isSent = `claim_token = gen_random_uuid(), lease_expires_at = now() + interval '1 min', due_at = now() + interval '1 min'`;
  // A receiver that doesn't respond.
  await draft({}, backsOff);
  await draft({ lane: 'dead' }, backsOff);
  await draft({ lane: 'slow' }, isSent);
  await draft({ lane: 'slow' }, due('1 h'));
  await draft({ orderingKey: 'dead' }, backsOff);
  await draft({ orderingKey: 'dead' }, due('1 h'));
  await draft({ orderingKey: 'gone' }, `status = 'failed', settled_at = now()`);
  await draft({ orderingKey: 'gone' }, due('1 h'));
  await app.operations.pause({ channel: 'mail', lane: 'quiet' }, { actor: 'ada' });
  await draft({ lane: 'quiet' }, due('1 h'));
  // A receiver that sent `Retry-After`.
  await database.query(
    `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
     VALUES ('mail', 'held', now(), now() + interval '1 h', now() + interval '1 h')`,
  );
  await draft({ lane: 'held' }, due('1 h'));
  await draft({ lane: 'held', orderingKey: 'held' }, due('1 h'));
  expect(await counted()).toMatchObject({ [overdue]: 0 });
  // Workers that don't keep up.
  await draft({ orderingKey: 'head' }, due('10 min'));
  expect((await counted())[overdue]! / 60).toBeCloseTo(10, 0);
  await draft({ lane: 'alive' }, due('20 min'));
  expect((await counted())[overdue]! / 60).toBeCloseTo(20, 0);
  await draft({}, due('30 min'));
  expect((await counted())[overdue]! / 60).toBeCloseTo(30, 0);
  for (const lane of ['quiet', 'held']) await app.operations.resume({ channel: 'mail', lane }, { actor: 'ada' });
});

it('shows the age of a transaction that blocks vacuum', async () => {
  await start({ workers: 0 });
  const { passed, open } = gate();
  const held = gate();
  const holding = app.dataSource.transaction('REPEATABLE READ', async (tx) => {
    await tx.query('SELECT count(*) FROM deliveries.deliveries');
    held.open();
    await passed;
  });
  await held.passed;
  expect((await counted())[age]).toBeGreaterThan(0);
  open();
  await holding;
  // The application's own short transactions count too.
  await until('no transaction is shown', async () => (await counted())[age] === 0);
});

it('tells a cluster to add up the metrics of each process, and to take the maximum of the others', async () => {
  await start({ workers: 0 });
  const summed = (await registry.getMetricsAsJSON()).filter(({ aggregator }) => aggregator !== 'max');
  const ofProcess =
    'attempts_total in_flight send_duration_seconds time_to_send_seconds listen_state cleaned_total handler_duration_seconds';
  expect(summed.map(({ name }) => name)).toEqual(ofProcess.split(' ').map((name) => `deliveries_${name}`));
});

it('shows pauses', async () => {
  await start({ workers: 0 });
  await database.query(
    `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since, until)
     VALUES ('mail', '', 'operator', now(), NULL), ('mail', '', 'login_rejected', now(), NULL),
            ('post', 'a', 'operator', now(), NULL), ('post', 'b', 'operator', now(), now() - interval '1 s')`,
  );
  await database.query(
    `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
     VALUES ('post', 'a', now(), now() + interval '1 h', now()), ('post', 'c', now(), now() + interval '1 h', now()),
            ('post', 'd', now(), now() - interval '1 s', now())`,
  );
  expect(await counted()).toMatchObject({
    'deliveries_paused{channel="mail"}': 1,
    'deliveries_paused_lanes{channel="mail"}': 0,
    'deliveries_paused{channel="post"}': 0,
    'deliveries_paused_lanes{channel="post"}': 2,
  });
  await database.truncate('deliveries.delivery_pauses, deliveries.delivery_lanes');
  expect(await counted()).toMatchObject({ 'deliveries_paused{channel="mail"}': 0 });
});

it('shows the results and the time of clean-up', async () => {
  await start({ workers: 0 });
  const before = await samplesOf(registry);
  expect(before).toMatchObject({ 'deliveries_cleaned_total{kind="failed"}': 0 });
  expect(before).not.toHaveProperty(['deliveries_clean_up_timestamp_seconds']);
  await enqueue(app, mail, [{}, {}]);
  await database.query(`UPDATE deliveries.deliveries SET status = 'failed', settled_at = now() - interval '31 d'`);
  const began = Math.floor(Date.now() / 1_000);
  await app.cleaner.runOnce();
  const after = await samplesOf(registry);
  expect(after).toMatchObject({
    'deliveries_cleaned_total{kind="failed"}': 2,
    'deliveries_cleaned_total{kind="succeeded"}': 0,
  });
  expect(after['deliveries_clean_up_timestamp_seconds']).toBeGreaterThanOrEqual(began);
  expect(after['deliveries_clean_up_timestamp_seconds']).toBeLessThanOrEqual(Math.ceil(Date.now() / 1_000));
});

it('counts with index-only scans', async () => {
  await start({ workers: 0 });
  await fillPending(database, 20_000);
  const plan = await planOfCount(app, 'mail');
  expect(plan.indexes).toEqual(countedIndexes);
  expect(plan.types).not.toContain('Seq Scan');
  // Index-only scans: visiting each of the 15,000 rows would need as many buffers.
  expect(plan.buffers).toBeLessThan(400);
  expect(await counted()).toMatchObject({ [pending]: 15_000 });
});

it('exports exactly the metrics that the dashboard, the alert rules and the guide use', async () => {
  await start({ workers: 0 });
  await app.cleaner.runOnce();
  await counted();
  const exported = (await registry.getMetricsAsJSON()).map(({ name }) => name).toSorted();
  expect(exported.length).toBeGreaterThan(10);
  const text = (file: string): string => readFileSync(join(__dirname, '../../docs', file), 'utf8');
  const named = (file: string): string[] => {
    // Only metrics start with this prefix; alerts and labels are named differently.
    const names = text(file).matchAll(/\bdeliveries_[a-z_]+/g);
    return [...new Set([...names].map(([name]) => name.replace(/_(bucket|sum|count)$/, '')))].toSorted();
  };
  // This application has no broker, handler or inbox, which add their own metrics.
  const added = ['deliveries_broker_down', 'deliveries_handler_attempts_total', 'deliveries_inbox_messages_total'];
  expect(named('observability/grafana-dashboard.json')).toEqual([...exported, ...added].toSorted());
  expect(named('operations/monitoring.md')).toEqual([...exported, ...added].toSorted());
  const alerted = named('observability/alert-rules.yml');
  expect(alerted.filter((name) => ![...exported, ...added].includes(name))).toEqual([]);

  // The label values must be exported too. A kind of situation is only exported while it lasts.
  const samples = [...Object.keys(await samplesOf(registry)), ...situationKinds.map((kind) => `kind="${kind}"`)].join(
    '\n',
  );
  const exact =
    text('observability/alert-rules.yml') + text('observability/grafana-dashboard.json').replaceAll('\\"', '"');
  const asked = [...exact.matchAll(/\b(outcome|state|kind)=~?"([a-z_|]+)"/g)];
  expect(asked.length).toBeGreaterThan(5);
  for (const [, label, values] of asked) {
    for (const value of values!.split('|')) expect(samples).toContain(`${label}="${value}"`);
  }

  // The guide must list every alert.
  const alerts = [...text('observability/alert-rules.yml').matchAll(/- alert: (\w+)/g)].map(([, name]) => name);
  const described = [...text('operations/monitoring.md').matchAll(/^\| `(Deliveries\w+)`/gm)].map(([, name]) => name);
  expect(described).toEqual(alerts);

  const { panels } = JSON.parse(text('observability/grafana-dashboard.json')) as {
    panels: { id: number; type: string; targets?: object[] }[];
  };
  expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
  expect(panels.filter(({ type, targets }) => type !== 'row' && !targets?.length)).toEqual([]);
});
