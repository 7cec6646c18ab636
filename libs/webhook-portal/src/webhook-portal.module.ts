import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type OnModuleInit,
  type Provider,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { acceptForms, type ConfiguredGuards, hostGuardsToken, SiteRoutes } from '../../pages/src';
import { WebhookConfigurationError, WebhookKeyring } from '../../webhooks/src';
import { PortalLinks } from './link/portal-links';
import { portalControllers } from './serve/controllers';
import { portalOptionsToken, PortalServer } from './serve/portal-server';
import { WebhookPortal } from './webhook-portal';
import {
  type EarlyPortalOptions,
  type LatePortalOptions,
  readEarlyOptions,
  readLateOptions,
  type ResolvedPortalOptions,
  type ResolvedSession,
  type WebhookPortalOptions,
} from './webhook-portal.options';

/** Options for `forRootAsync`: a factory, its dependencies, and the options that must be known before it runs. */
export interface WebhookPortalAsyncOptions extends Pick<FactoryProvider, 'inject'>, EarlyPortalOptions {
  readonly useFactory: (...injected: never[]) => LatePortalOptions | Promise<LatePortalOptions>;
}

/** The injection token of the option `path`. */
const pathToken = Symbol('nest-deliveries webhook portal path');

/** The pages on which your customers manage their webhooks. Requires `WebhooksModule` with `eventTypes`. */
@Module({})
export class WebhookPortalModule implements OnModuleInit {
  constructor(
    private readonly host: HttpAdapterHost,
    @Inject(pathToken) private readonly path: string,
  ) {}

  /**
   * Registers the portal with fixed options.
   *
   * @throws WebhookConfigurationError at startup
   */
  static forRoot(options: WebhookPortalOptions): DynamicModule {
    return buildModule(options, { provide: portalOptionsToken, useFactory: () => readLateOptions(options) });
  }

  /**
   * Registers the portal with options from a factory.
   *
   * @throws WebhookConfigurationError at startup
   */
  static forRootAsync({ inject, useFactory, ...early }: WebhookPortalAsyncOptions): DynamicModule {
    return buildModule(early, {
      provide: portalOptionsToken,
      inject: inject ?? [],
      useFactory: async (...injected: never[]) => readLateOptions(await useFactory(...injected)),
    });
  }

  /** Lets Fastify pass submitted forms to the portal's routes. */
  onModuleInit(): void {
    acceptForms(this.host, this.path);
  }
}

/** Builds the module from the options that determine its routes, and the provider of the other options. */
function buildModule(given: EarlyPortalOptions, options: Provider): DynamicModule {
  const early = readEarlyOptions(given);
  const { path, session } = early;
  const controllers = portalControllers(early);
  return {
    module: WebhookPortalModule,
    global: true,
    imports: session?.imports ?? [],
    controllers,
    providers: [
      options,
      { provide: pathToken, useValue: path },
      PortalServer,
      SiteRoutes.providerFor({ name: 'portal', logContext: 'Webhooks', path, firstPage: 'endpoints', controllers }),
      ...(session ? [{ provide: hostGuardsToken, useValue: sessionGuards(session) }] : []),
      {
        provide: PortalLinks,
        inject: [WebhookKeyring],
        useFactory: (keyring: WebhookKeyring) => new PortalLinks(keyring),
      },
      {
        provide: WebhookPortal,
        inject: [PortalLinks, SiteRoutes, portalOptionsToken],
        useFactory: (links: PortalLinks, routes: SiteRoutes, { baseUrl }: ResolvedPortalOptions) =>
          new WebhookPortal(links, routes, { baseUrl }),
      },
    ],
    exports: [WebhookPortal],
  };
}

/** Returns the session's guards for `HostGuards`. */
function sessionGuards({ guards, decorators }: ResolvedSession): ConfiguredGuards {
  return {
    guards,
    decorators,
    refuse: (advice, cause) => new WebhookConfigurationError(`WebhookPortalModule: session: ${advice}`, cause),
  };
}
