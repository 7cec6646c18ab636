// The libraries use members that other packages don't promise. If a new version dropped one of those below, nothing
// would throw, and a guarantee would end in silence. Each title names the member and the file that relies on it.
/* oxlint-disable no-underscore-dangle -- these are the names in the other packages */
import {
  type CallHandler,
  Controller,
  Get,
  Inject,
  Injectable,
  Module,
  type Type,
  Req,
  UseInterceptors,
} from '@nestjs/common';
import {
  APP_INTERCEPTOR,
  ApplicationConfig,
  ModulesContainer,
  NestFactory,
  Reflector,
  RouterModule,
} from '@nestjs/core';
import { RouteConfig } from '@nestjs/platform-fastify';
import { NodeRouter } from '@nestjs/platform-node';
import { ScheduleModule } from '@nestjs/schedule';
import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { createTransport } from 'nodemailer';
import { map } from 'rxjs';
import { openers } from '../support/clients/clients';
import { useApp } from '../support/fixture';

const fixture = useApp({ database: 'shared' });
const clients = openers(require);

/** Opens a database client on a pool of one connection. `root` is the client outside a transaction. */
async function open(name: keyof typeof clients) {
  const client = fixture.keep(await clients[name](fixture.database.url));
  return {
    root: client.outside[0]![0] as any,
    transaction: (work: (tx: any) => unknown): Promise<any> => client.transaction(async (tx) => work(tx)),
  };
}

/** Starts a Nest application that has only these modules. */
async function startNest(...imports: any[]) {
  @Module({ imports })
  class Root {}
  return fixture.keep(await NestFactory.createApplicationContext(Root, { logger: false, abortOnError: false }));
}

describe('pg', () => {
  it('client.release is a new function for each checkout (clients/pg.ts)', async () => {
    const { transaction } = await open('pg');
    const checkOut = () => transaction((client) => ({ client, release: client.release }));
    const first = await checkOut();
    const second = await checkOut();
    expect(second.client).toBe(first.client);
    expect(second.release).not.toBe(first.release);
  });

  it.each<[keyof typeof clients, (tx: any) => any, (tx: any) => unknown]>([
    ['typeorm', (tx) => tx.queryRunner.connect(), (tx) => tx.query('SELECT 1')],
    ['knex', (tx) => tx.client.acquireConnection(), (tx) => tx.raw('SELECT 1')],
    ['drizzle', (tx) => tx.session.client, (tx) => tx.execute('SELECT 1')],
    [
      'sequelize',
      (tx) => tx.connection ?? tx.getConnection(),
      (tx) => tx.sequelize.query('SELECT 1', { transaction: tx }),
    ],
  ])(
    'a replaced client.query sees the statements and the commit of %s (clients/pg.ts)',
    async (name, clientOf, select) => {
      const { transaction } = await open(name);
      const query = await transaction(async (tx) => {
        const spy = jest.spyOn(await clientOf(tx), 'query');
        await select(tx);
        return spy;
      });
      const texts = query.mock.calls.map(([first]: any[]) => first.text ?? first);
      expect(texts).toEqual(['SELECT 1', expect.stringMatching(/^commit/i)]);
    },
  );

  it("client.processID is the backend's process (host-connection.ts)", async () => {
    const { transaction } = await open('pg');
    await transaction(async (client) => {
      expect((await client.query('SELECT pg_backend_pid() AS pid')).rows).toEqual([{ pid: client.processID }]);
    });
  });

  it.each([
    ['commandComplete', { text: 'ROLLBACK' }],
    ['errorMessage', { code: '22012' }],
    ['readyForQuery', { status: 'I' }],
  ])('client.connection emits %s (pg-replies.ts)', async (event, reply) => {
    const { transaction } = await open('pg');
    const listener = jest.fn();
    await transaction(async (client) => {
      client.connection.on(event, listener);
      await client.query('SELECT 1 / 0').catch(() => undefined);
    });
    expect(listener).toHaveBeenCalledWith(expect.objectContaining(reply));
  });
});

