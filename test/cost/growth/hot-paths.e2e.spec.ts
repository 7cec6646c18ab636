import { DeliveryChannel, DeliveryCleaner, deliveryEvent, DeliveryRecorder, succeeded } from 'nest-deliveries';
import {
  received,
  WebhookConfig,
  WebhookDestination,
  WebhookInbox,
  Webhooks,
  type WebhooksOptions,
} from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { handlerOf } from '../../handlers/support';
import { useApp } from '../../support/fixture';
import { stopAutovacuum, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import { catalogOf } from '../../webhooks/support/sender-app';
import { newKeyring, newSigningKey, startWebhooksApp } from '../../webhooks/support/webhooks-app';
import { addLopsidedRows } from './support/lopsided';
import { type Read, watchReads } from './support/reads';

const paid = deliveryEvent<{ order: string }>('order_paid');

@DeliveryChannel({ name: 'parcels', maxAge: '1d' })
class Parcels {
  deliveries(): [] {
    return [];
  }

  async send() {
    return succeeded();
  }
}

const providers = [
  Parcels,
  handlerOf(paid, { name: 'plain' }),
  handlerOf(paid, { name: 'ordered', orderingKey: ({ order }) => order, transactional: true }),
  handlerOf(received('large'), { name: 'inbox' }),
];

/** An application with workers, and a round of everything that it does for the large tenant and for a small one. */
async function startShop(database: TestDatabase, receiver: TestReceiver) {
  const eventTypes = catalogOf('order.paid');
  const destination = WebhookDestination.loopbackTest(receiver.url);
  const options: WebhooksOptions = {
    keyring: newKeyring(),
    eventTypes,
    http: { testMode: true },
    receive: { large: { broker: true } },
    outboxes: [
      { config: new WebhookConfig({ namespace: 'school', destination, quota: 1_000 }), signingKey: newSigningKey() },
    ],
  };
  const channels = { webhooks: { retry: [50, 50, 50] } };
  const app = await startWebhooksApp(
    database.url,
    options,
    { pollInterval: 500, sendTimeout: '20s', lease: '30s', channels },
    providers,
  );
  const webhooks = app.module.get<Webhooks<typeof eventTypes>>(Webhooks);
  const recorder = app.module.get(DeliveryRecorder);
  const { endpoint } = await webhooks.of('large').create({ url: receiver.url });
  await webhooks.of('large').create({ url: receiver.url, ordered: true, perSecond: 1_000 });
  await webhooks.of('tiny').create({ url: receiver.url });
  const tx = new Client(database.url);
  await tx.connect();
  let orders = 0;

  const order = async (tenant: string): Promise<void> => {
    const key = `order-${(orders += 1)}`;
    const message = { tenant, type: 'order.paid', data: {} } as const;
    await tx.query('BEGIN');
    await webhooks.publish(tx, message);
    // The second message is a duplicate.
    for (let times = 0; times < 2; times++) await webhooks.publish(tx, { ...message, key, subject: tenant });
    await webhooks.publish(tx, [{ ...message, key }, message]);
    await recorder.record(tx, paid({ order: tenant }));
    const parcel = { destination: 'depot', payload: {} };
    await recorder.enqueue(tx, Parcels, [
      parcel,
      { ...parcel, dedupeKey: key, orderingKey: key },
      { ...parcel, orderingKey: 'large' },
    ]);
    await app.outboxes.get('school').enqueue(tx, key, 'order.paid', Buffer.from('{}'));
    await tx.query('COMMIT');
    await app.module.get(WebhookInbox).store({ source: 'large', id: key, body: Buffer.from('{}') });
  };

  const ofRound = `created_at > now() - interval '30 min' AND ordering_key IS DISTINCT FROM 'large'`;
  return {
    endpoint: endpoint.id,
    /** From its sixth run on, a statement may get a generic plan. */
    async round(this: void, tenants = ['large', 'tiny', 'large', 'large', 'tiny', 'large', 'large']): Promise<void> {
      // The first request fails, for the statements of retries and of an endpoint's health.
      const statuses = [500];
      receiver.answer(({ headers }) => (headers['webhook-id'] && statuses.shift()) || 204);
      for (const tenant of tenants) await order(tenant);
      const pending = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND ${ofRound} LIMIT 1`;
      await until('all is sent', async () => (await database.query(pending)).length === 0, 60_000);
      await database.query(
        `UPDATE deliveries.deliveries SET settled_at = now() - interval '60 days' WHERE status = 'succeeded' AND ${ofRound}`,
      );
      await app.module.get(DeliveryCleaner).runOnce();
    },
    async close(): Promise<void> {
      await tx.end();
      await app.close();
    },
  };
}

const [few, many] = [300, 3_000];

/** A round has fewer rows than this, so a statement stays below it however the workers batch them. */
const batch = { rows: 400, pages: 1_000 };

/**
 * A pass of clean-up looks once at each tenant, receiver and ordering key. There are half as many as the large tenant
 * has messages.
 */
const eachOwner = { rows: many / 2 + 100, pages: 2 * many };
const visitsOwners =
  /^WITH RECURSIVE [te] AS .* DELETE FROM |DELETE FROM \S+delivery_receivers|^SELECT o.channel, o.ordering_key/;

/** Once a minute, it counts what waits. It must read nothing else. */
const countsBacklog = /delivery_counts AS c \(channel, lane, at, due\)/;

function grown(before: Map<string, Read>, after: Map<string, Read>): object[] {
  return [...after].flatMap(([statement, read]) => {
    const known = before.get(statement);
    const allowed = visitsOwners.test(statement) ? eachOwner : batch;
    const hasGrown = countsBacklog.test(statement)
      ? read.step.startsWith('Seq Scan of deliveries')
      : (['rows', 'pages'] as const).some((what) => read[what] > Math.max(allowed[what], 2 * (known?.[what] ?? 0)));
    return hasGrown ? [{ statement: statement.slice(0, 200), before: known, after: read }] : [];
  });
}

const forgetStatistics = `
  DELETE FROM pg_statistic WHERE starelid IN (SELECT oid FROM pg_class WHERE relnamespace = 'deliveries'::regnamespace);
  UPDATE pg_class SET reltuples = -1, relpages = 0 WHERE relnamespace = 'deliveries'::regnamespace AND relkind = 'r'`;

let receiver: TestReceiver;
let shop: Awaited<ReturnType<typeof startShop>>;
let readsOf: Awaited<ReturnType<typeof watchReads>>;
let besideFew: Map<string, Read>;

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    await shop?.close();
    receiver.close();
  },
});

beforeAll(async () => {
  receiver = await startTestReceiver();
  await database.query(stopAutovacuum);
  readsOf = await watchReads(database);
  shop = await startShop(database, receiver);
  await shop.round(['large', 'tiny']);
  await database.query('ANALYZE');
  await shop.round();
  await addLopsidedRows(database, shop.endpoint, 1, few);
  besideFew = await readsOf(shop.round);
  await addLopsidedRows(database, shop.endpoint, few + 1, many);
});

// In this order: the first test needs the plans that the connections have cached.
it.each([
  ['plans from when the tables were small', []],
  ['statistics from when the tables were small', [stopAutovacuum]],
  ['no statistics', [forgetStatistics, stopAutovacuum]],
  ['current statistics', ['ANALYZE']],
])('no statement reads more beside ten times the rows, with %s', async (_plans, statements: string[]) => {
  for (const statement of statements) await database.query(statement);
  const besideMany = await readsOf(shop.round);
  expect(grown(besideFew, besideMany)).toEqual([]);
  const seen = [...besideMany.keys()].join('\n');
  for (const table of ['messages', 'endpoints', 'attempts', 'inbox', 'receipts', 'places']) {
    expect(seen).toContain(`webhook_${table}`);
  }
});
