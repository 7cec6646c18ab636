import { EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { drizzle } from 'drizzle-orm/node-postgres';
import createKnex from 'knex';
import { Kysely, PostgresDialect } from 'kysely';
import { Pool } from 'pg';
import postgres from 'postgres';
import { DataTypes, Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { openPrisma } from '../support/clients/prisma';
import { Letters } from '../support/channels/letters';
import { type DeliveriesApp, startDeliveriesApp } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import * as documented from './fragments/recording';
import { Account } from './quick-start/account.entity';

// Runs the call that docs/reference/transactions.md names for each database client.

let database: TestDatabase;
let app: DeliveriesApp;

beforeAll(async () => {
  database = await createTestDatabase();
  await database.query('CREATE TABLE account (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), handle text NOT NULL)');
  app = await startDeliveriesApp(database.url, [Letters], { workers: 0 });
});

afterAll(async () => {
  await app.close();
  await database.drop();
});

const pool = (): Pool => new Pool({ connectionString: database.url, max: 1 });

async function closing(work: Promise<void>, close: () => Promise<unknown>): Promise<void> {
  try {
    await work;
  } finally {
    await close();
  }
}

/** Calls the documented function, and closes the client. */
const clients: Record<string, (handle: string) => Promise<unknown>> = {
  async TypeORM(handle) {
    const source = await new DataSource({ type: 'postgres', url: database.url, entities: [Account] }).initialize();
    await closing(documented.withTypeOrm(app.recorder, source, handle), () => source.destroy());
  },
  async Prisma(handle) {
    const prisma = openPrisma(database.url, require);
    await closing(documented.withPrisma(app.recorder, prisma, handle), () => prisma.$disconnect());
  },
  async Drizzle(handle) {
    const client = pool();
    await closing(documented.withDrizzle(app.recorder, drizzle(client), handle), () => client.end());
  },
  async Kysely(handle) {
    const db = new Kysely<any>({ dialect: new PostgresDialect({ pool: pool() }) });
    await closing(documented.withKysely(app.recorder, db, handle), () => db.destroy());
  },
  async Knex(handle) {
    const knex = createKnex({ client: 'pg', connection: database.url });
    await closing(documented.withKnex(app.recorder, knex, handle), () => knex.destroy());
  },
  async MikroORM(handle) {
    const properties = {
      id: { type: 'uuid', primary: true, defaultRaw: 'gen_random_uuid()' },
      handle: { type: 'text' },
    };
    const entity = new EntitySchema<any>({ name: 'Account', tableName: 'account', properties });
    const orm = await MikroORM.init({ clientUrl: database.url, entities: [entity] });
    await closing(documented.withMikroOrm(app.recorder, orm.em.fork(), handle), () => orm.close());
  },
  async Sequelize(handle) {
    const sequelize = new Sequelize(database.url, { logging: false });
    const id = { type: DataTypes.UUID, primaryKey: true, defaultValue: sequelize.literal('gen_random_uuid()') };
    const attributes = { id, handle: DataTypes.TEXT };
    const AccountModel: any = sequelize.define('account', attributes, { tableName: 'account', timestamps: false });
    const models = { sequelize, AccountModel };
    await closing(documented.withSequelize(app.recorder, models, handle), () => sequelize.close());
  },
  async pg(handle) {
    const client = pool();
    await closing(documented.withPg(app.recorder, client, handle), () => client.end());
  },
  async 'Postgres.js'(handle) {
    const sql = postgres(database.url);
    await closing(documented.withPostgresJs(app.recorder, sql, handle), () => sql.end());
  },
};

test.each(Object.keys(clients))('the example for %s records an event with the account, or neither', async (name) => {
  const written = (): Promise<object[]> =>
    database.query(
      `SELECT FROM deliveries.events e JOIN account a ON a.id::text = e.payload->>'accountId' WHERE a.handle = $1`,
      [name],
    );
  await clients[name]!(name);
  expect(await written()).toHaveLength(1);
  const failing = jest.spyOn(app.recorder, 'record').mockRejectedValueOnce(new Error('lost'));
  await expect(clients[name]!(name)).rejects.toThrow('lost');
  failing.mockRestore();
  expect(await database.query('SELECT FROM account WHERE handle = $1', [name])).toHaveLength(1);
});

test('the examples for another client and for a batch record events', async () => {
  const client = await pool().connect();
  await client.query('BEGIN');
  await documented.withAnother(app.recorder, {
    execute: async (statement, parameters) => (await client.query(statement, parameters)).rows,
  });
  await client.query('COMMIT');
  client.release(true);
  const prisma = openPrisma(database.url, require);
  await documented.inABatch(app.recorder, prisma, [{ order: 1 }, { order: 2 }]);
  await prisma.$disconnect();
  const events = await database.query(`SELECT type, count(*)::int FROM deliveries.events GROUP BY 1 ORDER BY 1`);
  expect(events).toEqual(
    expect.arrayContaining([
      { type: 'account_created', count: 1 + Object.keys(clients).length },
      { type: 'order_changed', count: 2 },
    ]),
  );
});

describe('a nested transaction of Prisma 7 that fails', () => {
  const fail = () => Promise.reject(new Error('The other work fails'));

  /** Runs `work` in a nested transaction, commits the outer one, and counts the stored events. */
  async function countStored(type: string, work: (record: () => Promise<unknown>) => Promise<unknown>) {
    const prisma = openPrisma(database.url, require);
    await prisma.$transaction(async (tx: any) => {
      let recording: Promise<unknown> | undefined;
      const nested = tx.$transaction((inner: any) => work(() => (recording = app.recorder.record(inner, { type }))));
      await expect(nested).rejects.toThrow('The other work fails');
      await recording;
    });
    await prisma.$disconnect();
    return (await database.query('SELECT FROM deliveries.events WHERE type = $1', [type])).length;
  }

  test('undoes a record that was awaited first', async () => {
    expect(await countStored('awaited', (record) => record().then(fail))).toBe(0);
  });

  // docs/reference/transactions.md lists this exception. Remove it there if this test fails.
  test('keeps a record that ran in parallel', async () => {
    expect(await countStored('parallel', (record) => Promise.all([record(), fail()]))).toBe(1);
  });
});
