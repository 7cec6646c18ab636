import { explain, type Situation } from 'nest-deliveries';
import { plainLine } from '../../../../libs/operations/src';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { resetQueue } from '../../../support/database/reset-queue';
import { useApp } from '../../../support/fixture';
import type { TestReceiver } from '../../../support/receiver';
import { flushReports } from '../../../support/reports';
import { SenderApp } from '../../../support/webhooks/sender-app';

const { database, keep, share } = useApp({ database: 'shared' });
const stage = share(async () => keep(await SenderApp.start(database.url)));

afterEach(() => resetQueue(stage().app));

/** Customers with an endpoint each, at one receiver. */
async function customers(prefix: string, count: number): Promise<{ tenants: string[]; receiver: TestReceiver }> {
  const receiver = await stage().receiver();
  const tenants = Array.from({ length: count }, (_, nth) => (count === 1 ? prefix : `${prefix}-${nth}`));
  for (const tenant of tenants) await stage().webhooks.of(tenant).create({ url: receiver.url });
  return { tenants, receiver };
}

async function send(tenants: readonly string[], count: number, type = 'order.paid'): Promise<void> {
  for (const tenant of tenants) await stage().publish(tenant, type, count);
  await stage().tester.drain();
}

/** Moves what has happened so far into the past. Retries stay where they are. */
async function letPass(interval: string): Promise<void> {
  await flushReports(stage().app);
  const earlier = (...columns: string[]): string =>
    columns.map((column) => `${column} = ${column} - interval '${interval}'`).join();
  await database.query(`
    UPDATE deliveries.delivery_receivers SET ${earlier('failing_since', 'last_success_at', 'last_failure_at', 'last_retry_at')};
    UPDATE deliveries.delivery_attempts SET ${earlier('started_at', 'ended_at')};
    UPDATE deliveries.deliveries SET ${earlier('created_at', 'waiting_since', 'settled_at')},
           due_at = CASE WHEN attempts = 0 THEN due_at - interval '${interval}' ELSE now() + interval '1 hour' END`);
}

async function firstLine(): Promise<Situation & { headline: string; details: string }> {
  await flushReports(stage().app);
  stage().app.get(QueueState).forget();
  const situation = await stage().operations.situation();
  const { headline, details } = explain(situation);
  const timeless = (text: string): string => text.replaceAll(/\d{4}-\d\d-\d\d \d\d:\d\d UTC/g, '<time>');
  return { ...situation, headline: timeless(plainLine(headline)), details: timeless(plainLine(details)) };
}

it('names the event type and the status that a receiver rejects, whichever message came last', async () => {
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
  expect(await stage().operations.count(line.messages!)).toMatchObject({ count: 25 });
  await send(tenants, 4, 'order.refunded');
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({ ...rejects, waiting: 29 });
});

it('names the answer if no receiver works', async () => {
  const { tenants, receiver } = await customers('broken', 5);
  receiver.answer(() => 401);
  await send(tenants, 3);
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({ headline: '5 of 5 receivers of webhooks answer 401', waiting: 15 });
});

it('names DNS as the common cause of five outages, although most receivers have been idle since', async () => {
  const { tenants, receiver } = await customers('shop', 12);
  await send(tenants, 1);
  await letPass('5 minutes');
  receiver.answer(() => 500);
  await send(tenants.slice(0, 5), 3);
  await letPass('5 minutes');
  await database.query(
    `UPDATE deliveries.delivery_receivers SET last_error = 'dns:ESERVFAIL' WHERE last_error IS NOT NULL`,
  );
  const headline = 'DNS lookups fail for 5 of 5 receivers of webhooks';
  expect(await firstLine()).toMatchObject({ severity: 'critical', headline, further: [] });
});

it('stays calm about endpoints that always fail, also while the others are idle, and still names a new outage', async () => {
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
  expect(await stage().operations.receivers({ channel: 'webhooks', failing: true })).toHaveLength(8);
  hooli.receiver.answer(() => 503);
  await send(['hooli'], 3);
  await letPass('5 minutes');
  expect(await firstLine()).toMatchObject({
    headline: 'hooli has answered 503 since <time>',
    details: '3 deliveries are safe and waiting.',
    further: [calm],
  });
});
