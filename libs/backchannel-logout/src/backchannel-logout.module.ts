import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type ModuleMetadata,
  type OnModuleInit,
} from '@nestjs/common';
import { channelIn } from '../../queue/src';
import { deliveriesToken, DeliveryOperations } from '../../deliveries/src';
import { OutboundHttp } from '../../outbound-http/src';
import { BackchannelLogoutChannel } from './backchannel-logout.channel';
import { BackchannelLogoutOptionsError } from './errors';
import {
  type BackchannelLogoutOptions,
  readDeliveriesName,
  readOptions,
  requireTestMode,
} from './backchannel-logout.options';
import { requireSigningKeys } from './signing-keys';

/** The options that must be known when the module is defined, before any factory runs. */
interface ModuleWiring extends Pick<ModuleMetadata, 'imports'> {
  /** Name of the `DeliveriesModule` that the channel belongs to. Default: the unnamed module. */
  readonly deliveries?: string;
}

/**
 * The options, the `DeliveriesModule` to use, and `imports` for modules that export `OutboundHttp` if
 * `OutboundHttpModule` is not global.
 */
export interface BackchannelLogoutModuleOptions extends BackchannelLogoutOptions, ModuleWiring {}

/** Options for `forRootAsync`: a factory and its dependencies. */
export interface BackchannelLogoutAsyncOptions extends ModuleWiring, Pick<FactoryProvider, 'inject'> {
  readonly useFactory: (...injected: never[]) => BackchannelLogoutOptions | Promise<BackchannelLogoutOptions>;
}

const optionsToken = Symbol('nest-deliveries back-channel logout options');

/**
 * Adds the channel `backchannel_logout`. Import it once, next to `DeliveriesModule` and an `OutboundHttpModule`. Then
 * record a `sessionRevoked` event in each transaction that ends a session before it expires.
 */
@Module({})
export class BackchannelLogoutModule implements OnModuleInit {
  constructor(@Inject(optionsToken) private readonly options: BackchannelLogoutOptions) {}

  /**
   * Adds the channel with fixed options.
   *
   * @throws BackchannelLogoutOptionsError, SigningKeyError at startup
   */
  static forRoot(given: BackchannelLogoutModuleOptions): DynamicModule {
    const deliveries = readDeliveriesName(given);
    const { imports, deliveries: _early, ...options } = given;
    return defineModule({ imports, deliveries }, { provide: optionsToken, useFactory: () => readOptions(options) });
  }

  /**
   * Adds the channel with options from a factory.
   *
   * @throws BackchannelLogoutOptionsError, SigningKeyError at startup
   */
  static forRootAsync({ inject, useFactory, ...wiring }: BackchannelLogoutAsyncOptions): DynamicModule {
    readDeliveriesName(wiring);
    return defineModule(wiring, {
      provide: optionsToken,
      inject: inject ?? [],
      useFactory: async (...injected: never[]) => readOptions(await useFactory(...injected)),
    });
  }

  /** Checks the signing keys at startup instead of when the first session ends. */
  async onModuleInit(): Promise<void> {
    requireSigningKeys(await this.options.signingKeys());
  }
}

/** Defines the module with its channel, for `forRoot` and `forRootAsync`. */
function defineModule({ imports, deliveries }: ModuleWiring, options: FactoryProvider): DynamicModule {
  const channelClass = channelIn(BackchannelLogoutChannel, deliveries);
  return {
    module: BackchannelLogoutModule,
    imports: imports ?? [],
    providers: [
      options,
      {
        provide: channelClass,
        inject: [
          { token: OutboundHttp, optional: true },
          optionsToken,
          { token: deliveriesToken(DeliveryOperations, deliveries), optional: true },
        ],
        useFactory: (
          injectedHttp: OutboundHttp | undefined,
          given: BackchannelLogoutOptions,
          operations: DeliveryOperations,
        ) => {
          const http = requireHttp(injectedHttp);
          requireTestMode(given.issuer, http);
          return new channelClass(http, given, operations);
        },
      },
    ],
    exports: [channelClass],
  };
}

/** Returns the injected `OutboundHttp`, or throws an error that says how to import it. */
function requireHttp(http: OutboundHttp | undefined): OutboundHttp {
  if (http) return http;
  throw new BackchannelLogoutOptionsError(
    'BackchannelLogoutModule needs OutboundHttp, which is not imported. Import OutboundHttpModule.forRoot({ isGlobal: true }) in the ' +
      'root module, or add it to the imports of this module.',
  );
}
