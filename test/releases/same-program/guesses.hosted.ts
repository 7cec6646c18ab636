// Programs whose results 1.6.0 changed, because it guessed what they meant. Each has the readings that are right.
import { setTimeout as sleep } from 'node:timers/promises';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DataSource } from 'typeorm';
import { openTransaction } from '../../../libs/queue/src';
import { openPrisma } from '../../support/clients/prisma';
import { gate } from '../../support/until';
import type { Hosted } from '../../support/releases/host.child';
import { openWithHost } from './kept-transactions';
import { letter, openApp } from './small-app';
import { hostPrograms, keep, outcomeOf, stage, storedDeliveries } from './stage';

const refuse = (): Promise<never> => Promise.reject(new RangeError('The card is refused.'));
const countStored = async () => (await storedDeliveries()).length;
const times = <T>(length: number, call: () => Promise<T>) => Promise.all(Array.from({ length }, call));

async function openWithTypeOrm() {
  const opened = await openApp({ imports: [TypeOrmModule.forRoot({ type: 'postgres', url: stage.connection })] });
  return { ...opened, dataSource: opened.app.get(DataSource) };
}

function openKnex(connection = stage.connection) {
  const knex = require('knex')({ client: 'pg', connection, pool: { min: 0, max: 5 } });
  keep({ close: () => knex.destroy() });
  return knex;
}

/** Sends 200 emails at once through an option that joins a busy transaction, and rolls that back. */
async function rollBackBurst() {
  const { EntitySchema, MikroORM } = require('@mikro-orm/postgresql');
  const entity = new EntitySchema({ name: 'Thing', properties: { id: { type: 'number', primary: true } } });
  const { em } = keep(await MikroORM.init({ clientUrl: stage.connection, entities: [entity] }));
  const { queue } = await openApp({ transaction: (run) => em.transactional(run), standaloneCalls: 'transaction' });
  const request = em.transactional(async (tx: any) => {
    await Promise.all([tx.execute('SELECT pg_sleep(0.4)'), times(200, () => outcomeOf(queue.sendMail(letter)))]);
    await refuse();
  });
  await outcomeOf(request);
  return { stored: await countStored() };
}

/** Sends 50 emails while a pool of five is busy, with a role that may open `limit` connections. */
async function burstWithLimit(limit: number) {
  const { client } = stage;
  const role = `${client.database}_limited`;
  await client.query(`CREATE ROLE "${role}" LOGIN PASSWORD 'test' IN ROLE pg_read_all_data, pg_write_all_data`);
  keep({ close: () => client.query(`DROP ROLE "${role}"`) });
  const connection = Object.assign(new URL(stage.connection), { username: role, password: 'test' }).href;
  const knex = openKnex(connection);
  const { queue } = await openApp({
    connection,
    transaction: (run) => knex.transaction(run),
    standaloneCalls: 'direct',
  });
  const busy = await times<any>(5, () => knex.transaction());
  await client.query(`ALTER ROLE "${role}" CONNECTION LIMIT ${limit}`);
  // The pools of workers and operations store no email, and background jobs add to them at any time.
  const sql = `SELECT FROM pg_stat_activity
    WHERE usename = $1 AND application_name NOT IN ('nest-deliveries', 'nest-deliveries operations')`;
  const count = async () => (await client.query(sql, [role])).rows.length;
  const before = await count();
  const emails = times(50, () => outcomeOf(queue.sendMail(letter)));
  await Promise.race([emails, sleep(1_000)]);
  await Promise.all(busy.map((tx) => tx.commit()));
  await emails;
  return { stored: await countStored(), 'two more connections at most': (await count()) <= before + 2 };
}

