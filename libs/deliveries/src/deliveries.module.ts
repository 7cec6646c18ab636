import {
  type DynamicModule,
  type FactoryProvider,
  type InjectionToken,
  Module,
  type ModuleMetadata,
  type OnApplicationShutdown,
  type OnModuleInit,
  type Provider,
} from '@nestjs/common';
import { DiscoveryModule, DiscoveryService } from '@nestjs/core';
import type { DataSource } from 'typeorm';
import { warnOfOutdatedPeers } from '../../options/src';
import type * as Admin from '../../admin/src';
import { DeliveryHandlers } from '../../handlers/src';
import { monitoringProviders } from '../../monitoring/src';
import { operationsProviders } from '../../operations/src';
import {
  CallerTransactions,
  ChannelRegistry,
  checkDataSource,
  checkEarlyOptions,
  checkServer,
  CommitWatch,
  dataSourceClass,
  deliveriesToken,
  DeliveriesLifecycleModule,
  followTransactions,
  guardHostConnections,
  moduleNameToken,
  moduleOptionPath,
  Obstacles,
  OwnDatabase,
  Queue,
  queueProviders,
  QueueSchema,
  warnOfCitus,
  createFallbackScheduler,
  type Scheduler,
  schedulerClass,
} from '../../queue/src';
import { type DeliveriesOptions, resolveOptions } from './deliveries.options';
import { requireIgnoredSchema, requireReplicationMode } from './orm-settings';
import { startLogProviders } from './start-log';

/** Options of `DeliveriesModule.forRootAsync`. */
export interface DeliveriesAsyncOptions extends Pick<ModuleMetadata, 'imports'>, Pick<FactoryProvider, 'inject'> {
  /** Distinguishes several modules of one application; see `DeliveriesOptions`. Not needed for a single module. */
  readonly name?: string;
  /** Injection token of the `DataSource`, which is needed before the factory runs. Default: the class `DataSource`. */
  readonly dataSource?: InjectionToken;
  /** The admin routes, which Nest must know before the factory runs. Default: none. */
  readonly admin?: Admin.AdminOptions;
  /** Returns the remaining options at startup. It gets the providers from `inject`. */
  readonly useFactory: (...injected: never[]) => LateOptions | Promise<LateOptions>;
}

/** The options that the factory of `forRootAsync` can return: all but those that Nest needs before it runs. */
type LateOptions = Omit<DeliveriesOptions, 'name' | 'dataSource' | 'admin'>;

/**
 * The delivery queue. Import it once, in the root module. It uses the `DataSource` of `TypeOrmModule`; without TypeORM,
 * set the option `connection`. `DeliveryRecorder` can then be injected everywhere, and channels are discovered in all
 * modules. A second `DeliveriesModule`, for another database, needs a `name`.
 */
@Module({})
export class DeliveriesModule implements OnModuleInit, OnApplicationShutdown {
  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly commits: CommitWatch,
    private readonly schema: QueueSchema,
    private readonly transactions: CallerTransactions,
    private readonly database: OwnDatabase,
    private readonly obstacles: Obstacles,
    private readonly discovery: DiscoveryService,
  ) {}

  /**
   * Sets up the queue with options that are known at import time.
   *
   * @throws DeliveriesOptionsError at startup, for an unknown or invalid option
   */
  static forRoot(options: DeliveriesOptions = {}): DynamicModule {
    return buildModule(options ?? {}, { useFactory: () => options });
  }

  /**
   * Sets up the queue with options from a factory, which can inject providers such as `ConfigService`.
   *
   * @throws DeliveriesOptionsError at startup, for an unknown or invalid option
   */
  static forRootAsync({ imports, inject, useFactory, ...early }: DeliveriesAsyncOptions): DynamicModule {
    return buildModule(early, {
      imports,
      inject,
      useFactory: async (...injected) => {
        const options: DeliveriesOptions = await useFactory(...injected);
        moduleOptionPath.refuseFromFactory(options, ['name', 'dataSource', 'admin']);
        return options;
      },
    });
  }

  /** Stops watching the application's commits, which wakes the workers. */
  onApplicationShutdown(): void {
    this.commits.stop();
  }

  /**
   * Validates the channels, checks the database and its schema, and migrates if the option `migrate` is set.
   *
   * @throws ChannelDefinitionError, DeliveriesOptionsError, SchemaBehindError
   */
  async onModuleInit(): Promise<void> {
    const { dataSource, environment, options } = this.queue;
    warnOfOutdatedPeers();
    this.channels.complete();
    this.commits.start();
    if (dataSource) {
      guardHostConnections(dataSource);
      followTransactions(dataSource);
    }
    // Commands connect to the database only when they need it, and report its errors themselves.
    if (options.passive) return;
    if (dataSource && this.channels.all().some(({ workers }) => workers > 0)) requireReplicationMode(dataSource);
    requireIgnoredSchema(this.discovery, this.queue);
    await checkServer(this.database, this.obstacles);
    const { applied, needed } = await this.schema.status();
    if (applied !== needed) {
      const migrates = options.migrate && (await this.database.transaction((run) => environment.mayMigrate(run)));
      if (migrates) await this.schema.migrate();
      await this.schema.requireCurrent();
    }
    this.queue.start.hasTables = true;
    await warnOfCitus(this.database, this.queue.schema);
    await this.transactions.readHome();
    for (const check of this.queue.start.checks) await check();
  }
}

