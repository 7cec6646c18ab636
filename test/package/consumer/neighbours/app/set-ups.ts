// Each neighbour as its own manual sets it up, with what docs/adopting.md adds. The packages aren't
// dependencies of this repository, so they are loaded with `require`, and have no types here.
import { join } from 'node:path';
import {
  type ArgumentsHost,
  type CallHandler,
  Catch,
  ClassSerializerInterceptor,
  type ExecutionContext,
  HttpException,
  Injectable,
  type Provider,
  Scope,
  SetMetadata,
  type Type,
  ValidationPipe,
  VersioningType,
} from '@nestjs/common';
import { APP_FILTER, APP_GUARD, APP_INTERCEPTOR, APP_PIPE, HttpAdapterHost, Reflector } from '@nestjs/core';
import { map, type Observable, of, tap, timeout } from 'rxjs';

/** What a neighbour adds to the application. */
export interface SetUp {
  readonly imports?: any[];
  readonly providers?: Provider[];
  /** For the option `admin.decorators`. */
  readonly adminDecorators?: ClassDecorator[];
  /** The lines in `main.ts`. */
  readonly configure?: (app: any) => unknown;
  /** Reads what the neighbour gives to a request of the application. */
  readonly readContext?: (request: any) => object;
}

export const Public = () => SetMetadata('isPublic', true);

const globally = (provide: string, useClass: Type, scope?: Scope): Provider => ({
  provide,
  useClass,
  ...(scope && { scope }),
});

function cache(extend: (interceptor: any) => Type = (interceptor) => interceptor, scope?: Scope): SetUp {
  const { CacheInterceptor, CacheModule } = require('@nestjs/cache-manager');
  // The recipe of docs/adopting.md.
  @Injectable()
  class AppCacheInterceptor extends CacheInterceptor {
    protected isRequestCacheable(context: ExecutionContext): boolean {
      return context.getClass().name !== 'HealthController' && super.isRequestCacheable(context);
    }
  }
  return {
    imports: [CacheModule.register({ ttl: 3_600_000 })],
    providers: [globally(APP_INTERCEPTOR, extend(AppCacheInterceptor), scope)],
  };
}

function passportJwt(): SetUp {
  const { AuthGuard, PassportModule, PassportStrategy } = require('@nestjs/passport');
  const { ExtractJwt, Strategy } = require('passport-jwt');

  @Injectable()
  class JwtStrategy extends PassportStrategy(Strategy) {
    constructor() {
      super({ jwtFromRequest: ExtractJwt.fromAuthHeaderAsBearerToken(), secretOrKey: process.env.JWT_SECRET });
    }

    validate({ sub }: { sub: string }): object {
      return { name: sub };
    }
  }

  @Injectable()
  class JwtAuthGuard extends AuthGuard('jwt') {
    constructor(private readonly reflector: Reflector) {
      super();
    }

    canActivate(context: ExecutionContext): unknown {
      const isPublic = this.reflector.getAllAndOverride('isPublic', [context.getHandler(), context.getClass()]);
      return isPublic || super.canActivate(context);
    }
  }
  return { imports: [PassportModule], providers: [JwtStrategy, globally(APP_GUARD, JwtAuthGuard)] };
}

function csrfCsrf(): SetUp {
  const { doubleCsrfProtection } = require('csrf-csrf').doubleCsrf({
    getSecret: () => 'the secret of the tokens',
    getSessionIdentifier: (request: any) => request.session?.id ?? '',
    skipCsrfProtection: ({ path }: any) =>
      /^(\/shop)?(\/v1)?\/(admin\/deliveries|api\/webhooks|webhooks|hooks)\//.test(path),
  });
  return { configure: (app) => app.use(require('cookie-parser')(), doubleCsrfProtection) };
}

function graphQl(): SetUp {
  const { GraphQLModule, Query, Resolver } = require('@nestjs/graphql');
  @Resolver()
  class ShopResolver {
    @Query(() => String)
    name(): string {
      return 'Shop';
    }
  }
  const driver = require('@nestjs/apollo').ApolloDriver;
  return { imports: [GraphQLModule.forRoot({ driver, autoSchemaFile: true })], providers: [ShopResolver] };
}

@Injectable()
class Envelope {
  intercept(_context: ExecutionContext, next: CallHandler) {
    return next.handle().pipe(map((data) => ({ data })));
  }
}

@Injectable()
class Timeout {
  intercept(_context: ExecutionContext, next: CallHandler) {
    return next.handle().pipe(timeout(60_000));
  }
}

@Catch()
class CatchEverything {
  constructor(private readonly host: HttpAdapterHost) {}

  catch(exception: unknown, context: ArgumentsHost): void {
    const { httpAdapter } = this.host;
    const http = context.switchToHttp();
    const statusCode = exception instanceof HttpException ? exception.getStatus() : 500;
    const body = {
      statusCode,
      timestamp: new Date().toISOString(),
      path: httpAdapter.getRequestUrl(http.getRequest()),
    };
    httpAdapter.reply(http.getResponse(), body, statusCode);
  }
}

