// Programs of 1.6.0 that are close to one of its corrected faults. Each has the readings that it must keep.
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { rootCertificates } from 'node:tls';
import { TypeOrmModule } from '@nestjs/typeorm';
import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { deliveryEvent, DeliveryHandler, retry } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { ClsModule } from 'nestjs-cls';
import { DataSource, EntityManager } from 'typeorm';
import { openTransaction } from '../../../libs/queue/src';
import { startTlsServer } from '../../queue/database/hosts/tls-server';
import { openers } from '../../support/clients/clients';
import { openPrisma } from '../../support/clients/prisma';
import type { Hosted } from '../../support/releases/host.child';
import { runTs } from '../../support/ts-child';
import { routePrograms } from './kept-routes';
import { sendingPrograms } from './kept-sending';
import { emailsAtCommitWith, transactionPrograms } from './kept-transactions';
import { type AppOptions, letter, openApp } from './small-app';
import { column, endOf, hostPrograms, keep, outcomeOf, stage, storedDeliveries } from './stage';

const orderPaid = deliveryEvent<string>('order_paid');

class Ledger {
  @DeliveryHandler(orderPaid, { name: 'ledger', orderingKey: (account) => account })
  book(): void {}
}

const typeorm = () => TypeOrmModule.forRoot({ type: 'postgres', url: stage.connection });

/** Changes the database until the end of the program. */
async function alter(change: string, undo: string): Promise<void> {
  await stage.client.query(change);
  keep({ close: () => stage.client.query(undo) });
}

async function openWithPrismaHost(options?: AppOptions) {
  const prisma = openPrisma(stage.connection, require, undefined, 5);
  keep({ close: () => prisma.$disconnect() });
  const adapter = {
    connection: {},
    optionsFactory: () => ({
      wrapWithTransaction: (_options: unknown, work: () => Promise<unknown>, setTx: (tx: unknown) => void) =>
        prisma.$transaction((tx: unknown) => (setTx(tx), work()), { maxWait: 60_000, timeout: 60_000 }),
      getFallbackInstance: () => prisma,
    }),
  };
  const cls = ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] });
  const opened = await openApp({ imports: [cls], ...options });
  return { ...opened, host: opened.app.get<TransactionHost<any>>(TransactionHost) };
}

/** Begins an email in the `catch` of a failed statement, and throws on without awaiting it. */
async function alertInCatch(
  transaction: (work: (tx: any) => Promise<unknown>) => Promise<unknown>,
  send: (tx: any) => Promise<unknown>,
): Promise<unknown> {
  let email: Promise<unknown> | undefined;
  const work = async (tx: any): Promise<void> => {
    try {
      await (tx instanceof EntityManager ? tx : openTransaction(tx)).query('SELECT 1 / 0', []);
    } catch (error) {
      email = endOf(send(tx));
      throw error;
    }
  };
  await outcomeOf(transaction(work));
  return await email;
}

function alertsWith(...clients: (keyof ReturnType<typeof openers>)[]) {
  return {
    kept: { ...Object.fromEntries(['DataSource', ...clients].map((name) => [name, 'resolved'])), stored: [] },
    async run() {
      const { app, queue } = await openApp({ imports: [typeorm()] });
      const send = (tx: any) => queue.sendMail(letter, { tx });
      const readings: Record<string, unknown> = {};
      readings['DataSource'] = await alertInCatch((work) => app.get(DataSource).transaction(work), send);
      for (const name of clients) {
        const client = keep(await openers(require)[name](stage.connection));
        readings[name] = await alertInCatch((work) => client.transaction(work), send);
      }
      return { ...readings, stored: await storedDeliveries() };
    },
  };
}

