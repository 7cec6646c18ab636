import { explain, type Situation } from 'nest-deliveries';
import { ReceiverReports } from '../../../libs/monitoring/src/receiver-reports';
import { plainLine } from '../../../libs/operations/src';
import { QueueState } from '../../../libs/operations/src/situation/queue-state';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { TestReceiver } from '../../webhooks/support/receiver';
import { Stage, type StageOptions } from '../../webhooks/support/stage';

const actor = 'ada';
let database: TestDatabase;
let stage: Stage;

async function start(options?: StageOptions): Promise<void> {
  database = await createTestDatabase();
  stage = await Stage.start(database.url, options);
}

afterEach(async () => {
  await stage.close();
  await database.drop();
});

/** Customers with an endpoint each, at one receiver. */
async function customers(prefix: string, count: number): Promise<{ tenants: string[]; receiver: TestReceiver }> {
  const receiver = await stage.receiver();
  const tenants = Array.from({ length: count }, (_, nth) => (count === 1 ? prefix : `${prefix}-${nth}`));
  for (const tenant of tenants) await stage.webhooks.of(tenant).create({ url: receiver.url });
  return { tenants, receiver };
}

async function send(tenants: readonly string[], count: number, type = 'order.paid'): Promise<void> {
  for (const tenant of tenants) await stage.publish(tenant, type, count);
  await stage.tester.drain();
}

/** Moves what has happened so far into the past. Retries stay where they are. */
async function letPass(interval: string): Promise<void> {
  await stage.app.get(ReceiverReports).flush();
  const earlier = (...columns: string[]): string =>
    columns.map((column) => `${column} = ${column} - interval '${interval}'`).join();
  await database.query(`
    UPDATE deliveries.delivery_receivers SET ${earlier('failing_since', 'last_success_at', 'last_failure_at', 'last_retry_at')};
    UPDATE deliveries.delivery_attempts SET ${earlier('started_at', 'ended_at')};
    UPDATE deliveries.deliveries SET ${earlier('created_at', 'waiting_since', 'settled_at')},
           due_at = CASE WHEN attempts = 0 THEN due_at - interval '${interval}' ELSE now() + interval '1 hour' END`);
}

async function firstLine(): Promise<Situation & { headline: string; details: string }> {
  await stage.app.get(ReceiverReports).flush();
  stage.app.get(QueueState).forget();
  const situation = await stage.operations.situation();
  const { headline, details } = explain(situation);
  const timeless = (text: string): string => text.replaceAll(/\d{4}-\d\d-\d\d \d\d:\d\d UTC/g, '<time>');
  return { ...situation, headline: timeless(plainLine(headline)), details: timeless(plainLine(details)) };
}

