import type { INestApplication, Provider } from '@nestjs/common';
import { DeliveryOperations } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, type TenantWebhooks, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { scriptedResolver } from '../../../libs/outbound-http/src/testing/scripted-resolver';
import { compileDeliveriesApp } from '../deliveries-app';
import { createTestDatabase, type TestDatabase } from '../test-database';
import { until } from '../until';
import { startTestReceiver, type TestReceiver } from '../receiver';
import { newKeyring } from '../webhooks/webhooks-app';
import { createHttpApp, type Platform } from '../http-platforms';

const eventTypes = {
  'order.paid': eventType<object>({ description: 'An order was paid.', example: {} }),
  'order.refunded': eventType<object>({ description: 'An order was refunded.', example: {} }),
};

/**
 * An application with the dashboard, the portal, both APIs and the commands, and one tenant with messages in every
 * state.
 */
export interface Stage {
  readonly app: INestApplication;
  readonly database: TestDatabase;
  readonly operations: DeliveryOperations;
  readonly own: TenantWebhooks;
  /** Accepts everything. */
  readonly receiver: TestReceiver;
  /** The roots, each with a slash at its end. */
  readonly urls: Readonly<Record<'dashboard' | 'adminApi' | 'portal' | 'tenantApi', string>>;
  /**
   * `endpoint` works. `failing` is ordered and answers 500; `waiting` blocks another message to it. `failed` went to an
   * endpoint that answered 410.
   */
  readonly ids: Readonly<Record<'endpoint' | 'failing' | 'message' | 'waiting' | 'failed' | 'operation', string>>;
  /** Errors that the application has logged. */
  readonly logged: string[];
  publish(type: keyof typeof eventTypes, subject: string): Promise<string>;
  /** Puts all tables back into their state after the start. */
  restore(): Promise<void>;
  close(): Promise<void>;
}

export const tenant = 'acme';

/** What a test adds to the stage's application. */
interface Additions {
  readonly providers?: Provider[];
  readonly beforeListen?: (app: INestApplication) => void;
}

export async function startStage(platform: Platform = 'express', additions: Additions = {}): Promise<Stage> {
  const database = await createTestDatabase();
  const receivers = await Promise.all([204, 500, 410].map(answering));
  const logged: string[] = [];
  const app = await startApp(database.url, platform, logged, additions);
  const root = await app.getUrl();
  const webhooks = app.get<Webhooks<typeof eventTypes>>(Webhooks);
  const operations = app.get(DeliveryOperations);
  const own = webhooks.of(tenant);
  const publish: Stage['publish'] = async (type, subject) =>
    (await app.get(DataSource).transaction((tx) => webhooks.publish(tx, { tenant, type, subject, data: {} }))).id!;

  const create = async (at: number, type: '*' | 'order.refunded'): Promise<string> => {
    const settings = {
      url: receivers[at]!.url,
      eventTypes: [type],
      headers: { 'X-Api-Key': '1' },
      perSecond: 500,
      ordered: at === 1,
    };
    return (await own.create(settings)).endpoint.id;
  };
  const [endpoint, failing, gone] = [
    await create(0, '*'),
    await create(1, 'order.refunded'),
    await create(2, 'order.refunded'),
  ];
  // More than a page, so that lists have a link to the next one.
  for (let order = 1; order <= 51; order += 1) await publish('order.paid', `ord_${order}`);
  const message = await publish('order.refunded', 'ord_1');
  await publish('order.refunded', 'ord_1');
  await until(
    'the accepted ones have ended',
    async () => (await operations.count({ status: 'succeeded' })).count === 53,
  );
  const of = (lane: string, status: 'pending' | 'failed'): Promise<string[]> =>
    until(`two are ${status}`, async () => {
      const { deliveries } = await operations.list({ lane, status });
      return (
        deliveries.length === 2 && deliveries.at(-1)!.lastError !== null && deliveries.map(({ id }) => id).toReversed()
      );
    });
  const [[waiting], [failed, cancelled]] = [await of(failing, 'pending'), await of(gone, 'failed')];
  const { id: operation } = await operations.begin('cancel', { ids: [cancelled!] }, { actor: 'anna', startIn: 0 });
  await until('it is cancelled', async () => (await operations.operation(operation)).endedAt);
  await operations.begin('retry', { ids: [failed!] }, { actor: 'anna', startIn: '1h' });
  await operations.pause({ channel: 'webhooks', lane: gone }, { actor: 'anna' });

  const link = new URL(app.get(WebhookPortal).link({ tenant, timeZone: 'Europe/Berlin' })).pathname;
  return {
    app,
    database,
    operations,
    own,
    receiver: receivers[0]!,
    urls: {
      dashboard: `${root}/admin/deliveries/`,
      adminApi: `${root}/admin/deliveries/api/`,
      portal: root + link.replace(/\/(endpoints)?$/, '') + '/',
      tenantApi: `${root}/api/webhooks/`,
    },
    ids: { endpoint, failing, message, waiting: waiting!, failed: failed!, operation },
    logged,
    publish,
    restore: await snapshot(database),
    async close() {
      await app.close();
      for (const receiver of receivers) receiver.close();
      await database.drop();
    },
  };
}

