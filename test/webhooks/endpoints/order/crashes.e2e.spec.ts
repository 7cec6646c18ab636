import { randomBytes } from 'node:crypto';
import { WebhookKeyring, Webhooks } from 'nest-deliveries/webhooks';
import { Webhook } from 'standardwebhooks';
import { lastRelease, spawnRelease } from '../../../support/releases/checkout';
import { createTestCa } from '../../../support/certificates';
import { createTestDatabase } from '../../../support/test-database';
import { spawnTs } from '../../../support/ts-child';
import { gate, until } from '../../../support/until';
import { type PublisherProcess, startPublisher } from '../../support/publisher-process';
import { startTestReceiver } from '../../../support/receiver';
import { oneEventType, startWebhooksApp } from '../../../support/webhooks/webhooks-app';
import { longOnly, isLongRun } from '../../../support/long-run';

const [subjects, rounds] = [100, isLongRun ? 6 : 3];
const settings = { retry: { first: 20, max: 100 }, sendTimeout: '5s', lease: '10s' } as const;

type Row = [release: string, spawn: Parameters<typeof startPublisher>[0]];

it.each<Row>([
  ['this release', spawnTs],
  ...longOnly<Row>([lastRelease, (...given) => spawnRelease(lastRelease, ...given)]),
])(
  'with 100 subjects, 30 %% errors and a killed process of %s, each subject arrives in commit order',
  async (_, spawn) => {
    const database = await createTestDatabase();
    const ca = await createTestCa();
    const receiver = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
    const keys = `one:${randomBytes(32).toString('base64')}`;
    const options = {
      keyring: WebhookKeyring.from(keys),
      eventTypes: oneEventType,
      http: { testMode: { ca: ca.certificate } },
    };
    const publisher = await startWebhooksApp(database.url, options, { workers: 0 });
    const apps = [publisher];
    let child: PublisherProcess | undefined;
    try {
      const webhooks = publisher.module.get<Webhooks<typeof oneEventType>>(Webhooks);
      const { secrets } = await webhooks.of('shop').create({ url: receiver.url, ordered: true });
      const accepted = Array.from({ length: subjects }, () => [] as number[]);
      const early: string[] = [];
      const killed = gate();
      let requests = 0;
      receiver.answer(async ({ body, headers }) => {
        const { data } = new Webhook(secrets.secret!).verify(body, headers) as { data: [number, number] };
        const [subject, number] = data;
        const done = accepted[subject]!;
        // The last one may come again, if its process was killed before it had stored the answer.
        if (number !== done.length && number !== done.length - 1) {
          early.push(`${subject}: ${number} after ${done.length}`);
        }
        requests += 1;
        if (requests % 10 < 3) return 500;
        if (number === done.length) done.push(number);
        if (requests > 250) await killed.passed;
        return 204;
      });

      const deliveries = { migrate: false, pollInterval: 50, channels: { webhooks: settings } };
      child = await startPublisher(spawn, { url: database.url, keys, ca: ca.certificate, deliveries });
      child.died.catch(() => undefined);
      // The lock on this row decides the order of the commits.
      await database.query('CREATE TABLE turns AS SELECT n AS subject, 0 AS next FROM generate_series(0, 99) n');
      const write = (subject: number) =>
        publisher.dataSource.transaction(async (tx) => {
          const [[{ next }]] = await tx.query('UPDATE turns SET next = next + 1 WHERE subject = $1 RETURNING next', [
            subject,
          ]);
          await webhooks.publish(tx, {
            tenant: 'shop',
            type: 'sale',
            subject: `ord_${subject}`,
            data: [subject, next - 1],
          });
        });
      const writing = Promise.all(
        Array.from({ length: rounds }, async () => {
          for (let subject = 0; subject < subjects; subject += 1) await write(subject);
        }),
      );

      await until('requests are in flight', () => requests > 260, 90_000);
      await child.stop();
      killed.open();
      apps.push(await startWebhooksApp(database.url, options, { channels: { webhooks: settings } }));
      await writing;
      await until('all have arrived', () => accepted.every(({ length }) => length === rounds), 120_000);
      expect(early).toEqual([]);
      expect(await database.query('SELECT FROM deliveries.deliveries WHERE crashes > 0')).not.toEqual([]);
    } finally {
      await child?.stop();
      for (const app of apps) await app.close();
      receiver.close();
      await database.drop();
    }
  },
  300_000,
);