it('names a receiver that is behind', async () => {
  await start({ workers: true });
  const { receiver } = await customers('initech', 1);
  let open!: (status: number) => void;
  const gate = new Promise<number>((resolve) => (open = resolve));
  receiver.answer(() => gate);
  await stage.publish('initech', 'order.paid', 120);
  await until('requests are in flight', () => receiver.arrivals.length > 0);
  await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '5 minutes', waiting_since = due_at - interval '5 minutes';
    INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded, took_ms) SELECT 'webhooks', id, now(), 10, 80000 FROM deliveries.webhook_endpoints`);
  const line = await firstLine();
  open(204);
  expect(line).toMatchObject({
    severity: 'warning',
    headline: 'initech is behind',
    details: '120 deliveries wait, the first has been due since <time>. It takes 8 s per delivery.',
    actions: ['see_receiver', 'see'],
    further: [],
  });
});

it('names the event type and the status that a receiver rejects, whichever message came last', async () => {
  await start();
  const { tenants, receiver } = await customers('globex', 1);
  receiver.answer(({ body }) => (String(body).includes('order.refunded') ? 400 : 204));
  await send(tenants, 25, 'order.refunded');
  await letPass('5 minutes');
  await send(tenants, 5);
  const rejects = { severity: 'warning', headline: 'globex has rejected order.refunded with 400', further: [] };
  const line = await firstLine();
  expect(line).toMatchObject({
    ...rejects,
    details: 'It accepted another delivery at <time>. 25 deliveries are stuck; everyone else is fine.',
  });
  expect(await stage.operations.count(line.messages!)).toMatchObject({ count: 25 });
  await send(tenants, 4, 'order.refunded');
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({ ...rejects, waiting: 29 });
});

it('doesn’t call disabled endpoints an outage', async () => {
  await start();
  const { tenants } = await customers('shop', 6);
  for (const own of tenants.slice(1).map((tenant) => stage.webhooks.of(tenant))) {
    await own.disable((await own.endpoints()).items[0]!.id);
  }
  await send(tenants, 3);
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({
    severity: 'note',
    headline: '5 receivers of webhooks were disabled or removed',
    details: '15 deliveries to them failed in the last 24 hours. This is no outage.',
    further: [],
  });
  expect((await stage.operations.receivers({ failing: true })).map(({ cause }) => cause)).toEqual(
    Array(5).fill('disabled'),
  );
});

it.each([
  [404, 5, '5 of 6 receivers of webhooks answer 404'],
  [401, 6, '6 of 6 receivers of webhooks answer 401'],
])('names the answer %i instead of blaming the network', async (status, count, headline) => {
  await start();
  const [broken, working] = [await customers('broken', count), await customers('working', 6 - count)];
  broken.receiver.answer(() => status);
  await send([...broken.tenants, ...working.tenants], 3);
  await letPass('5 minutes');
  const line = await firstLine();
  expect(line).toMatchObject({ severity: 'warning', cause: 'answer', headline, waiting: count * 3 });
  expect(line.details).not.toContain('network');
});

it.each([
  ['dns:ESERVFAIL', 'DNS lookups fail for 5 of 5 receivers of webhooks'],
  ['timeout:resolve', 'DNS lookups fail for 5 of 5 receivers of webhooks'],
  ['refused:private', 'The addresses of 5 of 5 receivers of webhooks are not allowed'],
  ['timeout:connect', '5 of 5 receivers of webhooks cannot be reached'],
  ['CERT_NOT_YET_VALID', 'TLS fails for 5 of 5 receivers of webhooks'],
])('names %s as our problem, although most receivers have been idle since', async (error, headline) => {
  await start();
  const { tenants, receiver } = await customers('shop', 12);
  await send(tenants, 1);
  await letPass('5 minutes');
  receiver.answer(() => 500);
  await send(tenants.slice(0, 5), 3);
  await letPass('5 minutes');
  await database.query('UPDATE deliveries.delivery_receivers SET last_error = $1 WHERE last_error IS NOT NULL', [
    error,
  ]);
  expect(await firstLine()).toMatchObject({ severity: 'critical', headline, further: [] });
});

it('says why a single receiver can’t be reached', async () => {
  await start();
  const { tenants, receiver } = await customers('hooli', 1);
  receiver.close();
  await send(tenants, 3);
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({
    headline: 'hooli has accepted nothing since <time>',
    details: 'Last error: connection failed (ECONNREFUSED). 3 deliveries are safe and waiting; everyone else is fine.',
  });
});

it('stays calm about endpoints that always fail, also while the others are idle, and still names a new outage', async () => {
  await start();
  const [dead, working, hooli] = [await customers('dead', 8), await customers('shop', 10), await customers('hooli', 1)];
  dead.receiver.close();
  await send([...working.tenants, 'hooli'], 1);
  await letPass('3 hours');
  await send(dead.tenants, 3);
  const calm = { kind: 'long_failing', severity: 'note', waiting: 24, actions: ['see_receivers'] };
  for (const interval of ['5 minutes', '2 days']) {
    await letPass(interval);
    expect(await firstLine()).toMatchObject({ ...calm, headline: '8 receivers of webhooks keep failing', further: [] });
  }
  expect(await stage.operations.receivers({ channel: 'webhooks', failing: true })).toHaveLength(8);
  hooli.receiver.answer(() => 503);
  await send(['hooli'], 3);
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({
    headline: 'hooli has answered 503 since <time>',
    details: '3 deliveries are safe and waiting.',
    further: [calm],
  });
});

it('offers to send all once a receiver answers again, until they are sent', async () => {
  await start();
  const { tenants, receiver } = await customers('hooli', 1);
  receiver.answer(() => 503);
  await send(tenants, 54);
  await letPass('2 hours');
  receiver.answer(() => 204);
  await Promise.all([
    stage.operations.sendNow({ channel: 'webhooks', lane: 'hooli' }, { actor }),
    until('one has arrived', async () => (await stage.tester.drain()).length > 0),
  ]);
  const line = await firstLine();
  expect(line).toMatchObject({
    headline: 'hooli answers again, 53 deliveries wait',
    details: 'It was down from <time> to <time>. Send all now, or each goes out at its next retry.',
    actions: ['send_all', 'see'],
  });
  expect(await stage.operations.begin('send', line.messages!, { actor })).toMatchObject({ expected: 53 });
  await until('all are sent', async () => {
    await stage.tester.drain();
    return (await firstLine()).kind === 'fine';
  });
});
