// Applications with each database client. They use only the public API, so that they also run on the code of a release.
import { type DynamicModule, type INestApplicationContext, Module } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { ClsPluginTransactional, Propagation, TransactionHost } from '@nestjs-cls/transactional';
import type { DeliveriesOptions } from 'nest-deliveries';
import { ClsModule } from 'nestjs-cls';
import { Pool } from 'pg';
import { DataSource, EntitySchema } from 'typeorm';
import { openPrisma } from '../../clients/prisma';

export const accountTable = 'CREATE TABLE account (id uuid DEFAULT gen_random_uuid(), handle text PRIMARY KEY)';

export interface Setup {
  readonly imports?: DynamicModule[];
  readonly options?: DeliveriesOptions;
  /** Inserts an account with the client's own API. */
  readonly insert: (tx: any, handle: string) => PromiseLike<unknown>;
  /** With a transaction package: what its services write through, without getting a `tx`. */
  readonly current?: (app: INestApplicationContext) => unknown;
  readonly requiresNew?: (app: INestApplicationContext, work: () => Promise<void>) => Promise<void>;
  readonly close?: () => unknown;
}

const max = 10;
const insertSql = (handle: string): string => `INSERT INTO account (handle) VALUES ('${handle}')`;
const query: Setup['insert'] = (tx, handle) => tx.query(insertSql(handle));
const execute: Setup['insert'] = (tx, handle) => tx.execute(insertSql(handle));
/** Without the option `transaction`, and in the mode `separate`, `tx` is a client of `pg`. */
const orPg =
  (insert: Setup['insert']): Setup['insert'] =>
  (tx, handle) =>
    ('escapeLiteral' in tx ? query : insert)(tx, handle);
const create: Setup['insert'] = (tx, handle) => tx.account.create({ data: { handle } });
const patient = { timeout: 60_000, maxWait: 60_000 };

/** As the manual of `pg` asks for. */
const poolAt = (url: string): Pool => new Pool({ connectionString: url, max }).on('error', () => undefined);
const postgresAt = (url: string): any => {
  const postgres = require('postgres');
  return (postgres.default ?? postgres)(url, { max, onnotice: () => undefined });
};

const Account = new EntitySchema({ name: 'account', columns: { handle: { type: String, primary: true } } });

function typeOrm(url: string, prepare = (source: DataSource): DataSource => source): Setup {
  const database = TypeOrmModule.forRootAsync({
    useFactory: () => ({ type: 'postgres', url, entities: [Account], poolSize: max, retryAttempts: 0 }),
    dataSourceFactory: async (options) => prepare(new DataSource(options!)),
  });
  return { imports: [database], insert: (tx, handle) => tx.insert(Account, { handle }) };
}

function inOption(
  url: string,
  transaction: DeliveriesOptions['transaction'],
  insert: Setup['insert'],
  close: Setup['close'],
): Setup {
  return { options: { connection: url, transaction }, insert, close };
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
  };
}

