import { Client } from 'pg';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { OwnDatabase, RequestTimeoutError } from '../../../libs/queue/src';
import { ServedPage } from '../../support/operators/served-page';
import { type DashboardApp, startDashboardApp } from '../../support/operators/dashboard-app';
import { useApp } from '../../support/fixture';
import { addBallast, retrying } from '../../support/database/ballast';

const registry = new Registry();
let app: DashboardApp;
let holder: Client;

const { database, keep } = useApp({ database: 'shared', tearDown: () => holder.end() });

// The checks for stuck deliveries and past outages wait for the lock, and so do charts.
beforeAll(async () => {
  await addBallast(database, retrying, 0, 5);
  app = await startDashboardApp(database.url, { deliveries: { run: [], pollInterval: '1h', metrics: { registry } } });
  keep(app);
  await app.nest.get(QueueCounter).runOnce();
  holder = new Client(database.url);
  await holder.connect();
  await holder.query('BEGIN; LOCK TABLE deliveries.delivery_outages');
});

it('pages show the rest, and say what they lack', async () => {
  const now = await ServedPage.open(`${app.url}now`);
  expect(now).toMatchObject({ status: 200, headline: 'Not everything could be checked' });
  expect(now.text).toMatch(/took too long to look for past outages.* and stuck deliveries.* Waiting 5 /);
  const receiver = await ServedPage.open(`${app.url}receiver?channel=parcels`);
  expect(receiver.status).toBe(200);
  expect(receiver.text).toMatch(/this page lacks some checks for problems and the charts.* Waiting 5 /);
});

it('what was found comes first', async () => {
  await addBallast(database, { status: `'failed'`, settled_at: 'at', last_error: `'500'` }, 5, 6);
  app.nest.get(QueueState).forget();
  expect(await app.operations.situation()).toMatchObject({
    harm: 'lost',
    isOnly: false,
    further: [{ kind: 'obstacle', severity: 'warning', error: 'checks_omitted' }],
  });
});

it('a scrape lacks the gauges that are unknown, until they can be read again', async () => {
  const scrape = (): Promise<string> =>
    app.nest
      .get(QueueCounter)
      .runOnce()
      .then(() => registry.metrics());
  const slow = await scrape();
  expect(slow).toContain('deliveries_pending{channel="parcels"} 5');
  expect(slow).toContain('deliveries_receivers_failing{channel="parcels"} 0');
  expect(slow).toMatch(/^deliveries_checks_omitted [1-9]/m);
  expect(slow).not.toMatch(/^deliveries_(stuck|blocked|unhandled)|kind="fine"/m);
  await holder.query('COMMIT');
  const whole = await scrape();
  expect(whole).toContain('deliveries_stuck{channel="parcels"} 5');
  expect(whole).toContain('deliveries_checks_omitted 0');
});

it('if the count of the backlog takes too long, a rough one still gives the numbers', async () => {
  await addBallast(database, { lane: `'acme'`, tenant: `'acme'` }, 0, 12);
  await addBallast(database, { lane: `'acme'`, tenant: `'acme'`, ordering_key: `'k'`, ordinal: 'n' }, 1, 4);
  await database.query(
    `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since) VALUES ('parcels', 'acme', 'operator', now())`,
  );
  const own = app.nest.get(OwnDatabase);
  const read = own.read.bind(own);
  const isExactCount = (sql: unknown): boolean =>
    typeof sql === 'string' && sql.includes('OVER (PARTITION BY d.ordering_key)');
  const timeout = (): Promise<never> => Promise.reject(new RequestTimeoutError(3_000));
  jest
    .spyOn(own, 'read')
    .mockImplementation((work) =>
      read((run) => work((text, values) => (isExactCount(text) ? timeout() : run(text, values)))),
    );

  const { channels, ...facts } = await app.nest.get(QueueState).load();

  expect(channels.find(({ channel }) => channel === 'parcels')).toMatchObject({ waiting: 20, due: 15 });
  expect(facts).toMatchObject({
    omitted: ['blocked keys'],
    pauses: [{ lane: 'acme', waiting: 15 }],
    waiting: [{ key: '', waiting: 5 }],
  });
});