describe('TypeORM', () => {
  it('driver.master is the pool, with its options and counts (reserve.ts)', async () => {
    const { root, transaction } = await open('typeorm');
    await transaction(() => {
      expect(root.driver.master).toMatchObject({ options: { max: 1 }, totalCount: 1, idleCount: 0, waitingCount: 0 });
    });
  });

  it('queryRunner.driver.obtainMasterConnection takes a connection from driver.master at once (reserve.ts)', async () => {
    const { root } = await open('typeorm');
    const master = (await open('pg')).root;
    const driver = Object.create(root.driver, { master: { value: master } });
    const connecting = driver.obtainMasterConnection();
    const countAtOnce = master.totalCount;
    const [connection, release] = await connecting;
    release();
    const runner = Object.assign(root.createQueryRunner('master'), { driver });
    fixture.onCleanup(() => runner.release());
    expect(countAtOnce).toBe(1);
    expect(await runner.connect()).toBe(connection);
  });

  it('queryRunner.transactionDepth counts levels, and decides what a commit ends (typeorm/adapter.ts)', async () => {
    const { transaction } = await open('typeorm');
    const runner = await transaction(async ({ queryRunner }) => {
      await queryRunner.startTransaction();
      expect(queryRunner.transactionDepth).toBe(2);
      return Object.assign(queryRunner, { transactionDepth: 1 });
    });
    expect(runner.isTransactionActive).toBe(false);
  });

  it('savepoints are named typeorm_<depth> (transaction-levels.ts)', async () => {
    const { root, transaction } = await open('typeorm');
    const texts: string[] = [];
    root.subscribers.push({ beforeQuery: ({ query }: any) => void texts.push(query) });
    await transaction((tx) => tx.transaction(async () => undefined));
    expect(texts).toContain('SAVEPOINT typeorm_1');
  });
});

describe('Knex', () => {
  it('connection.__knexTxId changes with each transaction (knex.ts)', async () => {
    const { transaction } = await open('knex');
    const readId = () => transaction(async (tx) => (await tx.client.acquireConnection()).__knexTxId);
    expect(await readId()).not.toBe(await readId());
  });

  it("raw.client processes that statement's response (knex.ts)", async () => {
    const raw = (await open('knex')).root.raw('SELECT 1');
    raw.client = Object.create(raw.client, { postProcessResponse: { value: () => 'replaced' } });
    expect(await raw).toBe('replaced');
  });
});

describe('Postgres.js', () => {
  it('query.handle passes an awaited query to query.handler, and sets query.executed (postgres-js.ts)', async () => {
    const { transaction } = await open('postgresJs');
    await transaction(async (sql) => {
      const query = sql`SELECT 1`;
      const handle = jest.spyOn(query, 'handle');
      const handler = Object.assign(jest.fn(query.handler), query.handler);
      query.handler = handler;
      expect(query.executed).toBe(false);
      await query;
      expect(handle).toHaveBeenCalled();
      expect(handler).toHaveBeenCalledTimes(1);
      expect(query.executed).toBe(true);
    });
  });

  it('query.cursorFn marks a cursor (postgres-js.ts)', async () => {
    const query = (await open('postgresJs')).root`SELECT 1`;
    expect(query.cursorFn).toBeFalsy();
    await query.cursor(() => undefined);
    expect(query.cursorFn).toBeTruthy();
  });

  it("Drizzle's session.client is the transaction's sql, and can be replaced (drizzle.ts)", async () => {
    const { transaction } = await open('drizzleOnPostgresJs');
    await transaction(async (tx) => {
      const { savepoint, typed, unsafe } = tx.session.client;
      expect([typeof savepoint, typeof typed]).toEqual(['function', 'function']);
      tx.session.client = { unsafe: jest.fn(unsafe) };
      await tx.execute('SELECT 1');
      expect(tx.session.client.unsafe).toHaveBeenCalledTimes(1);
    });
  });
});

it.each<[keyof typeof clients, string, (client: any) => unknown]>([
  ['prisma', '_engine', (client) => client._engine],
  ['knex', 'client.config', ({ client }) => client.config],
  ['drizzle', 'session.dialect', ({ session }) => session.dialect],
  ['kysely', 'getExecutor().adapter', (client) => client.getExecutor().adapter],
  ['postgresJs', 'sql.array', (sql) => sql.array],
])('%s: %s tells which client a transaction belongs to (its adapter)', async (name, _, markOf) => {
  const { root, transaction } = await open(name);
  const other = await open(name);
  const mark = await transaction(markOf);
  expect([mark === markOf(root), mark === markOf(other.root)]).toEqual([true, false]);
});

