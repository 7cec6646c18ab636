// Applications with each database client. They use only the public API, so that they also run on the code of a release.
import { type DynamicModule, type INestApplicationContext, Module } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { ClsPluginTransactional, Propagation, TransactionHost } from '@nestjs-cls/transactional';
import type { DeliveriesOptions } from 'nest-deliveries';
import { ClsModule } from 'nestjs-cls';
import { DataSource, EntitySchema, Repository } from 'typeorm';
import {
  type ClientName as TableName,
  clientNames,
  type ClientTitle,
  openAsApplication,
} from '../../../../../support/clients/clients';
import { openPrisma } from '../../../../../support/clients/prisma';
import { type DatabaseClient, databaseClients, patiently, poolOf } from '../../../../../support/clients/table';

export const accountTable = 'CREATE TABLE account (id uuid DEFAULT gen_random_uuid(), handle text PRIMARY KEY)';

export interface Setup {
  readonly imports?: DynamicModule[];
  readonly options?: DeliveriesOptions;
  /** Inserts an account with the client's own API. */
  readonly insert: (tx: any, handle: string) => PromiseLike<unknown>;
  /** With a transaction package: what its services write through, without getting a `tx`. */
  readonly current?: (app: INestApplicationContext) => unknown;
  readonly requiresNew?: (app: INestApplicationContext, work: () => Promise<void>) => Promise<void>;
  readonly notSupported?: (app: INestApplicationContext, work: () => Promise<void>) => Promise<void>;
  /** Runs `work` like a method with `@Transactional()`. */
  readonly transactional?: (app: INestApplicationContext, work: () => Promise<unknown>) => Promise<unknown>;
  /** The client that the option `transaction` uses. */
  readonly root?: any;
  readonly close?: () => unknown;
}

const insertSql = (handle: string): string => `INSERT INTO account (handle) VALUES ('${handle}')`;
const query: Setup['insert'] = (tx, handle) => tx.query(insertSql(handle));
/** Without the option `transaction`, and in the mode `separate`, `tx` is a client of `pg`. */
const orPg =
  (insert: Setup['insert']): Setup['insert'] =>
  (tx, handle) =>
    ('escapeLiteral' in tx ? query : insert)(tx, handle);

export const Account = new EntitySchema({ name: 'account', columns: { handle: { type: String, primary: true } } });

function typeOrm(url: string, max: number, prepare = (source: DataSource): DataSource => source): Setup {
  const database = TypeOrmModule.forRootAsync({
    useFactory: () => ({ type: 'postgres', url, entities: [Account], poolSize: max, retryAttempts: 0 }),
    dataSourceFactory: async (options) => prepare(new DataSource(options!)),
  });
  return { imports: [database], insert: (tx, handle) => tx.insert(Account, { handle }) };
}

/** An application whose option `transaction` uses a client of the table. */
async function inOption(name: TableName, url: string, max: number): Promise<Setup> {
  const { run, insertAccount }: DatabaseClient = databaseClients[name];
  const { root, transaction, close } = await openAsApplication(name, url, max);
  const insert: Setup['insert'] = insertAccount ?? ((tx, handle) => run(tx, insertSql(handle)));
  return { options: { connection: url, transaction, standaloneCalls: 'direct' }, insert, close, root };
}

@Module({})
class ClientModule {}

function withHost(setup: Setup, adapter: any, client?: unknown): Setup {
  const provided = {
    module: ClientModule,
    global: true,
    providers: [{ provide: 'client', useValue: client }],
    exports: ['client'],
  };
  const cls = ClsModule.forRoot({ global: true, plugins: [new ClsPluginTransactional({ adapter })] });
  return {
    ...setup,
    imports: [...(setup.imports ?? []), provided, cls],
    current: (app) => app.get(TransactionHost).tx,
    requiresNew: (app, work) => app.get(TransactionHost).withTransaction(Propagation.RequiresNew, work),
    notSupported: (app, work) => app.get(TransactionHost).withTransaction(Propagation.NotSupported, work),
    transactional: (app, work) => app.get(TransactionHost).withTransaction(work),
  };
}

/** @param max connections */
type Open = (url: string, max: number) => Setup | Promise<Setup>;

/** With these clients, the module opens its transactions without the option `transaction`. */
const withoutOption: Partial<Record<TableName, Open>> = {
  pg: (url) => ({ options: { connection: url }, insert: query }),
  typeorm: (url, max) => typeOrm(url, max),
};

const alone = clientNames.map((name): [string, Open] => [
  databaseClients[name].title,
  withoutOption[name] ?? ((url, max) => inOption(name, url, max)),
]);

