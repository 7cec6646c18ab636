// Programs of 1.6.0 whose calls meet the end of a transaction, a locked key or a limit of connections.
import { setTimeout as sleep } from 'node:timers/promises';
import { getDataSourceToken, TypeOrmModule } from '@nestjs/typeorm';
import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { ClsModule } from 'nestjs-cls';
import { DataSource, type ReplicationMode } from 'typeorm';
import { openers } from '../../support/clients/clients';
import { gate } from '../../support/until';
import { letter, openApp } from './small-app';
import { column, createRole, endOf, keep, outcomeOf, stage, storedDeliveries } from './stage';

const orderPaid = deliveryEvent<string>('order_paid');

class Ledger {
  @DeliveryHandler(orderPaid, { name: 'ledger', orderingKey: (account) => account })
  book(): void {}
}

const typeorm = () => TypeOrmModule.forRoot({ type: 'postgres', url: stage.connection });

function openKnex(max: number) {
  const knex = require('knex')({ client: 'pg', connection: stage.connection, pool: { min: 0, max } });
  keep({ close: () => knex.destroy() });
  return knex;
}

type ClientName = keyof ReturnType<typeof openers>;

/** Starts an application whose `@Transactional()` methods use this client. */
export async function openWithHost(name: ClientName) {
  const client = keep(await openers(require)[name](stage.connection));
  const adapter = {
    connection: {},
    optionsFactory: () => ({
      wrapWithTransaction: (_options: unknown, work: () => Promise<unknown>, setTx: (tx: unknown) => void) =>
        client.transaction((tx) => (setTx(tx), work())),
      getFallbackInstance: () => ({}),
    }),
  };
  const cls = ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] });
  const { app, queue } = await openApp({ imports: [cls] });
  return { queue, host: app.get<TransactionHost<any>>(TransactionHost) };
}

/** A nested transactional method begins three emails as its last step, and a fourth follows its commit. */
export const emailsAtCommitWith = (name: ClientName) => ({
  kept: { outcomes: ['resolved'], stored: 4 },
  async run() {
    const { host, queue } = await openWithHost(name);
    const send = () => endOf(queue.sendMail(letter));
    const template = gate();
    const emails = await host.withTransaction(() =>
      host.withTransaction(async () => [send(), send(), send(), template.passed.then(send)]),
    );
    template.open();
    return { outcomes: [...new Set(await Promise.all(emails))], stored: (await storedDeliveries()).length };
  },
});

const failedRequest = { request: 'QueryFailedError', email: 'resolved', stored: [] };

