import type { TestingModule } from '@nestjs/testing';
import { DeliveriesModule, DeliveryDrainer, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { received, WebhookInbox, WebhooksModule } from 'nest-deliveries/webhooks';
import { enqueue } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { keyringOf } from '../../../support/webhooks/inbox-app';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { startApp, startDeliveriesApp, testPace } from '../../../support/deliveries-app';
import { createTestDatabase } from '../../../support/test-database';
import { gate, until } from '../../../support/until';
import { psql, type Route, routeTo, Servers } from './servers';

const servers = new Servers();
const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
let route: Route;
let app: TestingModule;
let ids = 0;

afterEach(() => servers.close());

/** Without TypeORM, so that every connection is one of the module's. */
async function start(url: string, workers = 0): Promise<void> {
  route = await routeTo(url);
  servers.atEnd(() => route.close());
  const connection = { connectionString: route.url, query_timeout: 3_000 };
  app = await startApp({
    imports: [
      DeliveriesModule.forRoot({ ...testPace, lease: '30s', connection, workers, listen: false, migrate: true }),
      WebhooksModule.forRoot({ keyring: keyringOf('a'), receive: { orders: { broker: true } } }),
    ],
    providers: [mail.type, handlerOf(received('orders'), { name: 'history' })],
  });
  servers.atEnd(() => app.close());
}

const store = async (): Promise<string> =>
  (await app.get(WebhookInbox).store({ source: 'orders', id: String((ids += 1)), body: Buffer.from('{}') })).state;
const record = (): Promise<unknown> => enqueue({ recorder: app.get(DeliveryRecorder) }, mail, [{}]);
const drain = () => app.get(DeliveryDrainer).drain();
const pauses = async (): Promise<string[]> =>
  (await app.get(DeliveryOperations).pauses()).map(({ channel }) => channel);
const pause = (channel: string): Promise<unknown> => app.get(DeliveryOperations).pause({ channel }, { actor: 'ada' });
/** Fills a pool. */
const many = <T>(call: () => Promise<T>): Promise<T[]> => Promise.all(Array.from({ length: 5 }, call));

test('every pool leaves a standby at which the name pointed for a moment', async () => {
  const primary = await servers.start();
  await start(primary.url, 1);
  const standby = await servers.standbyOf(primary);
  // Otherwise workers would see new deliveries on it, and notice by their failed claims.
  psql(standby.url, 'SELECT pg_wal_replay_pause()');
  route.pointAt(standby.port);
  route.forget('reset');
  const isRefused = async (call: () => Promise<unknown>): Promise<boolean> => {
    const codes = await many(() => call().catch((error) => error.cause?.code ?? error.code));
    return codes.every((code) => code === '25006');
  };
  for (const call of [store, record, () => pause('mail')]) await until('it is read-only', () => isRefused(call));
  const workers = `SELECT pid FROM pg_stat_activity WHERE application_name = 'nest-deliveries'`;
  await until('the workers are connected to it', () => psql(standby.url, workers));

  route.pointAt(primary.port);
  expect(await many(store)).toEqual(Array(5).fill('stored'));
  await pause('handlers');
  expect(await many(pauses)).toEqual(Array(5).fill(['handlers']));
  const before = mail.calls.length;
  await record();
  await until('it is sent', () => mail.calls.length > before);
});

test('the first write after a switchover succeeds, if the old primary was made read-only', async () => {
  const old = await servers.start();
  await start(old.url);
  await many(store);
  const promoted = await servers.standbyOf(old);
  psql(promoted.url, 'SELECT pg_promote()');
  psql(old.url, 'ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()');
  await until('it is read-only', () => psql(old.url, 'SHOW transaction_read_only') === 'on');
  route.pointAt(promoted.port);
  expect(await store()).toBe('stored');
  expect(psql(promoted.url, 'SELECT count(*) FROM deliveries.webhook_inbox')).toBe('6');
});

test.each(['reset', 'silence'] as const)(
  'the first calls succeed after idle connections were dropped without notice: %s',
  async (answer) => {
    const database = await createTestDatabase();
    servers.atEnd(() => database.drop());
    await start(database.url);
    await Promise.all([many(store), many(record), many(pauses)]);
    expect(await drain()).toMatchObject({ succeeded: 10 });
    route.forget(answer);
    const [stored, paused] = await Promise.all([store(), pauses(), record()]);
    expect({ stored, paused }).toEqual({ stored: 'stored', paused: [] });
    expect(await drain()).toMatchObject({ succeeded: 2, retried: 0, complete: true });

    await record();
    route.forget(answer);
    expect(await drain()).toMatchObject({ succeeded: 1, retried: 0, complete: true });
  },
);

test('a transactional handler runs again after a crash, although another transaction gets the same id', async () => {
  const server = await servers.start();
  const [entered, restarted] = [gate(), gate()];
  const handler = handlerOf(orderPaid, { name: 'credit', transactional: true }, async (_, { tx }) => {
    entered.open();
    await restarted.passed;
    await tx.query('SELECT');
  });
  const options = { migrate: true, listen: false, sendTimeout: '1m', lease: '2m' } as const;
  const shop = await startDeliveriesApp(server.url, [handler], options);
  servers.atEnd(() => shop.close());
  await shop.recorder.transaction((tx) => shop.recorder.record(tx, orderPaid({ orderId: '1' })));
  await entered.passed;
  const claimed = psql(server.url, 'SELECT pg_current_wal_insert_lsn()');
  await until(
    'the claim is on disk',
    () => psql(server.url, `SELECT pg_current_wal_flush_lsn() >= '${claimed}'`) === 't',
  );
  await server.stop('immediate');
  const { url } = await servers.start(server.folder, server.port);
  psql(url, 'SELECT pg_current_xact_id();'.repeat(20));
  restarted.open();
  const ended = `SELECT status, attempts FROM deliveries.deliveries WHERE status <> 'pending'`;
  expect(await until('it has ended', () => psql(url, ended))).toBe('succeeded|2');
  await shop.close();
});