const packages = {
  'typeorm-transactional'(url, max) {
    const library: typeof import('typeorm-transactional') = require('typeorm-transactional');
    library.initializeTransactionalContext({ storageDriver: library.StorageDriver.ASYNC_LOCAL_STORAGE });
    library.deleteDataSourceByName('default');
    return {
      ...typeOrm(url, max, library.addTransactionalDataSource),
      // Version 0.1 patches only repositories.
      current: (app) =>
        ('manager' in Repository.prototype ? app.get(DataSource) : app.get(DataSource).getRepository(Account)).manager,
      requiresNew: async (_, work) => library.runInTransaction(work, { propagation: library.Propagation.REQUIRES_NEW }),
      notSupported: async (_, work) =>
        library.runInTransaction(work, { propagation: library.Propagation.NOT_SUPPORTED }),
      transactional: async (_, work) => library.runInTransaction(work),
    };
  },
  'nestjs-cls with TypeORM'(url, max) {
    const { TransactionalAdapterTypeOrm } = require('@nestjs-cls/transactional-adapter-typeorm');
    return withHost(typeOrm(url, max), new TransactionalAdapterTypeOrm({ dataSourceToken: DataSource }));
  },
  'nestjs-cls with Prisma'(url, max) {
    const { TransactionalAdapterPrisma } = require('@nestjs-cls/transactional-adapter-prisma');
    const prisma = openPrisma(url, require, undefined, max).$extends({
      model: {
        account: {
          signUp(this: any, handle: string) {
            return this.create({ data: { handle } });
          },
        },
      },
    });
    const adapter = new TransactionalAdapterPrisma({ prismaInjectionToken: 'client', defaultTxOptions: patiently });
    return withHost(
      {
        options: { connection: url },
        insert: orPg(databaseClients.prisma.insertAccount),
        close: () => prisma.$disconnect(),
      },
      adapter,
      prisma,
    );
  },
  'nestjs-cls with Drizzle'(url, max) {
    const { TransactionalAdapterDrizzleOrm } = require('@nestjs-cls/transactional-adapter-drizzle-orm');
    const { pgTable, text } = require('drizzle-orm/pg-core');
    const account = pgTable('account', { handle: text() });
    const db = require('drizzle-orm/node-postgres').drizzle({ client: poolOf(require, url, max), schema: { account } });
    const adapter = new TransactionalAdapterDrizzleOrm({ drizzleInstanceToken: 'client' });
    return withHost(
      {
        options: { connection: url },
        insert: orPg((tx, handle) => tx.insert(account).values({ handle })),
        close: () => db.$client.end(),
      },
      adapter,
      db,
    );
  },
} satisfies Record<string, Open>;

/** A position decides a seed. So the packages stay behind the first ten clients, however many follow. */
export const clients = Object.fromEntries(alone.toSpliced(10, 0, ...Object.entries(packages))) as Record<
  ClientTitle | keyof typeof packages,
  Open
>;

/**
 * Adds nestjs-cls to a client that has the option `transaction`, with an adapter that opens transactions in the same
 * way.
 */
function withOwnAdapter(setup: Setup): Setup {
  const optionsFactory = (root: unknown): object => ({
    getFallbackInstance: () => root,
    wrapWithTransaction: async (_: unknown, work: () => Promise<unknown>, setTx: (tx: unknown) => void) =>
      await setup.options!.transaction!((tx: unknown) => (setTx(tx), work())),
  });
  return withHost(setup, { connectionToken: 'client', optionsFactory }, setup.root);
}

/** The further ones differ from {@link clients} only in work that outlives its callback. */
export const allClients = {
  ...clients,
  'nestjs-cls with Drizzle on Postgres.js': async (url, max) =>
    withOwnAdapter(await clients['Drizzle on Postgres.js'](url, max)),
  'nestjs-cls with Kysely': async (url, max) => withOwnAdapter(await clients.Kysely(url, max)),
  // Here the option goes through the host.
  async 'nestjs-cls with Knex'(url, max) {
    let host: TransactionHost<any>;
    const providers = [
      { provide: 'host', inject: [TransactionHost], useFactory: (each: typeof host) => (host = each) },
    ];
    const options: DeliveriesOptions = {
      connection: url,
      transaction: (run) => host.withTransaction(() => run(host.tx)),
      standaloneCalls: 'transaction',
    };
    const setup = withOwnAdapter(await clients.Knex(url, max));
    return { ...setup, imports: [...setup.imports!, { module: ClientModule, providers }], options };
  },
} satisfies Record<string, Open>;

export type ClientName = keyof typeof allClients;

export const withPackage = (Object.keys(allClients) as ClientName[]).filter((name) => /cls|transactional/.test(name));
