import { join } from 'node:path';
import { EntitySchema, MikroORM, RequestContext } from '@mikro-orm/postgresql';
import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { MailerModule } from '@nestjs-modules/mailer';
import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { Global, Injectable, Module, type ModuleMetadata, type Provider } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { getDataSourceToken, TypeOrmModule } from '@nestjs/typeorm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { simpleParser } from 'mailparser';
import { DeliveriesModule, DeliveryHandler, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { ClsModule, ClsService } from 'nestjs-cls';
import { Pool } from 'pg';
import { DataSource } from 'typeorm';
import { openPrisma } from '../support/clients/prisma';
import { startRelay, type TestRelay } from '../support/servers/relay';
import { compileApp, startApp } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { Accounts } from './existing-application/accounts.service';
import { signedUp } from './existing-application/events';
import { I18nService } from './existing-application/i18n.service';
import { MikroOrmNewsletter, Newsletter, Orders, Service, withMikroOrm } from './existing-application/listeners';
import { DrizzleSignUp, MikroOrmSignUp, PrismaSignUp, TypeOrmSignUp } from './existing-application/sign-ups';
import { testSignUp } from './existing-application/testing';
import { WelcomeEmail } from './existing-application/welcome-email';
import { CronController } from './fragments/serverless';
import { Account } from './quick-start/account.entity';

// Runs the code that docs/adopting.md shows.

let database: TestDatabase;
let relay: TestRelay;
let orm: MikroORM;
let pool: Pool;
let prisma: any;

beforeAll(async () => {
  [database, relay] = [await createTestDatabase(), await startRelay()];
  process.env.DATABASE_URL = database.url;
  await database.query('CREATE TABLE account (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), handle text NOT NULL)');
  const properties = { id: { type: 'uuid', primary: true, defaultRaw: 'gen_random_uuid()' }, handle: { type: 'text' } };
  const entities = [new EntitySchema<any>({ class: Account, tableName: 'account', properties })];
  orm = await MikroORM.init({
    clientUrl: database.url,
    entities,
    allowGlobalContext: false,
    schemaGenerator: { ignoreSchema: ['deliveries'] },
  });
  pool = new Pool({ connectionString: database.url });
  prisma = openPrisma(database.url, require);
});

afterAll(async () => {
  await Promise.all([orm.close(), pool.end(), prisma.$disconnect(), relay.close()]);
  await database.drop();
});

const typeOrm = () => TypeOrmModule.forRoot({ type: 'postgres', url: database.url, entities: [Account] });
const withoutTypeOrm = () => DeliveriesModule.forRoot({ connection: database.url });
const accountsNamed = (handle: string) =>
  database.query<{ id: string }>('SELECT id FROM account WHERE handle = $1', [handle]);

function globalModule(provider: Provider) {
  @Global()
  @Module({ providers: [provider], exports: [provider] })
  class GlobalModule {}
  return GlobalModule;
}

const start = async ({ imports = [], ...others }: ModuleMetadata) => {
  const app = await startApp({ imports: [...imports, DeliveriesTestingModule], ...others });
  await app.get(DeliveriesTester).reset();
  return app;
};

type Get = (type: any) => any;

const clients: Record<string, { imports: () => any[]; signUp(get: Get, handle: string): Promise<void> }> = {
  typeorm: {
    imports: () => [typeOrm(), DeliveriesModule.forRoot()],
    signUp: (get, handle) =>
      new TypeOrmSignUp(get(DeliveryRecorder), get(DataSource).getRepository(Account)).signUp(handle, 'de'),
  },
  prisma: {
    imports: () => [withoutTypeOrm()],
    signUp: (get, handle) => new PrismaSignUp(get(DeliveryRecorder), prisma).signUp(handle, 'de'),
  },
  drizzle: {
    imports: () => [withoutTypeOrm()],
    signUp: (get, handle) => new DrizzleSignUp(get(DeliveryRecorder), drizzle(pool)).signUp(handle, 'de'),
  },
  mikroorm: {
    imports: () => [withoutTypeOrm()],
    signUp: (get, handle) =>
      RequestContext.create(orm.em, () => new MikroOrmSignUp(get(DeliveryRecorder), orm.em).signUp(handle, 'de')),
  },
};

test.each(Object.keys(clients))(
  'a sign-up with %s sends the email in its language and calls the listener, unless it rolls back',
  async (name) => {
    const [client, subscribed] = [clients[name]!, [] as string[]];
    const dir = join(__dirname, 'email/mailer-templates');
    @Module({
      imports: [
        ...client.imports(),
        EmailModule.forRoot(),
        MailerModule.forRoot({
          transport: { host: '127.0.0.1', port: relay.port },
          defaults: { from: 'hello@shop.example' },
          template: { dir, adapter: new HandlebarsAdapter({ shout: (text: string) => text }) },
          options: { partials: { dir: join(dir, 'partials') } },
        }),
      ],
      providers: [
        WelcomeEmail,
        Accounts,
        I18nService,
        Newsletter,
        { provide: Service, useValue: { add: async (id: string) => void subscribed.push(id) } },
      ],
    })
    class AppModule {}

    const attempts = await testSignUp(AppModule, async (app) => {
      const get: Get = (type) => app.get(type);
      const recorder: DeliveryRecorder = get(DeliveryRecorder);
      const record = recorder.record.bind(recorder) as (...given: unknown[]) => Promise<unknown>;
      jest
        .spyOn(recorder, 'record')
        .mockImplementationOnce((...given) => record(...given).then(() => Promise.reject(new Error('rolled back'))));
      await expect(client.signUp(get, name)).rejects.toThrow('rolled back');
      await client.signUp(get, name);
    });

    expect(attempts).toHaveLength(2);
    expect((await accountsNamed(name)).map(({ id }) => id)).toEqual(subscribed);
    const emails = await Promise.all(
      relay.received(`${subscribed[0]}@example.com`).map((raw) => simpleParser(raw, {})),
    );
    expect(emails).toMatchObject([{ subject: 'Willkommen', html: expect.stringContaining('Dear Ada') as string }]);
  },
);

test('a method with @Transactional() records in its transaction, and its handler writes once for the tenant', async () => {
  let failures = 1;
  @Injectable()
  class Invoices implements Service {
    constructor(
      private readonly host: TransactionHost<TransactionalAdapterTypeOrm>,
      private readonly cls: ClsService,
    ) {}
    async add(orderId: string): Promise<void> {
      await this.host.tx.save(Account, { handle: `${this.cls.get<string>('tenantId')}/${orderId}` });
      if (failures-- > 0) throw new Error('The first attempt fails');
    }
  }
  const adapter = new TransactionalAdapterTypeOrm({ dataSourceToken: getDataSourceToken() });
  const app = await start({
    imports: [
      typeOrm(),
      ClsModule.forRoot({ global: true, plugins: [new ClsPluginTransactional({ adapter })] }),
      DeliveriesModule.forRoot(),
    ],
    providers: [Orders, { provide: Service, useClass: Invoices }],
  });
  try {
    const rollBack = (): void => {
      throw new Error('rolled back');
    };
    await expect(app.get(Orders).pay('o1', 'acme', rollBack)).rejects.toThrow('rolled back');
    await app.get(Orders).pay('o1', 'acme');
    const attempts = await app.get(DeliveriesTester).drain({ until: 'settled' });
    expect(attempts.map(({ outcome }) => outcome)).toEqual(['retried', 'succeeded']);
    expect(await accountsNamed('acme/o1')).toHaveLength(1);
  } finally {
    await app.close();
  }
});

test('MikroORM’s injected entity manager works in a request context, and joins a transactional handler', async () => {
  let failures = 1;
  const add = async (handle: string): Promise<void> => {
    orm.em.create(Account, { handle }, { partial: true });
    await orm.em.flush();
  };
  await expect(add('outside')).rejects.toThrow('global EntityManager');
  @Injectable()
  class Credits {
    @DeliveryHandler(signedUp, { name: 'credits', transactional: true })
    async grant({ accountId }: PayloadOf<typeof signedUp>) {
      await add(`credits of ${accountId}`);
      if (failures-- > 0) throw new Error('The first attempt fails');
    }
  }
  const app = await start({
    imports: [globalModule({ provide: MikroORM, useValue: orm }), ...withMikroOrm()],
    providers: [MikroOrmNewsletter, Credits, { provide: Service, useValue: { add } }],
  });
  try {
    const recorder = app.get(DeliveryRecorder);
    await recorder.transaction((tx) => recorder.record(tx, signedUp({ accountId: 'grace', lang: 'en' })));
    await app.get(DeliveriesTester).settled();
    expect([await accountsNamed('grace'), await accountsNamed('credits of grace')]).toMatchObject([[{}], [{}]]);
    expect(failures).toBe(-1);
  } finally {
    await app.close();
  }
});

// This route is in docs/guide/deployment.md.
test.each(['Express', 'Fastify'])(
  'the cron route on %s drains for GET and POST, only with its secret',
  async (name) => {
    const module = await compileApp({
      imports: [DeliveriesModule.forRoot({ connection: database.url, workers: 0 })],
      controllers: [CronController],
    });
    const app =
      name === 'Fastify'
        ? module.createNestApplication(new FastifyAdapter({ forceCloseConnections: true }))
        : module.createNestApplication({ forceCloseConnections: true });
    try {
      await app.listen(0, '127.0.0.1');
      const url = `${await app.getUrl()}/cron/deliveries`;
      const statusOf = async (method: string, token: string): Promise<number> =>
        (await fetch(url, { method, headers: { authorization: `Bearer ${token}` } })).status;
      expect(await statusOf('GET', 'undefined')).toBe(401);
      process.env.CRON_SECRET = '';
      expect(await statusOf('GET', '')).toBe(401);
      process.env.CRON_SECRET = 'sesame';
      expect([await statusOf('GET', 'sesame'), await statusOf('POST', 'sesame')]).toEqual([200, 200]);
      expect(await statusOf('GET', 'other')).toBe(401);
    } finally {
      delete process.env.CRON_SECRET;
      await app.close();
    }
  },
);
