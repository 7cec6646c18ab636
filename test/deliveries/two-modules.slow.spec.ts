import { Command } from 'commander';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type INestApplication, Inject, Injectable, type ModuleMetadata, type Type } from '@nestjs/common';
import { ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { getDataSourceToken, TypeOrmModule } from '@nestjs/typeorm';
import {
  ChannelPauses,
  DeliveriesMetrics,
  DeliveriesModule,
  type DeliveriesOptions,
  deliveriesToken,
  type Delivery,
  DeliveryChannel,
  type DeliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
  retry,
  succeeded,
  TransactionRequiredError,
  UnknownChannelError,
} from 'nest-deliveries';
import { BackchannelLogoutModule, sessionRevoked } from 'nest-deliveries/backchannel-logout';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { EmailModule } from 'nest-deliveries/email';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { WebhookConfig, WebhookDestination, WebhookOutboxes, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { Registry } from 'prom-client';
import supertest from 'supertest';
import { DataSource } from 'typeorm';
import { QueueSeam } from '../../libs/queue/src';
import { StatsCommand } from '../../libs/commands/src/commands/stats.command';
import { TransportBreakers } from '../../libs/email/src/breaker/transport-breakers';
import { until } from '../support/until';
import { compileApp, hostDatabase, startApp, testPace } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { newKeyring, newSigningKey, oneEventType } from '../support/webhooks/webhooks-app';

const sent: string[] = [];

class Sends {
  deliveries({ type, payload }: DeliveryEvent): { destination: string; payload: unknown }[] {
    return [{ destination: `${this.constructor.name} of ${type}`, payload }];
  }

  send({ destination }: Delivery): Promise<ReturnType<typeof succeeded>> {
    sent.push(destination);
    return Promise.resolve(succeeded());
  }
}

@DeliveryChannel({ name: 'letter', maxAge: '1d' })
class Letter extends Sends {}

@DeliveryChannel({ name: 'invoice', maxAge: '1d', module: 'billing' })
class Invoice extends Sends {}

@DeliveryChannel({ name: 'stray', maxAge: '1d', module: 'biling' })
class Stray extends Sends {}

@Injectable()
class Shop {
  constructor(
    readonly letters: DeliveryRecorder,
    @Inject(deliveriesToken(DeliveryRecorder, 'billing')) readonly invoices: DeliveryRecorder,
    readonly source: DataSource,
    @Inject(getDataSourceToken('billing')) readonly billing: DataSource,
  ) {}
}

let databases: [TestDatabase, TestDatabase];
let emptyFolder: string;
let app: INestApplication | undefined;

beforeAll(async () => {
  databases = [await createTestDatabase(), await createTestDatabase()];
  emptyFolder = mkdtempSync(join(tmpdir(), 'no-templates-'));
});

afterEach(async () => {
  await app?.close();
  app = undefined;
});

afterAll(async () => {
  rmSync(emptyFolder, { recursive: true });
  await Promise.all(databases.map((database) => database.drop()));
});

const registry = new Registry();
const guards = [{ canActivate: () => true }];
const nameless: DeliveriesOptions = {
  ...testPace,
  cleanUpInterval: '10m',
  metrics: { registry },
  admin: { guards, isOperator: () => true },
};
const billing: DeliveriesOptions = { ...nameless, name: 'billing', dataSource: getDataSourceToken('billing') };

async function start(
  modules: DeliveriesOptions[],
  channels: Type[] = [Letter, Invoice],
  imports: NonNullable<ModuleMetadata['imports']> = [],
): Promise<INestApplication> {
  const module = await compileApp({
    imports: [
      hostDatabase(databases[0].url),
      hostDatabase(databases[1].url, { name: 'billing' }),
      ScheduleModule.forRoot(),
      ...modules.map((options) => DeliveriesModule.forRoot(options)),
      ...imports,
    ],
    providers: [...channels, ...(channels.length === 2 ? [Shop] : [])],
  });
  app = module.createNestApplication();
  await app.init();
  return app;
}

const destinations = (database: TestDatabase): Promise<unknown[]> =>
  database.query(`SELECT destination, status FROM deliveries.deliveries ORDER BY destination`);

it('each module sends what it records, from its own database, in any order of imports', async () => {
  for (const modules of [
    [nameless, billing],
    [billing, nameless],
  ]) {
    const { letters, invoices, source, billing: bills } = (await start(modules)).get(Shop);
    await source.transaction((tx) => letters.record(tx, { type: 'sign_up', payload: {} }));
    await bills.transaction((tx) => invoices.record(tx, { type: 'sale', payload: {} }));
    await until('both have arrived', () => sent.length === 2);
    expect(sent.splice(0).toSorted()).toEqual(['Invoice of sale', 'Letter of sign_up']);
    const settled = async (database: TestDatabase): Promise<boolean> =>
      (await database.query(`SELECT FROM deliveries.deliveries WHERE status = 'pending'`)).length === 0;
    await until('both are settled', async () => (await settled(databases[0])) && (await settled(databases[1])));
    expect(await destinations(databases[0])).toEqual([{ destination: 'Letter of sign_up', status: 'succeeded' }]);
    expect(await destinations(databases[1])).toEqual([{ destination: 'Invoice of sale', status: 'succeeded' }]);
    await app!.close();
    app = undefined;
    for (const database of databases) await database.query('DELETE FROM deliveries.deliveries');
  }
});

it('each rejects transactions and channels of the other one', async () => {
  const { letters, invoices, source, billing: bills } = (await start([nameless, billing])).get(Shop);
  const event = { type: 'sale', payload: {} };
  await expect(bills.transaction((tx) => letters.record(tx, event))).rejects.toThrow(TransactionRequiredError);
  const draft = { destination: 'x', payload: {} };
  const stray = source.transaction((tx) => letters.enqueue(tx, Invoice, draft));
  await expect(stray).rejects.toThrow(UnknownChannelError);
  await expect(stray).rejects.toThrow('Invoice is a channel of the DeliveriesModule named "billing"');
  await expect(bills.transaction((tx) => invoices.enqueue(tx, Letter, draft))).rejects.toThrow(
    'Letter is a channel of the DeliveriesModule without a name, and this recorder is that of the DeliveriesModule named "billing"',
  );
  const opened = app!.get<QueueSeam>(deliveriesToken(QueueSeam));
  expect(() => opened.open({ name: 'late', maxAge: '1d', module: 'billing' }, new Letter())).toThrow(
    'opens a channel of the DeliveriesModule named "billing" in the DeliveriesModule without a name',
  );
});

it('each has its own routes, timers and metrics', async () => {
  const { invoices, billing: bills } = (await start([nameless, billing])).get(Shop);
  await bills.transaction((tx) => invoices.record(tx, { type: 'sale', payload: {} }));
  await until('it has arrived', () => sent.length === 1);
  sent.length = 0;
  const listed = async (path: string): Promise<unknown> => {
    const { body } = await supertest(app!.getHttpServer()).get(`${path}/api/deliveries`).expect(200);
    return (body as { deliveries: { channel: string }[] }).deliveries.map(({ channel }) => channel);
  };
  expect(await listed('/admin/deliveries')).toEqual([]);
  expect(await listed('/admin/deliveries-billing')).toEqual(['invoice']);
  await supertest(app!.getHttpServer())
    .get('/admin/deliveries-billing/now')
    .expect(200)
    .expect(/invoice/);
  const timers = ['deliveries:deliveries', 'deliveries/billing:deliveries'].flatMap((of) =>
    [`poll:${of.includes('billing') ? 'invoice' : 'letter'}`, 'clean-up', 'count', 'watch'].map(
      (what) => `${of}:${what}`,
    ),
  );
  expect(app!.get(SchedulerRegistry).getIntervals().toSorted()).toEqual(timers.toSorted());
  await until('it is counted', async () =>
    (await registry.metrics()).includes('deliveries_attempts_total{channel="invoice",outcome="succeeded"} 1'),
  );
  const metrics = (name?: string): DeliveriesMetrics => app!.get(deliveriesToken(DeliveriesMetrics, name));
  expect(metrics()).not.toBe(metrics('billing'));
});

it('other libraries can use either module, with its database', async () => {
  const deliveries = 'billing';
  const receiver = WebhookDestination.approvedHttps('https://receiver.example/events');
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const recordOnly = { workers: 0, admin: undefined };
  const built = await start(
    [nameless, billing].map((options) => ({ ...options, ...recordOnly })),
    undefined,
    [
      OutboundHttpModule.forRoot({ isGlobal: true }),
      WebhooksModule.forRoot({ deliveries, keyring: newKeyring(), eventTypes: oneEventType }),
      BackchannelLogoutModule.forRoot({
        deliveries,
        issuer: 'https://accounts.example',
        signingKeys: () => [{ kid: 'k1', alg: 'RS256', privateKey }],
        clientsOf: () => [{ clientId: 'c1', logoutUri: 'https://client.example/logout' }],
      }),
      EmailModule.forRoot({
        deliveries,
        url: 'smtp://127.0.0.1:9',
        from: { name: 'Example', address: 'hello@example.com' },
        kinds: [],
        templates: emptyFolder,
      }),
      DeliveriesCommandModule.forRoot({ name: 'billing' }),
    ],
  );
  const { invoices, billing: bills, source } = built.get(Shop);

  const webhooks: Webhooks<typeof oneEventType> = built.get(Webhooks);
  await webhooks.of('t').create({ url: 'https://receiver.example/events' });
  const ofPort = (port: number): Promise<unknown> =>
    webhooks.of('other').create({ url: `https://receiver.example:${port}/` });
  await ofPort(8443);
  await expect(ofPort(22)).rejects.toMatchObject({ field: 'url', rule: 'on port 443 or 8443' });
  const namespace = new WebhookConfig({ namespace: 'shop', destination: receiver, quota: 9 });
  const outbox = await built.get(WebhookOutboxes).open(namespace, newSigningKey(), { workers: 0 });
  await bills.transaction(async (tx) => {
    await webhooks.publish(tx, { tenant: 't', type: 'sale', data: {} });
    await outbox.enqueue(tx, 'one', 'sale', Buffer.from('{}'));
    await invoices.record(tx, sessionRevoked({ sub: 's', sid: 'i' }));
  });
  await expect(
    source.transaction((tx) => webhooks.publish(tx, { tenant: 't', type: 'sale', data: {} })),
  ).rejects.toThrow(TransactionRequiredError);
  const waiting = `SELECT channel FROM deliveries.deliveries WHERE status = 'pending' ORDER BY channel`;
  const channels = await databases[1].query(waiting);
  expect(channels.map(({ channel }) => channel)).toEqual([
    'backchannel_logout',
    'invoice',
    'webhooks',
    'webhooks.shop',
  ]);
  expect(await destinations(databases[0])).toEqual([]);

  const ofBilling = <T>(each: Type<T>): T => built.get<T>(deliveriesToken(each, 'billing'));
  const paused = jest.spyOn(ofBilling(ChannelPauses), 'pause').mockResolvedValue();
  await built
    .get(TransportBreakers)
    .forTransport('module')
    .handleResult({ refused: 'login', outcome: retry('EAUTH') });
  expect(paused).toHaveBeenCalled();
  const asked = jest.spyOn(ofBilling(DeliveryOperations), 'channelStates').mockResolvedValue([]);
  const printed = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  const program = new Command();
  built.get(StatsCommand).addTo(program);
  await program.parseAsync(['stats', '--json'], { from: 'user' });
  printed.mockRestore();
  expect(asked).toHaveBeenCalled();
});

it('names the missing module if a library needs it', async () => {
  const started = startApp({
    imports: [
      EmailModule.forRoot({
        deliveries: 'billing',
        url: 'smtp://127.0.0.1:9',
        from: { name: 'Example', address: 'hello@example.com' },
        kinds: [],
        templates: emptyFolder,
      }),
    ],
  });
  await expect(started).rejects.toThrow(
    'EmailModule needs the DeliveriesModule named "billing", which is not imported. Import DeliveriesModule.forRoot({ name: "billing" })',
  );
});

it('each has its own operations in the OpenAPI document', async () => {
  await start([nameless, billing]);
  const { paths } = SwaggerModule.createDocument(app!, new DocumentBuilder().build());
  const operations = Object.values(paths).flatMap(({ get, post }) => [get, post].filter((each) => each !== undefined));
  const ids = operations.map(({ operationId }) => operationId!);
  expect(new Set(ids).size).toBe(ids.length);
  expect(ids).toEqual(
    expect.arrayContaining(['DeliveriesAdminController_list', 'DeliveriesAdminController_billing_list']),
  );
  expect(new Set(operations.flatMap(({ tags }) => tags))).toEqual(new Set(['deliveries', 'deliveries-billing']));
});

it.each([
  [
    'a channel of an unknown module',
    [nameless, billing],
    [Stray],
    /Stray .* named "biling".* Known modules: .* named "billing"\. Correct/,
  ],
  ['two modules without a name', [nameless, nameless], [Letter], /imported twice without a name\. .* name: 'billing'/],
  ['two modules with the same name', [billing, billing], [Invoice], /imported twice under the name "billing"/],
  [
    'two modules with the same routes',
    [nameless, billing].map((options) => ({ ...options, admin: { guards, isOperator: () => true, path: 'ops' } })),
    [Letter, Invoice],
    /admin\.path is "ops" in two modules/,
  ],
  ['an invalid name', [{ ...billing, name: 'of/us' }], [Invoice], /name must be a letter .*; got "of\/us"\. Choose/],
])('fails at startup with %s', async (_what, modules, channels, message) => {
  await expect(start(modules, channels)).rejects.toThrow(message);
});

it('requires the name outside of the factory of forRootAsync, because injection tokens contain it', async () => {
  const late = DeliveriesModule.forRootAsync({ name: 'billing', useFactory: () => ({ name: 'other' }) as never });
  const started = startApp({
    imports: [TypeOrmModule.forRoot({ type: 'postgres', manualInitialization: true }), ScheduleModule.forRoot(), late],
  });
  await expect(started).rejects.toThrow(/name must be known before the factory of forRootAsync runs/);
});