describe('Prisma 6 and 7', () => {
  it('_activeProvider names the database (prisma/adapter.ts)', async () => {
    expect((await open('prisma')).root._activeProvider).toMatch(/^postgres/);
  });

  it('_extensions tells an extended client and its transactions from the plain one (prisma/adapter.ts)', async () => {
    const { root } = await open('prisma');
    const extended = root.$extends({ name: 'audit' });
    const mark = await extended.$transaction(async (tx: any) => tx._extensions);
    expect([mark === extended._extensions, mark === root._extensions]).toEqual([true, false]);
  });

  it("an operation's Symbol.toStringTag is PrismaPromise (prisma/proxies.ts)", async () => {
    expect((await open('prisma')).root.account.findMany()[Symbol.toStringTag]).toBe('PrismaPromise');
  });
});

it('Sequelize: transaction.finished is set once it has ended (sequelize.ts)', async () => {
  const tx = await (await open('sequelize')).root.transaction();
  const whileOpen = tx.finished;
  await tx.rollback();
  expect([whileOpen, tx.finished]).toEqual([undefined, expect.anything()]);
});

describe('MikroORM', () => {
  const { EntitySchema, MikroORM } = require('@mikro-orm/postgresql');
  const properties = { id: { type: 'number', primary: true }, text: { type: 'string' } };
  const Note = new EntitySchema({ name: 'Note', properties });
  let orm: any;

  beforeAll(async () => {
    await fixture.database.query(`CREATE TABLE note (id serial PRIMARY KEY, text text CHECK (text <> ''))`);
    orm = fixture.keep(await MikroORM.init({ clientUrl: fixture.database.url, entities: [Note] }));
  });

  it('__helper.__identifier marks a new entity whose flush has failed (unit-of-work.ts)', async () => {
    const em = orm.em.fork();
    const note = em.create(Note, { text: '' });
    expect(note.__helper.__identifier).toBeUndefined();
    await expect(em.flush()).rejects.toThrow(/check constraint/);
    expect(note.__helper.__identifier).toBeDefined();
  });

  it('__helper.__originalEntityData has the stored values, and decides what a flush writes (reload.ts)', async () => {
    const em = orm.em.fork();
    const note = em.create(Note, { text: 'stored' });
    await em.flush();
    note.text = 'changed';
    expect(note.__helper.__originalEntityData).toEqual({ id: note.id, text: 'stored' });
    note.__helper.__originalEntityData = { id: note.id, text: 'changed' };
    await em.flush();
    expect(await fixture.database.query('SELECT text FROM note')).toEqual([{ text: 'stored' }]);
  });

  it('__helper.__meta._id identifies the class (reload.ts)', () => {
    expect(orm.em.fork().create(Note, { text: 'new' }).__helper.__meta._id).toEqual(expect.any(Number));
  });
});