/** The providers of each library that `DeliveriesModule` puts together. */
const libraryProviders = [queueProviders, operationsProviders, monitoringProviders];
/** The providers that applications can inject. */
const exportedProviders = [...libraryProviders.flatMap((library) => library.exported), DeliveryHandlers];
/** The providers that only `DeliveriesModule` itself uses. */
const internalProviders = libraryProviders.flatMap((library) => library.internal);

/**
 * Builds the dynamic module for `forRoot` and `forRootAsync`. The first argument has the options that Nest needs at
 * once, and the second the factory of the remaining ones, which is called at startup.
 */
function buildModule(
  { name, dataSource, admin: adminOptions }: Pick<DeliveriesOptions, 'name' | 'dataSource' | 'admin'>,
  { imports = [], inject = [], useFactory }: Pick<DeliveriesAsyncOptions, 'imports' | 'inject' | 'useFactory'>,
): DynamicModule {
  checkEarlyOptions({ name, dataSource });
  const admin = loadAdminRoutes(adminOptions, name);
  const named = exportedProviders.map((type) => ({ provide: deliveriesToken(type, name), useExisting: type }));
  const queue: Provider = {
    provide: Queue,
    inject: [
      // Without TypeORM there is no token, so a symbol that is never provided stands in.
      { token: dataSource ?? dataSourceClass() ?? Symbol('no TypeORM'), optional: true },
      { token: schedulerClass() ?? Symbol('no scheduler'), optional: true },
      ...inject,
    ],
    useFactory: async (source?: DataSource, scheduler?: Scheduler, ...injected: never[]) => {
      const options = resolveOptions(await useFactory(...injected), name);
      // Importing ScheduleModule here would run each `@Cron` twice in an application that also imports it.
      const timers = scheduler ?? createFallbackScheduler();
      return new Queue(options, checkDataSource(source, dataSource, options.connection), timers);
    },
  };
  return {
    module: DeliveriesModule,
    global: true,
    imports: [DiscoveryModule, DeliveriesLifecycleModule, ...imports, ...(admin.imports ?? [])],
    controllers: admin.controllers ?? [],
    providers: [
      queue,
      { provide: moduleNameToken, useValue: name },
      ...exportedProviders,
      ...internalProviders,
      ...named,
      ...(admin.providers ?? []),
      ...startLogProviders(admin.dashboardRoutes),
    ],
    // Only the unnamed module exports its classes: if two modules did, Nest could inject either one.
    exports: [...named.map(({ provide }) => provide), ...(name === undefined ? exportedProviders : [])],
  };
}

/**
 * Returns the imports, controllers and providers of the admin routes, if they are enabled. They are loaded with
 * `require` on demand: their templates and OpenAPI decorators are a fifth of what this library loads, and many
 * processes have no admin routes.
 */
function loadAdminRoutes(options: Admin.AdminOptions | undefined, name: string | undefined): Admin.AdminParts {
  if (options === undefined) return {};
  const { adminParts } = require('../../admin/src') as typeof Admin;
  return adminParts(options, name);
}
