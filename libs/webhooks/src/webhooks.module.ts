import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type ModuleMetadata,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleInit,
  type Provider,
} from '@nestjs/common';
import { DiscoveryModule, DiscoveryService } from '@nestjs/core';
import {
  DeliveriesMetrics,
  deliveriesToken,
  DeliveryCleaner,
  DeliveryOperations,
  DeliveryRecorder,
  Obstacles,
} from '../../deliveries/src';
import { DeliveryHandlers } from '../../handlers/src';
import { DeliveriesLifecycleModule, QueueSeam } from '../../queue/src';
import type { OutboundHttp } from '../../outbound-http/src';
import { endpointHttp } from './endpoints/attempt/endpoint-http';
import { tenantApiMetadata } from './endpoints/api/api-parts';
import { endpointProviders } from './endpoint-providers';
import { WebhookConfigurationError } from './core/errors';
import { InboxConsumers } from './receiving/inbox/inbox-consumers';
import { InboxRoutes } from './receiving/inbox/inbox-routes';
import { InboxParts, WebhookInbox } from './receiving/inbox/webhook-inbox';
import {
  cleanerToken,
  handlersToken,
  httpToken,
  metricsToken,
  obstaclesToken,
  operationsToken,
  optionsToken,
  recorderToken,
} from './core/tokens';
import { WebhookOutboxes } from './outbox/webhook-outboxes';
import { routeSources, WebhookGuard } from './receiving/verify/verify-webhook';
import { WebhookReceipts } from './receiving/verify/webhook-receipts';
import { WebhookReceivers } from './receiving/verify/webhook-receivers';
import { WebhookKeyring } from './core/seal/keyring';
import { WebhookStorage } from './storage-keys/webhook-storage';
import { Webhooks } from './endpoints/tenant/webhooks';
import {
  type EarlyOptions,
  fromOptions,
  readEarlyOptions,
  readLateOptions,
  readOptions,
  type ResolvedWebhooksOptions,
  type WebhooksOptions,
} from './webhooks.options';

/** Options for `forRootAsync`: a factory, its dependencies, and the options that must be known before it runs. */
export interface WebhooksAsyncOptions
  extends Pick<ModuleMetadata, 'imports'>, Pick<FactoryProvider, 'inject'>, EarlyOptions {
  readonly useFactory: (...injected: never[]) => LateOptions | Promise<LateOptions>;
}

/** The options that the factory may return. */
type LateOptions = Omit<WebhooksOptions, keyof EarlyOptions>;

/**
 * Sends signed webhooks to fixed destinations and to the endpoints of tenants, and receives webhooks. It requires
 * `DeliveriesModule`.
 */
@Module({})
export class WebhooksModule implements OnModuleInit, OnApplicationBootstrap, OnApplicationShutdown {
  /** Serves the HTTP routes on which the inbox receives webhooks. */
  @Inject(InboxRoutes) private readonly routes!: InboxRoutes;

  constructor(
    @Inject(optionsToken) private readonly options: ResolvedWebhooksOptions,
    @Inject(httpToken) private readonly http: OutboundHttp,
    private readonly outboxes: WebhookOutboxes,
    private readonly receivers: WebhookReceivers,
    private readonly discovery: DiscoveryService,
  ) {}

  /**
   * Registers the module globally with fixed options.
   *
   * @throws WebhookConfigurationError at startup
   */
  static forRoot(options: WebhooksOptions = {}): DynamicModule {
    return buildModule([], options ?? {}, { provide: optionsToken, useFactory: () => readOptions(options) });
  }

  /**
   * Registers the module globally with options from a factory.
   *
   * @throws WebhookConfigurationError at startup
   */
  static forRootAsync({ imports, inject, useFactory, ...early }: WebhooksAsyncOptions): DynamicModule {
    return buildModule(imports, early, {
      provide: optionsToken,
      inject: inject ?? [],
      useFactory: async (...injected: never[]) => readLateOptions(await useFactory(...injected), early),
    });
  }

  /**
   * Adds the routes of senders. Nest calls it in HTTP applications, after `main.ts` has set the global prefix, and
   * before it adds the routes of controllers.
   *
   * @internal
   */
  configure(): void {
    this.routes.beforeControllers();
  }

