import { Global, Injectable, Module, type Type } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { getDataSourceToken, TypeOrmModule } from '@nestjs/typeorm';
import { ClsPluginTransactional, TransactionHost, Transactional as ClsTransactional } from '@nestjs-cls/transactional';
import { TransactionalAdapterDrizzleOrm } from '@nestjs-cls/transactional-adapter-drizzle-orm';
import { TransactionalAdapterPrisma } from '@nestjs-cls/transactional-adapter-prisma';
import { TransactionalAdapterTypeOrm } from '@nestjs-cls/transactional-adapter-typeorm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { DeliveriesModule, type DeliveriesOptions, DeliveryRecorder } from 'nest-deliveries';
import { ClsModule } from 'nestjs-cls';
import { Pool } from 'pg';
import { DataSource, EntitySchema } from 'typeorm';
import {
  addTransactionalDataSource,
  deleteDataSourceByName,
  initializeTransactionalContext,
  StorageDriver,
  Transactional,
} from 'typeorm-transactional';
import { openPrisma } from './prisma';
import { startApp, testPace, withStandaloneCalls } from '../deliveries-app';
import { runIn } from './plain-app';
import { increment } from '../handlers/handlers';

// Applications as teams have them. Their services get no `tx` from their callers.

/** A service of the application. */
export abstract class Credits {
  /** Adds one to the counter, in the way of this application. */
  abstract grant(): Promise<unknown>;
  /** Runs `work` inside one of its transactional methods. */
  abstract inside<T>(work: () => Promise<T>): Promise<T>;
}

@Injectable()
class WithRecorder implements Credits {
  constructor(private readonly recorder: DeliveryRecorder) {}
  grant() {
    return this.recorder.transaction((tx) => runIn(tx, increment));
  }
  inside<T>(work: () => Promise<T>) {
    return this.recorder.transaction(work);
  }
}

function withHost(write: (tx: any) => Promise<unknown>): Type<Credits> {
  @Injectable()
  class WithHost implements Credits {
    constructor(private readonly host: TransactionHost<any>) {}
    async grant() {
      return await write(this.host.tx);
    }
    @ClsTransactional()
    inside<T>(work: () => Promise<T>) {
      return work();
    }
  }
  return WithHost;
}

const Counter = new EntitySchema<{ value: number }>({
  name: 'counter',
  columns: { value: { type: Number, primary: true } },
});

@Injectable()
class WithRepository implements Credits {
  private readonly counters;
  constructor(dataSource: DataSource) {
    this.counters = dataSource.getRepository(Counter);
  }
  grant() {
    return this.counters.query(increment);
  }
  @Transactional()
  inside<T>(work: () => Promise<T>) {
    return work();
  }
}

interface Parts {
  readonly credits: Type<Credits>;
  readonly imports?: any[];
  readonly options?: DeliveriesOptions;
  readonly close?: () => unknown;
}

const typeorm = (url: string, prepare = (source: DataSource) => source) =>
  TypeOrmModule.forRootAsync({
    useFactory: () => ({ type: 'postgres', url, entities: [Counter], retryAttempts: 0 }),
    dataSourceFactory: async (options) => prepare(new DataSource(options!)),
  });

function cls(adapter: any, client?: unknown) {
  @Global()
  @Module({ providers: [{ provide: 'client', useValue: client }], exports: ['client'] })
  class ClientModule {}
  return [ClientModule, ClsModule.forRoot({ global: true, plugins: [new ClsPluginTransactional({ adapter })] })];
}

function prismaParts(url: string, has: { host?: true; option?: true }): Parts {
  const prisma = openPrisma(url, require, undefined, 10);
  const transaction = has.option && ((run: any) => prisma.$transaction(run, { timeout: 60_000, maxWait: 60_000 }));
  const adapter = new TransactionalAdapterPrisma({ prismaInjectionToken: 'client', sqlFlavor: 'postgresql' });
  return {
    credits: has.host ? withHost((tx) => tx.$executeRawUnsafe(increment)) : WithRecorder,
    imports: has.host && cls(adapter, prisma),
    options: { connection: url, transaction },
    close: () => prisma.$disconnect(),
  };
}

export const applications = {
  TypeORM: (url) => ({ credits: WithRecorder, imports: [typeorm(url)] }),
  Prisma: (url) => prismaParts(url, { option: true }),
  pg: (url) => ({ credits: WithRecorder, options: { connection: url } }),
  'TypeORM and @nestjs-cls/transactional': (url) => ({
    credits: withHost((tx) => tx.getRepository(Counter).query(increment)),
    imports: [typeorm(url), ...cls(new TransactionalAdapterTypeOrm({ dataSourceToken: getDataSourceToken() }))],
  }),
  'Prisma and @nestjs-cls/transactional': (url) => prismaParts(url, { host: true }),
  'Prisma, @nestjs-cls/transactional and the option transaction': (url) =>
    prismaParts(url, { host: true, option: true }),
  'Drizzle and @nestjs-cls/transactional'(url) {
    const pool = new Pool({ connectionString: url });
    return {
      credits: withHost((tx) => tx.execute(increment)),
      imports: cls(new TransactionalAdapterDrizzleOrm({ drizzleInstanceToken: 'client' }), drizzle({ client: pool })),
      options: { connection: url },
      close: () => pool.end(),
    };
  },
  'typeorm-transactional'(url) {
    initializeTransactionalContext({ storageDriver: StorageDriver.ASYNC_LOCAL_STORAGE });
    // other-versions.long runs several specs in one context.
    deleteDataSourceByName('default');
    return {
      credits: WithRepository,
      imports: [typeorm(url, addTransactionalDataSource)],
      close: () => deleteDataSourceByName('default'),
    };
  },
} satisfies Record<string, (url: string) => Parts>;

export type ApplicationName = keyof typeof applications;

export async function startApplication(
  name: ApplicationName,
  url: string,
  providers: Type[],
  own: DeliveriesOptions = {},
) {
  const { credits, imports = [], options, close }: Parts = applications[name](url);
  const module = await startApp({
    imports: [
      ...imports,
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({
        ...testPace,
        sendTimeout: '20s',
        lease: '1m',
        ...withStandaloneCalls({ ...options, ...own }),
      }),
    ],
    providers: [{ provide: Credits, useClass: credits }, ...providers],
  });
  return {
    module,
    credits: module.get(Credits),
    recorder: module.get(DeliveryRecorder),
    close: () => module.close().then(close),
  };
}
