import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Logger,
  Module,
  type ModuleMetadata,
  type OnApplicationShutdown,
} from '@nestjs/common';
import { type OutboundHttpModuleOptions, type OutboundHttpOptions, readIsGlobal } from './options';
import { OutboundHttp } from './request/outbound-http';

export interface OutboundHttpAsyncOptions extends Pick<ModuleMetadata, 'imports'> {
  isGlobal?: boolean;
  inject?: FactoryProvider['inject'];
  useFactory: FactoryProvider<OutboundHttpOptions | Promise<OutboundHttpOptions>>['useFactory'];
}

/** Provides one `OutboundHttp` and closes its idle connections when the application shuts down. */
@Module({})
export class OutboundHttpModule implements OnApplicationShutdown {
  constructor(@Inject(OutboundHttp) private readonly http: OutboundHttp) {}

  /** @throws InvalidOptionsError at startup */
  static forRoot(given: OutboundHttpModuleOptions = {}): DynamicModule {
    const { isGlobal: _early, ...options } = given ?? {};
    return wired(readIsGlobal(given), [], { provide: OutboundHttp, useFactory: () => withLog(options) });
  }

  static forRootAsync({ isGlobal, imports = [], inject = [], useFactory }: OutboundHttpAsyncOptions): DynamicModule {
    return wired(readIsGlobal({ isGlobal }), imports, {
      provide: OutboundHttp,
      inject,
      useFactory: async (...dependencies: unknown[]) => withLog(await useFactory(...dependencies)),
    });
  }

  onApplicationShutdown(): void {
    this.http.close();
  }
}

let registrations = 0;

function wired(
  global: boolean,
  imports: ModuleMetadata['imports'],
  client: FactoryProvider<OutboundHttp>,
): DynamicModule {
  // NestJS 10 merges dynamic modules that serialize alike, and can't see the options in a factory. Their address
  // policies must stay apart.
  const identity = { provide: 'nest-deliveries: OutboundHttpModule', useValue: ++registrations };
  return {
    module: OutboundHttpModule,
    global,
    imports: imports ?? [],
    providers: [client, identity],
    exports: [OutboundHttp],
  };
}

function withLog(options: OutboundHttpOptions): OutboundHttp {
  const logger = new Logger(OutboundHttp.name);
  return new OutboundHttp(options, (message) => logger.warn(message));
}