  /**
   * Checks the names in `@VerifyWebhook` at startup instead of on the first request.
   *
   * @throws WebhookConfigurationError
   */
  onModuleInit(): void {
    for (const source of routeSources(this.discovery)) {
      if (this.receivers.get(source).hasKeys) continue;
      throw new WebhookConfigurationError(
        `@VerifyWebhook("${source}") names a sender without keys, whose messages come from a broker. Add keys to it in the option receive.`,
      );
    }
    this.routes.afterControllers();
  }

  /**
   * Opens the outboxes of the option `outboxes`. Nest calls it after the hook that migrates the tables.
   *
   * @throws WebhookConfigurationError
   */
  async onApplicationBootstrap(): Promise<void> {
    for (const { config, signingKey, ...workers } of this.options.outboxes) {
      await this.outboxes.open(config, signingKey, workers);
    }
  }

  /** Closes the HTTP client that sends to the endpoints of tenants. */
  onApplicationShutdown(): void {
    this.http.close();
  }
}

/** Returns aliases for the providers of a `DeliveriesModule`, so that this module's classes need not know its name. */
const queueAliases = (deliveries: string | undefined): Provider[] => [
  { provide: QueueSeam, useExisting: deliveriesToken(QueueSeam, deliveries) },
  { provide: cleanerToken, useExisting: deliveriesToken(DeliveryCleaner, deliveries) },
  { provide: handlersToken, useExisting: deliveriesToken(DeliveryHandlers, deliveries) },
  { provide: metricsToken, useExisting: deliveriesToken(DeliveriesMetrics, deliveries) },
  { provide: obstaclesToken, useExisting: deliveriesToken(Obstacles, deliveries) },
  { provide: operationsToken, useExisting: deliveriesToken(DeliveryOperations, deliveries) },
  { provide: recorderToken, useExisting: deliveriesToken(DeliveryRecorder, deliveries) },
];

/** The providers that the module has with or without endpoints. */
const commonProviders: Provider[] = [
  WebhookGuard,
  InboxRoutes,
  InboxConsumers,
  InboxParts,
  fromOptions(WebhookKeyring, ({ keyring }) => keyring),
  fromOptions(httpToken, ({ http }) => endpointHttp(http)),
  fromOptions(WebhookReceivers, ({ receive }) => new WebhookReceivers(receive)),
  {
    provide: WebhookOutboxes,
    inject: [QueueSeam, operationsToken, obstaclesToken, optionsToken],
    useFactory: (
      seam: QueueSeam,
      operations: DeliveryOperations,
      obstacles: Obstacles,
      { keyring, http }: ResolvedWebhooksOptions,
    ) => new WebhookOutboxes(seam, operations, obstacles, keyring, http),
  },
  {
    provide: WebhookStorage,
    inject: [QueueSeam, handlersToken, optionsToken],
    useFactory: (seam: QueueSeam, handlers: DeliveryHandlers, { keyring }: ResolvedWebhooksOptions) =>
      new WebhookStorage(seam, keyring, () => handlers.all().some(({ sources }) => sources[0]?.messages)),
  },
  { provide: WebhookInbox, inject: [InboxParts], useFactory: (parts: InboxParts) => new WebhookInbox(parts) },
  { provide: WebhookReceipts, inject: [QueueSeam], useFactory: (seam: QueueSeam) => new WebhookReceipts(seam) },
];

/** Builds the dynamic module for `forRoot` and `forRootAsync`. */
function buildModule(imports: ModuleMetadata['imports'], earlyOptions: EarlyOptions, options: Provider): DynamicModule {
  const { deliveries, eventTypes, api } = readEarlyOptions(earlyOptions);
  const routes = api && tenantApiMetadata(api);
  const exportedProviders = [
    WebhookOutboxes,
    WebhookReceivers,
    WebhookReceipts,
    WebhookInbox,
    WebhookGuard,
    WebhookStorage,
    WebhookKeyring,
  ];
  return {
    module: WebhooksModule,
    global: true,
    imports: [DiscoveryModule, DeliveriesLifecycleModule, ...(imports ?? []), ...(routes?.imports ?? [])],
    controllers: routes?.controllers ?? [],
    providers: [
      options,
      ...queueAliases(deliveries),
      ...commonProviders,
      ...(eventTypes ? endpointProviders(deliveries) : []),
      ...(routes?.providers ?? []),
    ],
    exports: eventTypes ? [...exportedProviders, Webhooks] : exportedProviders,
  };
}
