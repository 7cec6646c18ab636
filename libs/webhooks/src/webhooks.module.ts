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
  type Type,
} from '@nestjs/common';
import { DiscoveryModule, DiscoveryService } from '@nestjs/core';
import { DeliveriesMetrics, deliveriesToken, DeliveryCleaner, DeliveryOperations, Obstacles } from 'nest-deliveries';
import { DeliveryHandlers } from '../../handlers/src';
import { LifecycleModule, QueueSeam } from '../../queue/src';
import type { OutboundHttp } from 'nest-deliveries/outbound-http';
import { endpointHttp } from './send/endpoint-http';
import { tenantApiMetadata } from './api/api-parts';
import { WebhookEndpoints } from './deprecated/webhook-endpoints';
import { endpointProviders } from './endpoint-providers';
import { WebhookConfigurationError } from './errors';
import { InboxConsumers } from './inbox/inbox-consumers';
import { InboxRoutes } from './inbox/inbox-routes';
import { WebhookInbox } from './inbox/webhook-inbox';
import { httpToken, optionsToken } from './tokens';
import { WebhookOutboxes } from './outbox/webhook-outboxes';
import { routeSources, WebhookGuard } from './receive/verify-webhook';
import { WebhookReceipts } from './receive/webhook-receipts';
import { WebhookReceivers } from './receive/webhook-receivers';
import { WebhookKeyring } from './seal/keyring';
import { WebhookStorage } from './webhook-storage';
import { Webhooks } from './webhooks';
import {
  type EarlyOptions,
  type EndpointOptions,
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
  /** @deprecated Put `eventTypes` here, and return `endpoints` from the factory. */
  readonly endpoints?: EndpointOptions;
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
    // Without a keyring and messages, `endpoints` only holds settings that nothing uses.
    const hasEndpoints = Boolean(options?.endpoints && options.keyring);
    return buildModule([], options ?? {}, hasEndpoints, {
      provide: optionsToken,
      useFactory: () => readOptions(options),
    });
  }

  /**
   * Registers the module globally with options from a factory.
   *
   * @throws WebhookConfigurationError at startup
   */
  static forRootAsync({ imports, inject, useFactory, ...early }: WebhooksAsyncOptions): DynamicModule {
    return buildModule(imports, early, Boolean(early.endpoints), {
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

/**
 * Builds the dynamic module for `forRoot` and `forRootAsync`.
 *
 * @param hasEndpoints adds the channel for endpoints even without `eventTypes`
 */
function buildModule(
  imports: ModuleMetadata['imports'],
  earlyOptions: EarlyOptions,
  hasEndpoints: boolean,
  options: Provider,
): DynamicModule {
  const { deliveries, eventTypes, api } = readEarlyOptions(earlyOptions);
  const routes = api && tenantApiMetadata(api);
  const queueToken = (provider: Type): string => deliveriesToken(provider, deliveries);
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
    imports: [DiscoveryModule, LifecycleModule, ...(imports ?? []), ...(routes?.imports ?? [])],
    controllers: routes?.controllers ?? [],
    providers: [
      options,
      WebhookGuard,
      InboxRoutes,
      {
        provide: InboxConsumers,
        inject: [queueToken(QueueSeam), queueToken(Obstacles), WebhookReceivers, WebhookInbox],
        useFactory: (...parts: ConstructorParameters<typeof InboxConsumers>) => new InboxConsumers(...parts),
      },
      {
        provide: WebhookKeyring,
        inject: [optionsToken],
        useFactory: ({ keyring }: ResolvedWebhooksOptions) => keyring,
      },
      {
        provide: httpToken,
        inject: [optionsToken],
        useFactory: ({ http }: ResolvedWebhooksOptions) => endpointHttp(http),
      },
      {
        provide: WebhookOutboxes,
        inject: [queueToken(QueueSeam), queueToken(DeliveryOperations), queueToken(Obstacles), optionsToken],
        useFactory: (
          seam: QueueSeam,
          operations: DeliveryOperations,
          obstacles: Obstacles,
          { keyring, http }: ResolvedWebhooksOptions,
        ) => new WebhookOutboxes(seam, operations, obstacles, keyring, http),
      },
      {
        provide: WebhookStorage,
        inject: [queueToken(QueueSeam), queueToken(DeliveryHandlers), optionsToken],
        useFactory: (seam: QueueSeam, handlers: DeliveryHandlers, { keyring }: ResolvedWebhooksOptions) =>
          new WebhookStorage(seam, keyring, () => handlers.all().some(({ sources }) => sources[0]?.messages)),
      },
      {
        provide: WebhookInbox,
        inject: [
          ...[QueueSeam, DeliveryHandlers, DeliveryCleaner, DeliveriesMetrics].map(queueToken),
          WebhookReceivers,
          optionsToken,
        ],
        useFactory: (
          seam: QueueSeam,
          handlers: DeliveryHandlers,
          cleaner: DeliveryCleaner,
          metrics: DeliveriesMetrics,
          receivers: WebhookReceivers,
          { keyring }: ResolvedWebhooksOptions,
        ) => new WebhookInbox({ seam, handlers, cleaner, metrics, receivers, keyring }),
      },
      {
        provide: WebhookReceivers,
        inject: [optionsToken],
        useFactory: ({ receive }: ResolvedWebhooksOptions) => new WebhookReceivers(receive),
      },
      {
        provide: WebhookReceipts,
        inject: [queueToken(QueueSeam)],
        useFactory: (seam: QueueSeam) => new WebhookReceipts(seam),
      },
      ...(eventTypes || hasEndpoints ? endpointProviders(deliveries) : []),
      ...(routes?.providers ?? []),
    ],
    exports: eventTypes || hasEndpoints ? [...exportedProviders, Webhooks, WebhookEndpoints] : exportedProviders,
  };
}
