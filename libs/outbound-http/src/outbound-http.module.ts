import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type ModuleMetadata,
  type OnApplicationShutdown,
} from '@nestjs/common';
import { DeliveriesLogger } from '../../options/src';
import { type OutboundHttpModuleOptions, type OutboundHttpOptions, readIsGlobal } from './options';
import { OutboundHttp } from './request/outbound-http';

/** The argument of `OutboundHttpModule.forRootAsync`: a factory for the client's options, and its dependencies. */
export interface OutboundHttpAsyncOptions extends Pick<ModuleMetadata, 'imports'> {
  isGlobal?: boolean;
  inject?: FactoryProvider['inject'];
  useFactory: FactoryProvider<OutboundHttpOptions | Promise<OutboundHttpOptions>>['useFactory'];
}

/** Provides one `OutboundHttp` and closes its idle connections when the application shuts down. */
@Module({})
export class OutboundHttpModule implements OnApplicationShutdown {
  constructor(@Inject(OutboundHttp) private readonly http: OutboundHttp) {}

  /**
   * Registers an `OutboundHttp` client with the given options.
   *
   * @throws InvalidOptionsError at startup
   */
  static forRoot(given: OutboundHttpModuleOptions = {}): DynamicModule {
    const { isGlobal: _early, ...options } = given ?? {};
    return createDynamicModule(readIsGlobal(given), [], {
      provide: OutboundHttp,
      useFactory: () => createLoggingClient(options),
    });
  }

  /** Registers an `OutboundHttp` client whose options come from a factory. */
  static forRootAsync({ isGlobal, imports = [], inject = [], useFactory }: OutboundHttpAsyncOptions): DynamicModule {
    return createDynamicModule(readIsGlobal({ isGlobal }), imports, {
      provide: OutboundHttp,
      inject,
      useFactory: async (...dependencies: unknown[]) => createLoggingClient(await useFactory(...dependencies)),
    });
  }

  /** Closes the client's idle connections. */
  onApplicationShutdown(): void {
    this.http.close();
  }
}

/** Counts the calls of `forRoot` and `forRootAsync`, to give each dynamic module a unique value. */
let registrationCount = 0;

/** Builds the dynamic module that provides and exports the given client. */
function createDynamicModule(
  global: boolean,
  imports: ModuleMetadata['imports'],
  client: FactoryProvider<OutboundHttp>,
): DynamicModule {
  // NestJS 10 merges dynamic modules that serialize alike, and can't see the options in a factory. Their address
  // policies must stay apart.
  registrationCount += 1;
  const identity = { provide: 'nest-deliveries: OutboundHttpModule', useValue: registrationCount };
  return {
    module: OutboundHttpModule,
    global,
    imports: imports ?? [],
    providers: [client, identity],
    exports: [OutboundHttp],
  };
}

/** Creates a client that writes its warnings to Nest's logger. */
function createLoggingClient(options: OutboundHttpOptions): OutboundHttp {
  const logger = new DeliveriesLogger(OutboundHttp.name);
  return new OutboundHttp(options, (message) => logger.warn(message));
}