/** The programs that CI runs. */
export const shortPrograms = {
  ...transactionPrograms,

  'an unawaited email between a failed statement and the rollback': alertsWith('pg'),

  "an email whose error makes its caller roll back to a savepoint in Prisma's SQL": {
    kept: { request: 'resolved', orders: ['Prisma'] },
    async run() {
      const prisma = openPrisma(stage.connection, require);
      keep({ close: () => prisma.$disconnect() });
      const { queue, recorder } = await openApp({
        transaction: (run) => prisma.$transaction(run, { maxWait: 60_000, timeout: 60_000 }),
        standaloneCalls: 'direct',
      });
      const order = async (tx: any): Promise<void> => {
        await tx.$executeRawUnsafe(`INSERT INTO orders VALUES ('Prisma')`);
        await tx.$executeRawUnsafe('SAVEPOINT extras');
        try {
          await Promise.allSettled([tx.$queryRawUnsafe('SELECT 1 / 0')]);
          await queue.sendMail(letter, { tx });
        } catch {
          await tx.$executeRawUnsafe('ROLLBACK TO SAVEPOINT extras');
        }
      };
      const request = await endOf(recorder.transaction(order));
      return { request, orders: await column(`DELETE FROM orders WHERE id = 'Prisma' RETURNING id`) };
    },
  },

  'a batch handler with perSecond whose receiver fails one call': {
    kept: { handled: 6, fallsBehindInSilence: false },
    async run() {
      const pageViewed = deliveryEvent<number>('page_viewed');
      const sizes: number[] = [];
      class Analytics {
        @DeliveryHandler(pageViewed, {
          name: 'analytics',
          batchSize: 100,
          batchRetries: true,
          perSecond: 2,
          retry: [50],
        })
        store(payloads: number[]) {
          return sizes.push(payloads.length) === 1 ? retry(503) : undefined;
        }
      }
      const { recorder } = await openApp({ providers: [Analytics] });
      await recorder.emit([1, 2, 3, 4, 5, 6].map((n) => pageViewed(n)));
      const warnings: string[] = [];
      const { tester } = await openApp({ providers: [Analytics], hasWorkers: true, warnings });
      await tester.settled({ within: '2m' });
      const retries = sizes.slice(1);
      const usesCallForEach = retries.every((size) => size === 1);
      return {
        handled: retries.reduce((sum, size) => sum + size, 0),
        fallsBehindInSilence: usesCallForEach && !warnings.some((text) => text.includes('batchRetries')),
      };
    },
  },

  'calls beside a TransactionHost while two others wait for a locked key': {
    kept: { others: ['resolved', 'resolved'], waiting: ['resolved', 'resolved'] },
    async run() {
      const { host, queue, recorder } = await openWithPrismaHost({ providers: [Ledger] });
      const emit = (account: string) => endOf(recorder.outside(() => recorder.emit(orderPaid(account))));
      const waits = `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
      const waiting: Promise<unknown>[] = [];
      const others = await host.withTransaction(async () => {
        await recorder.emit(orderPaid('ada'));
        waiting.push(emit('ada'), emit('ada'));
        while ((await column(waits)).length < 2) await sleep(20);
        const calls = Promise.all([emit('bob'), endOf(recorder.outside(() => queue.sendMail(letter)))]);
        return await Promise.race([calls, sleep(15_000, 'deadlock', { ref: false })]);
      });
      return { others, waiting: await Promise.all(waiting) };
    },
  },

  'a burst of events with connectionTimeoutMillis and the option transaction': {
    kept: { outcomes: ['resolved'] },
    async run() {
      // Ten connections start these calls at once, and two need longer than the timeout.
      await alter(
        `ALTER TABLE deliveries.events ADD CONSTRAINT slow CHECK (pg_sleep(0.6)::text = '') NOT VALID`,
        'ALTER TABLE deliveries.events DROP CONSTRAINT slow',
      );
      const client = keep(await openers(require).pg(stage.connection));
      const connection = { connectionString: stage.connection, connectionTimeoutMillis: 2_300 };
      const { recorder } = await openApp({
        connection,
        transaction: (run) => client.transaction(run),
        standaloneCalls: 'direct',
      });
      const outcomes = await Promise.all(Array.from({ length: 10 }, () => endOf(recorder.emit({ type: 'noted' }))));
      return { outcomes: [...new Set(outcomes)] };
    },
  },

  'a subscriber of TypeORM that names the user of each transaction': {
    kept: { authors: ['ada'], commits: 1 },
    async run() {
      await alter(
        `ALTER TABLE deliveries.deliveries ADD author text DEFAULT current_setting('app.author', true)`,
        'ALTER TABLE deliveries.deliveries DROP author',
      );
      const { app, queue } = await openApp({ imports: [typeorm()] });
      const { subscribers } = app.get(DataSource);
      subscribers.push({
        afterTransactionStart: ({ queryRunner }) => queryRunner.query(`SET LOCAL app.author = 'ada'`),
      });
      await queue.sendMail(letter);
      const authors = await column('SELECT author FROM deliveries.deliveries');
      let commits = 0;
      subscribers.splice(-1, 1, { afterTransactionCommit: () => void (commits += 1) });
      await queue.sendMail(letter);
      return { authors, commits };
    },
  },
};

export const programs = {
  ...shortPrograms,
  ...sendingPrograms,
  ...routePrograms,

  'emails that a transactional method on Sequelize does not await': emailsAtCommitWith('sequelize'),
  'such emails on Postgres.js': emailsAtCommitWith('postgresJs'),

  'that email with further clients': alertsWith(
    'typeorm',
    'prisma',
    'drizzle',
    'postgresJs',
    'kysely',
    'knex',
    'mikroOrm',
  ),

  'that email without tx, in a transactional method': {
    kept: { outcome: 'resolved', stored: [] },
    async run() {
      const { host, queue } = await openWithPrismaHost();
      const outcome = await alertInCatch(
        (work) => host.withTransaction(() => work(host.tx)),
        () => queue.sendMail(letter),
      );
      return { outcome, stored: await storedDeliveries() };
    },
  },

  "a script that posts the dashboard's forms for a key with old deliveries": {
    kept: { begun: ['cancel', 'retry'] },
    async run() {
      // The short programs don't need the shop's many packages.
      const { openShop } = require('./shop') as typeof import('./shop');
      const shop = await openShop({ connection: stage.connection });
      keep(shop.app);
      await shop.record('ledger', '1', '2');
      await stage.client.query(`UPDATE deliveries.deliveries SET waiting_since = now() - interval '30 days'`);
      await shop.tester.drain();
      const [id] = await column(`SELECT id FROM deliveries.deliveries WHERE status = 'failed'`);
      const token = 'a'.repeat(43);
      const forms = { selected: { act: 'cancel', id }, begin: { kind: 'retry', handler: 'ledger' } };
      for (const [action, fields] of Object.entries(forms)) {
        await fetch(`${shop.url}/admin/deliveries/${action}`, {
          method: 'POST',
          headers: { cookie: `nest-deliveries-form=${token}` },
          body: new URLSearchParams({ token, ...fields }),
          redirect: 'manual',
        });
      }
      const begun = await column('DELETE FROM deliveries.delivery_operations RETURNING kind');
      return { begun: begun.toSorted((one, other) => one.localeCompare(other)) };
    },
  },

  "a command that trusts OpenSSL's authorities, beside the PGSSLROOTCERT of another database": {
    kept: { status: 0 },
    async run() {
      const server = await startTlsServer();
      keep({ close: () => server.stop() });
      const env = {
        NODE_OPTIONS: '--use-openssl-ca',
        DATABASE_URL: `${server.url.replace('@', `:${server.password}@`)}?sslmode=verify-full`,
        SSL_CERT_FILE: server.caFile,
        PGSSLROOTCERT: `${server.caFile}.other`,
      };
      writeFileSync(env.PGSSLROOTCERT, rootCertificates[0]!);
      const { code } = await runTs('libs/commands/src/bin.ts', { args: ['migrate'], env });
      return { status: code };
    },
  },

  'workers whose role may not read queued emails': {
    kept: { sent: ['ada@example.com'] },
    async run() {
      const role = `${stage.client.database}_narrow`;
      await alter(
        `CREATE ROLE "${role}" LOGIN PASSWORD 'test' CONNECTION LIMIT 10;
         GRANT USAGE ON SCHEMA deliveries TO "${role}";
         GRANT ALL ON ALL TABLES IN SCHEMA deliveries TO "${role}";
         REVOKE ALL ON deliveries.queued_emails FROM "${role}"`,
        `DROP OWNED BY "${role}"; DROP ROLE "${role}"`,
      );
      class Receipts {
        @EmailHandler(orderPaid, { name: 'receipt' })
        receipt() {
          return letter;
        }
      }
      const connection = Object.assign(new URL(stage.connection), { username: role, password: 'test' }).href;
      const { mails, recorder, tester } = await openApp({ connection, providers: [Receipts], hasWorkers: true });
      await recorder.emit(orderPaid('1'));
      await outcomeOf(tester.settled({ within: '20s' }));
      return { sent: mails.map(({ to }) => to) };
    },
  },
};

export const start = ([, url]: string[]): Promise<Hosted> => hostPrograms(url!, programs);