export const clients = {
  pg: (url) => ({ options: { connection: url }, insert: query }),
  TypeORM: (url) => typeOrm(url),
  Prisma(url) {
    const prisma = openPrisma(url, require, undefined, max);
    return inOption(
      url,
      (run) => prisma.$transaction(run, patient),
      create,
      () => prisma.$disconnect(),
    );
  },
  Drizzle(url) {
    const db = require('drizzle-orm/node-postgres').drizzle({ client: poolAt(url) });
    return inOption(
      url,
      (run) => db.transaction(run),
      execute,
      () => db.$client.end(),
    );
  },
  'Drizzle on Postgres.js'(url) {
    const db = require('drizzle-orm/postgres-js').drizzle({ client: postgresAt(url) });
    return inOption(
      url,
      (run) => db.transaction(run),
      execute,
      () => db.$client.end({ timeout: 1 }),
    );
  },
  'Postgres.js'(url) {
    const sql = postgresAt(url);
    const insert: Setup['insert'] = (tx, handle) => tx`INSERT INTO account (handle) VALUES (${handle})`;
    return inOption(
      url,
      (run) => sql.begin(run),
      insert,
      () => sql.end({ timeout: 1 }),
    );
  },
  Kysely(url) {
    const { Kysely, PostgresDialect } = require('kysely');
    const db = new Kysely({ dialect: new PostgresDialect({ pool: poolAt(url) }) });
    const insert: Setup['insert'] = (tx, handle) => tx.insertInto('account').values({ handle }).execute();
    return inOption(
      url,
      (run) => db.transaction().execute(run),
      insert,
      () => db.destroy(),
    );
  },
  Knex(url) {
    const knex = require('knex')({ client: 'pg', connection: url, pool: { min: 0, max } });
    const insert: Setup['insert'] = (tx, handle) => tx('account').insert({ handle });
    return inOption(
      url,
      (run) => knex.transaction(run),
      insert,
      () => knex.destroy(),
    );
  },
  Sequelize(url) {
    const sequelize = new (require('sequelize').Sequelize)(url, { logging: false, pool: { max } });
    const insert: Setup['insert'] = (transaction, handle) => sequelize.query(insertSql(handle), { transaction });
    return inOption(
      url,
      (run) => sequelize.transaction(run),
      insert,
      () => sequelize.close(),
    );
  },
  async MikroORM(url) {
    const mikro = require('@mikro-orm/postgresql');
    const entity = new mikro.EntitySchema({
      name: 'Account',
      properties: { handle: { type: 'string', primary: true } },
    });
    const orm = await mikro.MikroORM.init({ clientUrl: url, entities: [entity], pool: { min: 0, max } });
    const insert: Setup['insert'] = (em, handle) => em.insert('Account', { handle });
    return inOption(
      url,
      (run) => orm.em.fork().transactional(run),
      insert,
      () => orm.close(true),
    );
  },
  'typeorm-transactional'(url) {
    const library: typeof import('typeorm-transactional') = require('typeorm-transactional');
    library.initializeTransactionalContext({ storageDriver: library.StorageDriver.ASYNC_LOCAL_STORAGE });
    library.deleteDataSourceByName('default');
    return {
      ...typeOrm(url, library.addTransactionalDataSource),
      current: (app) => app.get(DataSource).manager,
      requiresNew: async (_, work) => library.runInTransaction(work, { propagation: library.Propagation.REQUIRES_NEW }),
    };
  },
  'nestjs-cls with TypeORM'(url) {
    const { TransactionalAdapterTypeOrm } = require('@nestjs-cls/transactional-adapter-typeorm');
    return withHost(typeOrm(url), new TransactionalAdapterTypeOrm({ dataSourceToken: DataSource }));
  },
  'nestjs-cls with Prisma'(url) {
    const { TransactionalAdapterPrisma } = require('@nestjs-cls/transactional-adapter-prisma');
    const prisma = openPrisma(url, require, undefined, max);
    const adapter = new TransactionalAdapterPrisma({ prismaInjectionToken: 'client', defaultTxOptions: patient });
    return withHost(
      inOption(url, undefined, orPg(create), () => prisma.$disconnect()),
      adapter,
      prisma,
    );
  },
  'nestjs-cls with Drizzle'(url) {
    const { TransactionalAdapterDrizzleOrm } = require('@nestjs-cls/transactional-adapter-drizzle-orm');
    const db = require('drizzle-orm/node-postgres').drizzle({ client: poolAt(url) });
    const adapter = new TransactionalAdapterDrizzleOrm({ drizzleInstanceToken: 'client' });
    return withHost(
      inOption(url, undefined, orPg(execute), () => db.$client.end()),
      adapter,
      db,
    );
  },
} satisfies Record<string, (url: string) => Setup | Promise<Setup>>;

export type ClientName = keyof typeof clients;