async function answering(status: number): Promise<TestReceiver> {
  const receiver = await startTestReceiver();
  receiver.answer(() => status);
  return receiver;
}

async function startApp(
  url: string,
  platform: Platform,
  logged: string[],
  { providers = [], beforeListen }: Additions,
): Promise<INestApplication> {
  const guards = [{ canActivate: () => true }];
  const module = await compileDeliveriesApp(url, providers, {
    admin: { guards, isOperator: () => true, actor: () => 'anna', canSeePayload: () => true },
    // Nothing here waits for a poll, and the tests run for minutes.
    pollInterval: '1s',
    channels: { webhooks: { retry: { first: '1h', max: '1h' } } },
    imports: [
      // No name resolves, so that a mistyped URL reaches nothing.
      WebhooksModule.forRoot({
        keyring: newKeyring(),
        http: { testMode: true, resolver: scriptedResolver() },
        eventTypes,
        api: { guards, tenantOf: () => tenant },
      }),
      WebhookPortalModule.forRoot({ name: 'Shop', baseUrl: 'http://localhost' }),
      DeliveriesCommandModule.forRoot(),
    ],
  });
  const logger = { log: () => {}, warn: () => {}, error: (...parts: unknown[]) => logged.push(parts.join(' ')) };
  const options = { forceCloseConnections: true, logger };
  const app = createHttpApp(module, platform, options);
  beforeListen?.(app);
  await app.listen(0, '127.0.0.1');
  return app;
}

async function snapshot(database: TestDatabase): Promise<() => Promise<void>> {
  const tables = await database.query<{ name: string; columns: string }>(`
    SELECT c.relname AS name, string_agg(quote_ident(a.attname), ', ') AS columns
      FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
     WHERE c.relnamespace = 'deliveries'::regnamespace AND c.relkind = 'r' GROUP BY 1`);
  const forEach = (statement: (table: (typeof tables)[number]) => string): string => tables.map(statement).join(';');
  await database.query(
    `CREATE SCHEMA kept; ${forEach(({ name }) => `CREATE TABLE kept.${name} AS TABLE deliveries.${name}`)}`,
  );
  // Without waiting for locks, so that it is never the application that loses a deadlock.
  const restore = `
    SET LOCAL session_replication_role = replica;
    LOCK ${tables.map(({ name }) => `deliveries.${name}`).join(', ')} IN EXCLUSIVE MODE NOWAIT;
    ${forEach(({ name }) => `DELETE FROM deliveries.${name}`)};
    ${forEach(({ name, columns }) => `INSERT INTO deliveries.${name} (${columns}) OVERRIDING SYSTEM VALUE SELECT ${columns} FROM kept.${name}`)}`;
  const tryRestore = (): Promise<unknown> =>
    database.query(restore).then(
      () => true,
      (error: { code?: string }) => (error.code === '55P03' ? false : Promise.reject(error)),
    );
  return async () => void (await until('the tables are restored', tryRestore));
}