export const programs = {
  'providers that wrap the transactions of Prisma': {
    right: { wrapping: 'acme', forwarding: 'acme', plain: '' },
    async run() {
      const plain = openPrisma(stage.connection, require);
      keep({ close: () => plain.$disconnect() });
      const withTenant = (open: () => Function) => {
        const $transaction = (work: Function, options: object) =>
          open()(async (tx: any) => (await tx.$executeRawUnsafe(`SET LOCAL app.tenant = 'acme'`), work(tx)), options);
        return new Proxy(plain, { get: (target, name) => (name === '$transaction' ? $transaction : target[name]) });
      };
      const bound = plain.$transaction.bind(plain);
      const clients = {
        forwarding: withTenant(() => bound),
        wrapping: withTenant(() => plain.$transaction.bind(plain)),
        plain,
      };
      await openApp({ providers: Object.entries(clients).map(([provide, useValue]) => ({ provide, useValue })) });
      const readTenant = async (tx: any) =>
        (await tx.$queryRawUnsafe(`SELECT current_setting('app.tenant', true) AS tenant`))[0].tenant;
      const readings: Record<string, unknown> = {};
      for (const [name, client] of Object.entries(clients)) {
        const read = async () => client.$transaction(readTenant, { maxWait: 60_000, timeout: 60_000 });
        readings[name] = await outcomeOf(read());
      }
      return readings;
    },
  },

  'an awaited email with the manager of a runner that has rolled back': {
    right: { outcome: 'TransactionRequiredError', stored: 0 },
    async run() {
      const { dataSource, queue } = await openWithTypeOrm();
      const runner = dataSource.createQueryRunner();
      keep({ close: () => runner.release() });
      await runner.startTransaction();
      await runner.rollbackTransaction();
      await runner.query(`INSERT INTO orders VALUES ('failed')`);
      const outcome = await outcomeOf(queue.sendMail(letter, { tx: runner.manager }).then(() => 'resolved'));
      return { outcome, stored: await countStored() };
    },
  },

  "a rollback of 200 emails, with standaloneCalls: 'transaction'": {
    right: { stored: 0 },
    run: rollBackBurst,
  },

  'an unawaited email in a transaction that ignores a duplicate key': {
    right: { stored: 0 },
    async run() {
      const { dataSource, queue } = await openWithTypeOrm();
      const emails: Promise<unknown>[] = [];
      const request = dataSource.transaction(async (tx) => {
        emails.push(outcomeOf(queue.sendMail(letter, { tx })));
        await outcomeOf(tx.query(`INSERT INTO orders VALUES ('1'), ('1')`));
        emails.push(outcomeOf(queue.sendMail(letter, { tx })));
      });
      // PostgreSQL rolls it back. Its commit rejects if the second email was dropped; up to 1.7.0, it always resolved.
      await outcomeOf(request);
      await Promise.all(emails);
      return { stored: await countStored() };
    },
  },

  'an unawaited email of a transactional method that throws, or has ignored an error': {
    right: { storedWith: [] },
    async run() {
      const storedWith: string[] = [];
      for (const client of ['sequelize', 'knex', 'kysely', 'postgresJs', 'drizzle'] as const) {
        const { host, queue } = await openWithHost(client);
        let email: Promise<unknown> | undefined;
        const send = () => void (email = outcomeOf(queue.sendMail(letter)));
        const methods = {
          async throws() {
            send();
            throw new RangeError('The card is refused.');
          },
          ignores: () => outcomeOf(openTransaction(host.tx).query('SELECT 1 / 0', [])).then(send),
        };
        for (const [name, method] of Object.entries(methods)) {
          await outcomeOf(host.withTransaction(method));
          await email;
          if ((await countStored()) > storedWith.length) storedWith.push(`${client} ${name}`);
        }
      }
      return { storedWith };
    },
  },

  'a savepoint that Knex undoes during the call': {
    right: { stored: 0 },
    async run() {
      const knex = openKnex();
      const { queue } = await openApp();
      for (const statements of [0, 1, 2]) {
        let email: Promise<unknown> | undefined;
        const nested = async (tx: any) => {
          email = outcomeOf(queue.sendMail(letter, { tx }));
          for (let count = 0; count < statements; count++) await tx.raw('SELECT 1');
          await refuse();
        };
        await knex.transaction((tx: any) => outcomeOf(tx.transaction(nested)));
        await email;
      }
      return { stored: await countStored() };
    },
  },

  'a burst on a busy pool, with a role that has 15 connections': {
    right: { stored: 50, 'two more connections at most': true },
    run: () => burstWithLimit(15),
  },

  'a burst on a busy pool, with a role that has no connection left': {
    right: { stored: 50, 'two more connections at most': true },
    run: () => burstWithLimit(5),
  },

  '30 transactions that send emails, with a bound wrapper around obtainMasterConnection': {
    right: { 'all end': true, stored: 30 },
    async run() {
      const { dataSource, queue, recorder } = await openWithTypeOrm();
      const obtain = dataSource.driver.obtainMasterConnection.bind(dataSource.driver);
      dataSource.driver.obtainMasterConnection = async () => await obtain();
      const deadlock = gate();
      let allEnd = true;
      const timer = setTimeout(() => ((allEnd = false), deadlock.open()), 30_000);
      const emails: Promise<unknown>[] = [];
      const send = () => (
        emails.push(recorder.outside(() => queue.sendMail(letter))),
        Promise.race([emails.at(-1), deadlock.passed])
      );
      await times(30, () => dataSource.transaction(send));
      clearTimeout(timer);
      await Promise.all(emails);
      return { 'all end': allEnd, stored: await countStored() };
    },
  },
};

export type ProgramName = keyof typeof programs;
export const programNames = Object.keys(programs) as ProgramName[];

export const start = ([, url]: string[]): Promise<Hosted> => hostPrograms(url!, programs);
