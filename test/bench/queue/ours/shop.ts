import { randomBytes } from 'node:crypto';
import {
  type DynamicModule,
  Module,
  type INestApplicationContext,
  type ModuleMetadata,
  type Type,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import {
  type BatchHandling,
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryChannel,
  DeliveryCleaner,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  type Handling,
  type PayloadOf,
  succeeded,
} from 'nest-deliveries';
import { EmailHandler, EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { Webhooks } from 'nest-deliveries/webhooks';
import type { PoolClient } from 'pg';
import { DataSource } from 'typeorm';
import {
  accounts,
  atOnce,
  type Contender,
  creditAllSql,
  creditSql,
  emptyNames,
  type Handle,
  payload,
  type RealJobs,
  type Shop,
} from '../contender';
import { type eventTypes, messageOf, webhooksModule } from '../webhooks/application';
import { urlOf } from '../webhooks/receiver';
import { cleanUpAfter } from './expiry';
import { productionOptions } from './production-options';

const eventType = (name: string) => deliveryEvent<ReturnType<typeof payload>>(name);
const updated = eventType('order_updated');

@Module({})
class ShopModule {}

@Module({})
class DatabaseModule {}

/** Provides the DataSource as `TypeOrmModule` does. */
const providing = (useValue: DataSource): DynamicModule => ({
  module: DatabaseModule,
  global: true,
  providers: [{ provide: DataSource, useValue }],
  exports: [DataSource],
});

/** With default options. */
function start(
  database: string | DataSource,
  { imports = [], providers = [] }: ModuleMetadata,
  options: DeliveriesOptions = {},
): Promise<INestApplicationContext> {
  const queue =
    typeof database === 'string'
      ? [DeliveriesModule.forRoot({ connection: database, ...productionOptions, ...options })]
      : [providing(database), DeliveriesModule.forRoot({ ...productionOptions, ...options })];
  return NestFactory.createApplicationContext(
    { module: ShopModule, imports: [ScheduleModule.forRoot(), ...queue, ...imports], providers },
    { logger: ['fatal', 'error', 'warn', 'log'] },
  );
}

function emptyChannel(name: string): Type {
  @DeliveryChannel({ name, maxAge: '1d' })
  class Empty {
    deliveries(): [] {
      return [];
    }

    send() {
      return Promise.resolve(succeeded());
    }
  }
  return Empty;
}

function handlerOf(handle: Handle, n = 0, type = updated): Type {
  class Handler {
    @DeliveryHandler(type, { name: `bench-${n}` })
    run({ seq }: PayloadOf<typeof updated>) {
      return handle(seq);
    }
  }
  return Handler;
}

function transactionalHandlerOf(handle: Handle, n: number, type: typeof updated): Type {
  class Handler {
    @DeliveryHandler(type, { name: `bench-${n}`, transactional: true })
    async run({ seq }: PayloadOf<typeof updated>, { tx }: Handling<PoolClient>) {
      await handle(seq);
      await tx.query(creditSql, [seq % accounts]);
    }
  }
  return Handler;
}

function batchHandlerOf(handle: Handle, batchSize: number, transactional = false): Type {
  class Handler {
    @DeliveryHandler(updated, { name: 'bench-0', batchSize, batchRetries: false, transactional })
    async run(jobs: PayloadOf<typeof updated>[], { tx }: BatchHandling<any>) {
      await Promise.all(jobs.map(async ({ seq }) => handle(seq)));
      if (transactional) await tx.query(creditAllSql, [jobs.map(({ seq }) => seq % accounts)]);
    }
  }
  return Handler;
}

/**
 * Two workers then have 22 slots. They keep a tenth for other handlers, so one handler runs 20 attempts at once. Real
 * work has a second, idle handler, because 1.8.0 keeps no slots without one.
 */
const twentyAtOnce: DeliveriesOptions = { concurrency: 11 };

const orderCancelled = eventType('order_cancelled');

class IdleEmailHandler {
  @EmailHandler(orderCancelled, { name: 'cancellation' })
  compose() {
    return { to: 'customer@example.test', subject: 'Cancelled', text: 'Your order was cancelled.' };
  }
}

function realHandlerOf({ run, keyOf }: RealJobs): Type {
  const ordering = keyOf && { orderingKey: ({ seq }: PayloadOf<typeof updated>) => keyOf(seq) };
  class Handler {
    @DeliveryHandler(updated, { name: 'bench-0', ...ordering })
    async run(job: PayloadOf<typeof updated>) {
      await run(job);
    }
  }
  return Handler;
}

const expireSomeSql = `
UPDATE deliveries.deliveries SET settled_at = settled_at - interval '8 days'
 WHERE id IN (SELECT id FROM deliveries.deliveries ORDER BY id LIMIT 200) RETURNING id`;

function cleanUpsOf(app: INestApplicationContext): Pick<Shop, 'deleteFinished' | 'laterDeletions'> {
  const cleaner = app.get(DeliveryCleaner);
  return {
    // Deleting a webhook's delivery updates its message. The vacuums let that reuse space, as it does in production.
    async deleteFinished(query) {
      while ((await query(expireSomeSql)).length > 0) {
        while (!(await cleaner.runOnce()).complete);
        await query('VACUUM deliveries.webhook_messages');
      }
    },
    laterDeletions: [() => cleanUpAfter(7, cleaner), () => cleanUpAfter(30, cleaner)],
  };
}

/** An application that publishes a webhook or records an event with each order. */
export const ourShop: Contender = {
  async setUp(url) {
    await (await start(url, {})).close();
  },

  async lists(url) {
    const app = await start(url, { providers: [handlerOf(() => undefined)] }, { workers: 0 });
    const recorder = app.get(DeliveryRecorder);
    return { record: (kinds) => recorder.emit(kinds.map(({ n }) => updated(payload(n)))), close: () => app.close() };
  },

  async work(url, { concurrency }, handle) {
    const app = await start(url, { providers: [handlerOf(handle)] }, concurrency ? { handlers: { concurrency } } : {});
    return { stop: () => app.close() };
  },

  async shop(url, work, emptyQueues, listenUrl) {
    const listen = listenUrl === undefined ? {} : { listen: { connection: listenUrl } };
    const providers = emptyNames(emptyQueues).map(emptyChannel);
    if (work.kind === 'webhooks') {
      const { receiver, tenants } = work;
      const app = await start(url, { imports: [webhooksModule(receiver)], providers }, listen);
      const webhooks = app.get<Webhooks<typeof eventTypes>>(Webhooks);
      await atOnce(2, tenants.length, (n) =>
        webhooks.of(tenants[n]!).create({ url: urlOf(receiver, 'ok', tenants[n]!) }),
      );
      return {
        publish: ({ own }, tenant, n) => webhooks.publish(own, messageOf(tenant, n)),
        ...cleanUpsOf(app),
        stop: () => app.close(),
      };
    }
    const { handle, hasSubjects, types = 1, isTransactional, batchSize, onlyRecords, dataSource, moduleOptions } = work;
    const all = [updated, ...Array.from({ length: types - 1 }, (_, n) => eventType(`order_updated_${n}`))];
    const eventOf = (n: number) => all[n % types]!(payload(n), hasSubjects ? { subject: `ord_${1e9 + n}` } : {});
    const provide = isTransactional ? transactionalHandlerOf : handlerOf;
    if (batchSize) providers.push(batchHandlerOf(handle, batchSize, isTransactional));
    else providers.push(...all.map((type, n) => provide(handle, n, type)));
    const options = { ...listen, ...(onlyRecords && { workers: 0 }), ...moduleOptions };
    const app = await start(dataSource ?? url, { providers }, options);
    const recorder = app.get(DeliveryRecorder);
    return {
      emit: (_tenant, n) => recorder.emit(eventOf(n)),
      emitAll: (numbers) => recorder.emit(numbers.map(eventOf)),
      publish: ({ own }, _tenant, n) => recorder.record(own, eventOf(n)),
      ...cleanUpsOf(app),
      stop: () => app.close(),
    };
  },

  async realWork(_url, jobs) {
    const { dataSource, transporter } = jobs;
    const options = jobs.hasDefaultSlots ? {} : twentyAtOnce;
    if (!transporter) {
      const idleHandler = handlerOf(() => undefined, 1, orderCancelled);
      const app = await start(dataSource, { providers: [realHandlerOf(jobs), idleHandler] }, options);
      const recorder = app.get(DeliveryRecorder);
      return { add: ({ own }, job) => recorder.record(own, updated(job)), stop: () => app.close() };
    }
    const emailModule = EmailModule.forRoot({
      encryptionKeys: `1:${randomBytes(32).toString('base64')}`,
      transport: nodemailerTransport(transporter),
      from: { name: 'Shop', address: 'shop@example.test' },
    });
    const app = await start(dataSource, { imports: [emailModule], providers: [IdleEmailHandler] }, options);
    const emails = app.get(EmailQueue);
    return { add: ({ own }, mail) => emails.sendMail(mail, { tx: own }), stop: () => app.close() };
  },

  async isDrained(query) {
    // The conditions are those of an index. A sequential scan would add to the measured CPU time.
    const rows = await query(
      `SELECT FROM deliveries.deliveries
        WHERE channel IN ('webhooks', 'handlers') AND status = 'pending' AND ordering_key IS NULL AND lane <> '' AND NOT parked LIMIT 1`,
    );
    return rows.length === 0;
  },
};