describe('typeorm-transactional', () => {
  const library = require('typeorm-transactional');
  const storageDriver = () => require('typeorm-transactional/dist/common').getTransactionalContext();
  let source: any;

  beforeAll(async () => {
    library.initializeTransactionalContext({ storageDriver: library.StorageDriver.ASYNC_LOCAL_STORAGE });
    source = library.addTransactionalDataSource((await open('typeorm')).root);
  });

  it("dataSource['@transactional/data-source'] is its name (typeorm-transactional.ts)", () => {
    expect(source['@transactional/data-source']).toBe('default');
  });

  it('the store of getTransactionalContext().context has layers, and the manager in storage (typeorm-transactional.ts)', async () => {
    await library.runInTransaction(async () => {
      const { layers, storage } = storageDriver().context.getStore();
      const key = [...storage.keys()].find((name) => storage.get(name) === source.manager);
      expect([layers, key]).toEqual([expect.any(Array), expect.stringMatching(/^@transactional\//)]);
    });
  });

  it('getHookInContext finds the same emitter in a method that joins (typeorm-transactional.ts)', async () => {
    const hooks = async () => require('typeorm-transactional/dist/common').getHookInContext(storageDriver());
    const [outer, nested] = await library.runInTransaction(async () => [
      await hooks(),
      await library.runInTransaction(hooks),
    ]);
    expect([outer, nested === outer]).toEqual([expect.objectContaining({ emit: expect.any(Function) }), true]);
  });

  it('getTransactionalContext().run opens each store, and its get finds the manager (typeorm-transactional.ts)', async () => {
    const run = jest.spyOn(storageDriver(), 'run');
    await library.runInTransaction(async () => {
      expect(source.manager.queryRunner).toBeDefined();
      const get = jest.spyOn(storageDriver(), 'get').mockReturnValue(null);
      const { queryRunner } = source.manager;
      get.mockRestore();
      expect(queryRunner).toBeUndefined();
    });
    expect(run).toHaveBeenCalled();
  });
});

describe('nodemailer', () => {
  it('transporter._defaults has the defaults (mailer-transport.ts)', () => {
    const transporter: any = createTransport({ jsonTransport: true }, { from: 'shop@example.com' });
    expect(transporter._defaults).toMatchObject({ from: 'shop@example.com' });
  });

  it('transporter.options has disableFileAccess (mailer-transport.ts)', () => {
    expect(createTransport({ jsonTransport: true, disableFileAccess: true }).options).toMatchObject({
      disableFileAccess: true,
    });
  });

  it.each([
    ['SMTP', { host: '127.0.0.1' }],
    ['SMTP (pool)', { host: '127.0.0.1', pool: true }],
    ['Sendmail', { sendmail: true }],
  ])('transporter.transporter.name can be %s (mailer-rendering.ts)', (name, options) => {
    expect(createTransport(options).transporter.name).toBe(name);
  });

  it('transporter.transporter.version begins with the version of nodemailer (relay-pool.ts)', () => {
    const { version } = createTransport({ host: '127.0.0.1', pool: true }).transporter;
    expect(version.split('[')[0]).toBe(require('nodemailer/package.json').version);
  });
});

describe('@nestjs-modules/mailer', () => {
  const transport = { jsonTransport: true };
  const mail = { to: 'customer@example.com', template: 'welcome' };
  const startMailer = async (options: object): Promise<any> =>
    (await startNest(MailerModule.forRoot({ transport, ...options }))).get(MailerService);

  it("mailerOptions has the module's options (mailer-members.ts)", async () => {
    const options = { defaults: { from: 'shop@example.com' }, sendTimeout: 5_000 };
    expect((await startMailer(options)).mailerOptions).toMatchObject(options);
  });

  it.each<[string, (mailer: any) => any, string | undefined]>([
    ['transporter', (mailer) => mailer.transporter, undefined],
    ['transporters', (mailer) => mailer.transporters.get('bulk'), 'bulk'],
  ])('%s has the transporter that sends (mailer-members.ts)', async (_, transporterOf, transporterName) => {
    const mailer = await startMailer({ transports: { bulk: transport } });
    const sendMail = jest.spyOn(transporterOf(mailer), 'sendMail');
    await mailer.sendMail({ to: mail.to, text: 'Hello', transporterName });
    expect(sendMail).toHaveBeenCalledTimes(1);
  });

  it('mailerOptions.template.adapter.compile can be replaced after the start (mailer-rendering.ts)', async () => {
    const mailer = await startMailer({ template: { adapter: new HandlebarsAdapter() } });
    mailer.mailerOptions.template.adapter.compile = (_: unknown, done: (error: Error) => void) =>
      done(new Error('replaced'));
    await expect(mailer.sendMail(mail)).rejects.toThrow('replaced');
  });

  it('mailerOptions.template.resolver.resolve can be replaced after the start (mailer-rendering.ts)', async () => {
    const mailer = await startMailer({ template: { resolver: { resolve: async () => ({ content: 'Hello' }) } } });
    mailer.mailerOptions.template.resolver.resolve = () => Promise.reject(new Error('replaced'));
    await expect(mailer.sendMail(mail)).rejects.toThrow('replaced');
  });

  it("adapter.config.inlineCssEnabled marks the mailer's own adapters (mailer-rendering.ts)", () => {
    expect(new HandlebarsAdapter()).toHaveProperty('config.inlineCssEnabled', expect.any(Boolean));
  });
});

describe('NestJS', () => {
  it("a NodeRouter's stack has its middleware and tables of routes, and decides what runs (platform-node-router.ts)", () => {
    const ran: string[] = [];
    const step = (name: string) => (_request: unknown, _response: unknown, next: () => void) => (
      ran.push(name),
      next()
    );
    const [first, second] = [step('first'), step('second')];
    const router = new NodeRouter(() => undefined);
    const route = jest.spyOn(router, 'route');
    router.use(first).post('/a', step('a')).post('/b', step('b')).use(second);
    const { stack } = router as any;
    expect(route).toHaveBeenCalledWith('POST', '/a', expect.any(Function));
    expect(stack.map(({ handler }: any) => handler)).toEqual([first, undefined, second]);
    stack[0].handler = step('replaced');
    stack.unshift(stack.pop());
    router({ method: 'POST', url: '/a' } as any, {} as any);
    expect(ran).toEqual(['second', 'replaced', 'a']);
  });

  it("a module's distance, set in a constructor, orders its hooks (lifecycle.module.ts)", async () => {
    const started: number[] = [];
    const destroyed: number[] = [];
    const moduleAt = (distance: number): Type => {
      @Module({})
      class Placed {
        constructor(modules: ModulesContainer) {
          [...modules.values()].find(({ metatype }) => metatype === Placed)!.distance = distance;
        }
        onApplicationBootstrap = () => started.push(distance);
        onModuleDestroy = () => destroyed.push(distance);
      }
      return Placed;
    };
    const app = await startNest(...[2, -1, Infinity, Number.MAX_VALUE].map(moduleAt));
    await app.close();
    expect(started).toEqual([Infinity, Number.MAX_VALUE, 2, -1]);
    expect(destroyed).toEqual(started.toReversed());
  });

  it.each([
    ['self:paramtypes', { param: Reflector }],
    ['self:properties_metadata', { type: Reflector }],
  ])('the metadata %s has what a guard injects (injects-reflector.ts)', (key, entry) => {
    class Guard {
      @Inject(Reflector) readonly property: unknown;
      constructor(@Inject(Reflector) readonly parameter: unknown) {}
    }
    expect(Reflect.getMetadata(key, Guard)).toMatchObject([entry]);
  });

  it("a provider's settlementSignal.completed is false until it is created (missing-init-warning.ts)", async () => {
    const isCompleted = (modules: ModulesContainer): unknown =>
      [...modules.values()].flatMap(({ providers }) => providers.get('early') ?? [])[0]!.settlementSignal!['completed'];
    @Module({ providers: [{ provide: 'early', inject: [ModulesContainer], useFactory: isCompleted }] })
    class Root {}

    const app = await NestFactory.createApplicationContext(Root, { logger: false });

    expect([app.get('early'), isCompleted(app.get(ModulesContainer))]).toEqual([false, true]);
    await app.close();
  });

  it("the metadata __module_path__ has a module's prefix (pages/src/routes.ts)", async () => {
    @Module({})
    class Admin {}
    const app = await startNest(Admin, RouterModule.register([{ path: 'admin', module: Admin }]));
    expect(Reflect.getMetadata(`__module_path__${app.get(ModulesContainer).applicationId}`, Admin)).toBe('/admin');
  });

  it("the metadata __fastify_route_config__ has a route's config (early-bodies.ts)", () => {
    class Routes {
      @RouteConfig({ isMarked: true })
      receive(this: void): void {}
    }
    expect(Reflect.getMetadata('__fastify_route_config__', Routes.prototype.receive)).toEqual({ isMarked: true });
  });

  it('the metadata __routeArguments__ lists @Req() as 0:0 (route.interceptor.ts)', () => {
    class Routes {
      read(@Req() _request: unknown): void {}
    }
    expect(Object.keys(Reflect.getMetadata('__routeArguments__', Routes, 'read'))).toEqual(['0:0']);
  });

  it('addGlobalInterceptor, in a constructor, puts a class outermost in its own module only (route.interceptor.ts)', async () => {
    const wrapIn = (name: string) => (_: unknown, next: CallHandler) =>
      next.handle().pipe(map((text) => `${name}(${text})`));
    @Injectable()
    class Ours {
      constructor(config: ApplicationConfig) {
        config.addGlobalInterceptor(Ours as never);
      }
      intercept = wrapIn('ours');
    }
    @Controller('application')
    class ApplicationRoutes {
      @Get()
      read() {
        return 'route';
      }
    }
    @Controller('library')
    @UseInterceptors(Ours)
    class LibraryRoutes extends ApplicationRoutes {}
    @Module({ controllers: [LibraryRoutes] })
    class Library {}
    const theirs = { provide: APP_INTERCEPTOR, useValue: { intercept: wrapIn('theirs') } };
    @Module({ imports: [Library], controllers: [ApplicationRoutes], providers: [theirs] })
    class Root {}
    const app = fixture.keep(await NestFactory.create(Root, { logger: false, abortOnError: false }));
    await app.listen(0, '127.0.0.1');
    const read = async (path: string) => (await fetch(`${await app.getUrl()}/${path}`)).text();
    expect([await read('library'), await read('application')]).toEqual(['ours(theirs(ours(route)))', 'theirs(route)']);
  });

  it('the token SCHEDULE_MODULE_OPTIONS has the options of ScheduleModule (cron-differences.ts)', async () => {
    const app = await startNest(ScheduleModule.forRoot({ cronJobs: false }));
    expect(app.get('SCHEDULE_MODULE_OPTIONS')).toMatchObject({ cronJobs: false });
  });
});
