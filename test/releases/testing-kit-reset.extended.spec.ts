import { Test, type TestingModule } from '@nestjs/testing';
import { DeliveriesModule, succeeded } from 'nest-deliveries';
import {
  DeliveriesTester,
  DeliveriesTestingModule,
  type ScriptedReceiver,
  startReceiver,
} from 'nest-deliveries/testing';
import {
  WebhookConfig,
  WebhookDestination,
  WebhookOutboxes,
  WebhookSigningKey,
  WebhooksModule,
} from 'nest-deliveries/webhooks';
import { ownTables } from '../../migrations/deliveries/plan';
import { readRows, restore } from './support/fixture';
import { migrateTo, useNeighbours } from './support/neighbours';
import { channelOf, keyringOf, namespaceSecrets } from './support/shop';
import type { TestDatabase } from '../support/test-database';

const { connect, databaseAt, afterTest } = useNeighbours();

let receiver: ScriptedReceiver;
beforeAll(async () => void (receiver = await startReceiver()));
afterAll(() => receiver.close());

const sent: string[] = [];
const Letters = channelOf('letters', ({ payload }) => (sent.push(payload.text), succeeded()));

/** An application that has not started yet. Its namespace and its storage key differ from those of the fixture. */
async function compile(url: string, { workers = false, schema = 'deliveries' } = {}) {
  sent.length = 0;
  const { keyId, signingKey } = namespaceSecrets.ledger;
  const config = new WebhookConfig({
    namespace: 'ledger',
    destination: WebhookDestination.loopbackTest(`${receiver.url}/ledger`),
    quota: 1,
  });
  const outboxes = [{ config, signingKey: new WebhookSigningKey(keyId, signingKey) }];
  const app: TestingModule = await Test.createTestingModule({
    imports: [
      DeliveriesModule.forRoot({ connection: url, schema, metrics: false, cleanUpInterval: false, pollInterval: 20 }),
      WebhooksModule.forRoot({ keyring: keyringOf('another'), http: { testMode: true }, outboxes }),
      workers ? DeliveriesTestingModule.withWorkers() : DeliveriesTestingModule,
    ],
    providers: [Letters],
  }).compile();
  app.useLogger(false);
  afterTest(() => app.close());
  const tester = app.get(DeliveriesTester);
  const { recorder } = tester;
  const write = (text: string) =>
    recorder.transaction((tx) => recorder.enqueue(tx, Letters, { destination: 'ada', payload: { text } }));
  return { app, tester, write };
}

const filledTables = async (database: TestDatabase): Promise<string[]> =>
  Object.entries(await readRows(database)).flatMap(([table, rows]) => (rows.length > 0 ? [table] : []));

it('before the start, deletes all that the last run left, so that workers send none of it', async () => {
  const database = await restore('1.0.0-rc.1');
  afterTest(() => database.drop());
  const { app, tester, write } = await compile(database.url, { workers: true });
  await tester.reset();
  expect(await filledTables(database)).toEqual(['schema_migrations']);
  await app.init();
  await write('new');
  expect(await tester.settled()).toHaveLength(1);
  expect(sent).toEqual(['new']);
});

it('between tests, frees keys, quotas and pauses, and leaves the application working', async () => {
  const { app, tester, write } = await compile((await databaseAt(0)).url);
  await tester.reset();
  await app.init();
  const outbox = app.get(WebhookOutboxes).get('ledger');
  const enqueue = (body: string) =>
    tester.recorder.transaction((tx) => outbox.enqueue(tx, 'key', 'sale', Buffer.from(body)));
  await Promise.all([write('old'), enqueue('"old"')]);
  await tester.operations.pause({ channel: 'letters' }, { actor: 'test' });

  await tester.reset();
  await Promise.all([write('new'), enqueue('"new"')]);
  expect(await tester.settled()).toHaveLength(2);
  expect([sent, receiver.requests.length]).toEqual([['new'], 1]);
});

it('works while workers poll, and leaves other tables in the same schema alone', async () => {
  const database = await databaseAt(0);
  await database.query('CREATE TABLE orders AS SELECT 1 AS id');
  const { app, tester, write } = await compile(database.url, { workers: true, schema: 'public' });
  await app.init();
  for (const text of ['a', 'b', 'c']) {
    await write(text);
    expect(await tester.settled()).toMatchObject([{ payload: { text }, status: 'succeeded' }]);
    await tester.reset();
  }
  expect(await database.query('SELECT id FROM orders')).toEqual([{ id: 1 }]);
});

it('knows every table of the newest version', async () => {
  const database = await databaseAt(0);
  await migrateTo(await connect(database.url));
  expect(new Set(['schema_migrations', ...ownTables()])).toEqual(new Set(Object.keys(await readRows(database))));
});