const neighbours = {
  helmet: (isFastify) => ({
    configure: (app) => (isFastify ? app.register(require('@fastify/helmet')) : app.use(require('helmet')())),
  }),
  compression: (isFastify) => ({
    configure: (app) => (isFastify ? app.register(require('@fastify/compress')) : app.use(require('compression')())),
  }),
  'express-session': () => ({
    configure: (app) =>
      app.use(require('express-session')({ secret: 'secret', resave: false, saveUninitialized: false })),
    readContext: ({ session }) => ({ session: (session.name ??= 'new') }),
  }),
  'csrf-csrf': csrfCsrf,
  'passport-jwt': passportJwt,
  '@nestjs/throttler'() {
    const { SkipThrottle, ThrottlerGuard, ThrottlerModule } = require('@nestjs/throttler');
    return {
      imports: [ThrottlerModule.forRoot({ throttlers: [{ ttl: 60_000, limit: 30 }] })],
      providers: [globally(APP_GUARD, ThrottlerGuard)],
      adminDecorators: [SkipThrottle()],
    };
  },
  '@nestjs/cache-manager': () => cache(),
  'a response envelope': () => ({ providers: [globally(APP_INTERCEPTOR, Envelope)] }),
  'a timeout interceptor': () => ({ providers: [globally(APP_INTERCEPTOR, Timeout)] }),
  ClassSerializerInterceptor: () => ({ providers: [globally(APP_INTERCEPTOR, ClassSerializerInterceptor)] }),
  ValidationPipe: () => ({
    configure: (app) =>
      app.useGlobalPipes(new ValidationPipe({ whitelist: true, forbidNonWhitelisted: true, transform: true })),
  }),
  'nestjs-zod'() {
    const { ZodSerializerInterceptor, ZodValidationPipe } = require('nestjs-zod');
    return { providers: [globally(APP_PIPE, ZodValidationPipe), globally(APP_INTERCEPTOR, ZodSerializerInterceptor)] };
  },
  '@sentry/nestjs'() {
    const { SentryGlobalFilter, SentryModule } = require('@sentry/nestjs/setup');
    return { imports: [SentryModule.forRoot()], providers: [globally(APP_FILTER, SentryGlobalFilter)] };
  },
  'a catch-all filter': () => ({ providers: [globally(APP_FILTER, CatchEverything)] }),
  'nestjs-pino'() {
    const { Logger, LoggerModule } = require('nestjs-pino');
    return { imports: [LoggerModule.forRoot()], configure: (app) => app.useLogger(app.get(Logger)) };
  },
  'nest-winston'() {
    const { WINSTON_MODULE_NEST_PROVIDER, WinstonModule } = require('nest-winston');
    const { transports } = require('winston');
    return {
      imports: [WinstonModule.forRoot({ transports: [new transports.Console()] })],
      configure: (app) => app.useLogger(app.get(WINSTON_MODULE_NEST_PROVIDER)),
    };
  },
  'nestjs-cls'() {
    const { ClsModule, ClsServiceManager } = require('nestjs-cls');
    return {
      imports: [ClsModule.forRoot({ global: true, middleware: { mount: true } })],
      readContext: () => ({ isClsActive: ClsServiceManager.getClsService().isActive() }),
    };
  },
  'nestjs-i18n'() {
    const { AcceptLanguageResolver, I18nContext, I18nModule } = require('nestjs-i18n');
    const loaderOptions = { path: join(__dirname, 'i18n') };
    return {
      imports: [I18nModule.forRoot({ fallbackLanguage: 'en', loaderOptions, resolvers: [AcceptLanguageResolver] })],
      readContext: () => ({ greeting: I18nContext.current().t('shop.hello') }),
    };
  },
  '@nestjs/serve-static': () => ({
    imports: [require('@nestjs/serve-static').ServeStaticModule.forRoot({ rootPath: join(__dirname, 'client') })],
  }),
  '@nestjs/graphql': graphQl,
  'a prefix with versions and CORS': () => ({
    configure(app) {
      app.setGlobalPrefix('shop');
      app.enableVersioning({ type: VersioningType.URI, defaultVersion: '1' });
      app.enableCors();
    },
  }),
} satisfies Record<string, (isFastify: boolean) => SetUp>;

/** Other ways to set up a cache that knows only the URL. */
const cacheVariants = {
  'a cache with its own intercept': () =>
    cache((CacheInterceptor) => {
      @Injectable()
      class OwnCache extends CacheInterceptor {
        async intercept(context: ExecutionContext, next: CallHandler): Promise<Observable<unknown>> {
          const { method, url } = context.switchToHttp().getRequest();
          if (method !== 'GET') return next.handle();
          const entry: unknown = await this.cacheManager.get(url);
          return entry ? of(entry) : next.handle().pipe(tap((answer) => void this.cacheManager.set(url, answer)));
        }
      }
      return OwnCache;
    }),
  'a cache with an asynchronous trackBy': () =>
    cache((CacheInterceptor) => {
      @Injectable()
      class AsyncCache extends CacheInterceptor {
        async trackBy(context: ExecutionContext): Promise<string | undefined> {
          await Promise.resolve();
          return super.trackBy(context);
        }
      }
      return AsyncCache;
    }),
  'a request-scoped cache': () => cache(undefined, Scope.REQUEST),
  // Nest runs request-scoped interceptors inside all others, so only such an envelope can be inside such a cache.
  'a request-scoped envelope': () => ({ providers: [globally(APP_INTERCEPTOR, Envelope, Scope.REQUEST)] }),
};

export type Neighbour = keyof typeof neighbours;
export type NeighbourName = Neighbour | keyof typeof cacheVariants;

export const setUps: Record<NeighbourName, (isFastify: boolean) => SetUp> = { ...neighbours, ...cacheVariants };