export const transactionPrograms = {
  'emails that a transactional method on Knex does not await': emailsAtCommitWith('knex'),
  'such emails on Kysely': emailsAtCommitWith('kysely'),
  'such emails on Prisma': emailsAtCommitWith('prisma'),

  "a wrapper of TypeORM's query runners that prepares each transaction": {
    kept: { startCount: 1 },
    async run() {
      const { app, queue } = await openApp({ imports: [typeorm()] });
      const dataSource = app.get(DataSource);
      const create = dataSource.createQueryRunner.bind(dataSource);
      let startCount = 0;
      dataSource.createQueryRunner = (mode) => {
        const runner = create(mode);
        const begin = runner.startTransaction.bind(runner);
        runner.startTransaction = (isolation) => ((startCount += 1), begin(isolation));
        return runner;
      };
      await queue.sendMail(letter);
      return { startCount };
    },
  },

  'a subclass of DataSource that prepares each transaction': {
    kept: { startCount: 1 },
    async run() {
      let startCount = 0;
      class TenantDataSource extends DataSource {
        override createQueryRunner(mode?: ReplicationMode) {
          const runner = super.createQueryRunner(mode);
          const begin = runner.startTransaction.bind(runner);
          runner.startTransaction = (isolation) => ((startCount += 1), begin(isolation));
          return runner;
        }
      }
      const orm = TypeOrmModule.forRootAsync({
        useFactory: () => ({ type: 'postgres', url: stage.connection }),
        dataSourceFactory: async (options) => new TenantDataSource(options!),
      });
      const { queue } = await openApp({ imports: [orm] });
      await queue.sendMail(letter);
      return { startCount };
    },
  },

  'a mail service that nothing awaits, and that passes its tx after the rollback': {
    kept: { dataSource: 'resolved', recorder: 'resolved', stored: [] },
    async run() {
      const { app, queue, recorder } = await openApp({ imports: [typeorm()] });
      const readings: Record<string, unknown> = {};
      for (const [name, client] of Object.entries<any>({ dataSource: app.get(DataSource), recorder })) {
        const template = gate();
        let email: Promise<unknown> | undefined;
        const order = async (tx: any): Promise<void> => {
          email = endOf(template.passed.then(() => queue.sendMail(letter, { tx })));
          throw new RangeError('The card is refused.');
        };
        await outcomeOf(client.transaction(order));
        template.open();
        readings[name] = await email;
      }
      return { ...readings, stored: await storedDeliveries() };
    },
  },

  'a mail service that nothing awaits, while the catch of a failed statement awaits something else': {
    kept: { method: failedRequest, nested: failedRequest, dataSource: failedRequest, recorder: failedRequest },
    async run() {
      const adapter = new TransactionalAdapterTypeOrm({ dataSourceToken: getDataSourceToken() });
      const cls = ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] });
      const { app, queue, recorder } = await openApp({ imports: [typeorm(), cls] });
      const host = app.get<TransactionHost<any>>(TransactionHost);
      const dataSource = app.get(DataSource);
      const transactions: Record<string, (work: (tx: any) => Promise<void>) => Promise<unknown>> = {
        method: (work) => host.withTransaction(() => work(host.tx)),
        nested: (work) => dataSource.transaction((tx) => tx.transaction(work)),
        dataSource: (work) => dataSource.transaction(work),
        recorder: (work) => recorder.transaction(work),
      };
      const readings: Record<string, unknown> = {};
      for (const [name, transaction] of Object.entries(transactions)) {
        const template = gate();
        let email: Promise<unknown> | undefined;
        const order = async (tx: any): Promise<void> => {
          email = endOf(template.passed.then(() => queue.sendMail(letter, name === 'method' ? {} : { tx })));
          try {
            await tx.query('SELECT 1 / 0');
          } catch (error) {
            template.open();
            // This stands for a report of the error to another service.
            await sleep(100);
            throw error;
          }
        };
        const request = await outcomeOf(transaction(order));
        readings[name] = { request, email: await email, stored: await storedDeliveries() };
      }
      return readings;
    },
  },

  'an email whose error makes its caller roll back to a savepoint of plain SQL': {
    kept: { requests: ['resolved', 'resolved'], orders: ['pg', 'DataSource'], stored: [] },
    async run() {
      const requests: unknown[] = [];
      for (const [client, imports] of Object.entries({ pg: [], DataSource: [typeorm()] })) {
        const { queue, recorder } = await openApp({ imports });
        const order = async (tx: any): Promise<void> => {
          await tx.query('INSERT INTO orders VALUES ($1)', [client]);
          await tx.query('SAVEPOINT extras');
          try {
            await Promise.allSettled([tx.query('SELECT 1 / 0')]);
            await queue.sendMail(letter, { tx });
          } catch {
            await tx.query('ROLLBACK TO SAVEPOINT extras');
          }
        };
        requests.push(await endOf(recorder.transaction(order)));
      }
      const orders = await column(`DELETE FROM orders WHERE id IN ('DataSource', 'pg') RETURNING id`);
      return { requests, orders, stored: await storedDeliveries() };
    },
  },

  'calls beside the full pool of the option transaction while two others wait for a locked key': {
    kept: { others: ['resolved', 'resolved', 'resolved'], waiting: ['resolved', 'resolved'], stored: 5 },
    async run() {
      const knex = openKnex(1);
      const { queue, recorder } = await openApp({
        transaction: (run) => knex.transaction(run),
        standaloneCalls: 'direct',
        providers: [Ledger],
      });
      const emit = (account: string) => endOf(recorder.emit(orderPaid(account)));
      const waits = `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
      const waiting: Promise<unknown>[] = [];
      const others = await knex.transaction(async (tx: any) => {
        await recorder.record(tx, orderPaid('ada'));
        waiting.push(emit('ada'), emit('ada'));
        while ((await column(waits)).length < 2) await sleep(20);
        const calls = Promise.all([
          emit('bob'),
          endOf(recorder.emit({ type: 'noted' })),
          endOf(queue.sendMail(letter)),
        ]);
        return await Promise.race([calls, sleep(15_000, 'deadlock', { ref: false })]);
      });
      return { others, waiting: await Promise.all(waiting), stored: (await storedDeliveries()).length };
    },
  },

  'a burst of events with the option transaction, and a max of one connection': {
    kept: { outcomes: ['resolved'], connections: 1 },
    async run() {
      const { role, url } = await createRole('GRANT pg_read_all_data, pg_write_all_data TO application');
      const knex = openKnex(1);
      const connection = { connectionString: url, max: 1 };
      const { recorder } = await openApp({
        connection,
        transaction: (run) => knex.transaction(run),
        standaloneCalls: 'direct',
      });
      const outcomes = await Promise.all(Array.from({ length: 10 }, () => endOf(recorder.emit({ type: 'noted' }))));
      const connections = await column(
        `SELECT pid FROM pg_stat_activity WHERE usename = '${role}' AND application_name LIKE '% transactions'`,
      );
      return { outcomes: [...new Set(outcomes)], connections: connections.length };
    },
  },
};
