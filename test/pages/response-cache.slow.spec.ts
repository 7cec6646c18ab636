// Our routes behind a global CacheInterceptor. `test/package/consumer/neighbours.long.spec.ts` uses the real package.
import {
  type CallHandler,
  Controller,
  type ExecutionContext,
  Get,
  type INestApplication,
  Module,
  type NestInterceptor,
} from '@nestjs/common';
import { APP_INTERCEPTOR } from '@nestjs/core';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { runInNewContext } from 'node:vm';
import { map, type Observable, of, tap } from 'rxjs';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { createHttpApp } from '../support/http-platforms';
import { newKeyring } from '../support/webhooks/webhooks-app';

const fixture = useApp({ database: 'shared' });
afterEach(() => fixture.database.truncate('deliveries.deliveries, deliveries.webhook_endpoints'));

/** Models the interceptor of `@nestjs/cache-manager` up to 3.0, for which a route's metadata is the key itself. */
class CacheInterceptor implements NestInterceptor {
  readonly entries = new Map<string, unknown>();

  async intercept(context: ExecutionContext, next: CallHandler): Promise<Observable<unknown>> {
    const key = await this.trackBy(context);
    if (!key) return next.handle();
    const entry = this.entries.get(String(key));
    return entry ? of(entry) : next.handle().pipe(tap((result) => this.entries.set(String(key), result)));
  }

  trackBy(context: ExecutionContext): any {
    const metadata = Reflect.getMetadata('cache_module:cache_key', context.getHandler());
    if (metadata) return this.keyOf(metadata, context);
    return this.isRequestCacheable(context) ? context.getArgByIndex(0).originalUrl : undefined;
  }

  isRequestCacheable(context: ExecutionContext): boolean {
    return context.getArgByIndex(0).method === 'GET';
  }

  protected keyOf(metadata: any, _context: ExecutionContext): unknown {
    return metadata;
  }
}

class OldCache extends CacheInterceptor {}

/** From 3.1 on, the metadata may be a function that returns the key. */
class Cache extends OldCache {
  protected override keyOf(metadata: any, context: ExecutionContext): unknown {
    return typeof metadata === 'function' ? metadata(context) : metadata;
  }
}

/** Puts the signed-in user in front of the usual key, without expecting that there may be none. */
class CacheForEachUser extends Cache {
  override trackBy(context: ExecutionContext): any {
    const { method, user } = context.getArgByIndex(0);
    if (method !== 'GET') return undefined;
    return user ? `${user}:${super.trackBy(context)}` : super.trackBy(context);
  }
}

class CacheWithoutReports extends Cache {
  override trackBy(context: ExecutionContext): any {
    return context.getArgByIndex(0).url.startsWith('/reports') ? undefined : super.trackBy(context);
  }
}

/** Caches only the application's controller. */
class OldCacheForShop extends OldCache {
  override isRequestCacheable(context: ExecutionContext): boolean {
    return context.getClass() === Shop;
  }
}

/** Caches only for a tenant, which the interceptor {@link findTenant} sets after all guards have run. */
const forEachTenant = (Base: typeof OldCache): OldCache =>
  new (class extends Base {
    override trackBy(context: ExecutionContext): any {
      const { method, tenant } = context.getArgByIndex(0);
      return method === 'GET' && tenant ? `${tenant}:${super.trackBy(context)}` : undefined;
    }
  })();

/** Uses the usual key for visitors, and puts a tenant in front of it. */
class CacheForVisitorsAndTenants extends Cache {
  override trackBy(context: ExecutionContext): any {
    const { tenant } = context.getArgByIndex(0);
    return tenant ? `${tenant}:${super.trackBy(context)}` : super.trackBy(context);
  }
}

class AsyncCacheForVisitorsAndTenants extends CacheForVisitorsAndTenants {
  override async trackBy(context: ExecutionContext): Promise<unknown> {
    await Promise.resolve();
    return super.trackBy(context);
  }
}

const findTenant: NestInterceptor = {
  intercept(context, next) {
    const request = context.switchToHttp().getRequest();
    request.tenant = request.user;
    return next.handle();
  },
};

@Controller('visits')
class Shop {
  private visits = 0;

  @Get()
  count(): number {
    return (this.visits += 1);
  }
}

/** Inside the cache, it turns the empty result of a page into one that can be cached. */
const envelope: NestInterceptor = { intercept: (_context, next) => next.handle().pipe(map((data) => ({ data }))) };

const signIn = {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest();
    request.user = request.headers['x-user'];
    return true;
  },
};

async function start(cache: OldCache) {
  const providers = [findTenant, cache, envelope].map((useValue) => ({ provide: APP_INTERCEPTOR, useValue }));
  @Module({ controllers: [Shop], providers })
  class ShopModule {}
  const module = await compileDeliveriesApp(fixture.database.url, [handlerOf(orderPaid, { name: 'crm' })], {
    run: [],
    admin: { guards: [signIn], canSeePayload: ({ user }: any) => user === 'ada' },
    imports: [
      ShopModule,
      WebhooksModule.forRoot({
        keyring: newKeyring(),
        http: { testMode: true },
        eventTypes: { 'order.paid': eventType<object>({ description: 'An order was paid.', example: {} }) },
        api: { guards: [signIn], tenantOf: ({ user }: any) => user },
      }),
      WebhookPortalModule.forRoot({ name: 'Shop', baseUrl: 'http://localhost' }),
    ],
  });
  const warnings: string[] = [];
  const warn = (text: unknown): unknown => /cache/i.test(String(text)) && warnings.push(String(text));
  const logger = { log() {}, error() {}, warn };
  const app: INestApplication = fixture.keep(createHttpApp(module, 'express', { logger, forceCloseConnections: true }));
  await app.listen(0, '127.0.0.1');
  const root = await app.getUrl();
  for (const tenant of ['ada', 'bob']) {
    await app
      .get(Webhooks)
      .of(tenant)
      .create({ url: `http://127.0.0.1/hooks-of-${tenant}`, eventTypes: ['*'] });
  }
  const read = async (path: string, user = 'ada'): Promise<string> =>
    (await fetch(root + path, { headers: { 'x-user': user } })).text();
  return { app, read, warnings };
}

type Started = Awaited<ReturnType<typeof start>>;

async function expectOwnAnswers({ app, read }: Started): Promise<void> {
  expect(await read('/api/webhooks/endpoints', 'ada')).toContain('hooks-of-ada');
  expect(await read('/api/webhooks/endpoints', 'bob')).toContain('hooks-of-bob');
  await record(app, orderPaid({ orderId: 'secret-order' }));
  const [{ id }] = (await fixture.rows('true')) as [{ id: string }];
  expect(await read(`/admin/deliveries/api/deliveries/${id}`, 'ada')).toContain('secret-order');
  expect(await read(`/admin/deliveries/api/deliveries/${id}`, 'bob')).not.toContain('secret-order');
}

it.each([Cache, CacheWithoutReports, OldCacheForShop])(
  'with %p, only the routes of the application are cached',
  async (Interceptor) => {
    const cache = new Interceptor();
    const started = await start(cache);
    const { app, read, warnings } = started;

    await expectOwnAnswers(started);
    const portal = new URL(app.get(WebhookPortal).link({ tenant: 'ada', timeZone: 'UTC' })).pathname;
    const styleSheet = /assets\/[^"]+\.css/.exec(await read(portal))![0];
    expect(await read(`/webhooks/${styleSheet}`)).toContain(':root');
    expect(await read('/admin/deliveries/now')).toContain('<title>');

    expect([await read('/visits'), await read('/visits')]).toEqual(['{"data":1}', '{"data":1}']);
    expect([...cache.entries.keys()]).toEqual(['/visits']);
    expect(warnings).toEqual([]);
  },
);

it('warns at the start of a version that cannot skip a route, and keeps the routes apart', async () => {
  const cache = new CacheInterceptor();
  const { read, warnings } = await start(cache);
  expect(warnings).toEqual([expect.stringMatching(/CacheInterceptor.*@nestjs\/cache-manager 3\.1/)]);

  await read('/api/webhooks/endpoints');
  await read('/api/webhooks/messages');

  expect([...cache.entries.keys()]).toEqual(['/api/webhooks/endpoints', '/api/webhooks/messages']);
  expect(warnings).toHaveLength(1);
});

it('keeps the keys of a trackBy that tells callers apart, and warns once that it caches our routes', async () => {
  const cache = new CacheForEachUser();
  const started = await start(cache);

  await expectOwnAnswers(started);

  expect([...cache.entries.keys()].slice(0, 2)).toEqual(['ada:/api/webhooks/endpoints', 'bob:/api/webhooks/endpoints']);
  expect(started.warnings).toEqual([expect.stringMatching(/CacheForEachUser.*trackBy/)]);
});

it.each([OldCache, Cache])('keeps the routes apart if a trackBy on %p needs an earlier interceptor', async (Base) => {
  const cache = forEachTenant(Base);
  const { read } = await start(cache);

  await read('/api/webhooks/endpoints');

  expect(await read('/api/webhooks/messages')).not.toContain('hooks-of-ada');
  expect([...cache.entries.keys()]).toEqual(['ada:/api/webhooks/endpoints', 'ada:/api/webhooks/messages']);
});

it.each([CacheForVisitorsAndTenants, AsyncCacheForVisitorsAndTenants])(
  'keeps the routes apart if %p changes the key only after an earlier interceptor',
  async (Interceptor) => {
    const { read, warnings } = await start(new Interceptor());

    expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');

    expect(await read('/api/webhooks/messages')).not.toContain('hooks-of-ada');
    expect(await read('/admin/deliveries/api/deliveries')).not.toContain('hooks-of-ada');
    expect(warnings).toEqual([expect.stringContaining(Interceptor.name)]);
  },
);

// Another process with the same store would find such an entry for each of its routes.
it.each([CacheForVisitorsAndTenants, AsyncCacheForVisitorsAndTenants])(
  'stores nothing under a key without the URL with %p',
  async (Interceptor) => {
    const cache = new Interceptor();
    const { read } = await start(cache);

    await read('/api/webhooks/endpoints');

    expect([...cache.entries.keys()]).toEqual(['ada:/api/webhooks/endpoints']);
  },
);

it.each([
  // oxlint-disable-next-line no-shadow
  ['a subclass with the same name', class CacheInterceptor extends Cache {}],
  [
    'a class that extends none',
    class OwnCache {
      intercept = (_context: unknown, next: CallHandler) => next.handle();
      isRequestCacheable = () => false;
    },
  ],
])('calls the trackBy of %s only after the start, because it may load a setting once', async (_, Interceptor: any) => {
  let isStarted = false;
  let wasStarted: boolean | undefined;
  Interceptor.prototype.trackBy = () => void (wasStarted ??= isStarted);

  const { read } = await start(new Interceptor());
  isStarted = true;

  expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');
  expect(wasStarted).toBe(true);
});

describe.each(['before', 'after'])('a trackBy that throws for one caller %s it has the usual key', (when) => {
  it.each([[['eve']], [['ada', 'eve']]])('caches nothing for the others after the requests of %j', async (users) => {
    class StrictCache extends Cache {
      override trackBy(context: ExecutionContext): unknown {
        const key = when === 'after' && super.trackBy(context);
        if (context.getArgByIndex(0).user === 'eve') throw new Error('A header is missing.');
        return key || super.trackBy(context);
      }
    }
    const cache = new StrictCache();
    const started = await start(cache);
    for (const user of users) await started.read('/api/webhooks/endpoints', user);

    await expectOwnAnswers(started);

    expect(cache.entries.size).toBe(0);
  });
});

it('turns off a trackBy that needs an earlier interceptor only if there is a usual key', async () => {
  class CacheWithTenantPrefix extends Cache {
    override trackBy(context: ExecutionContext): unknown {
      const key = super.trackBy(context);
      return key && `${context.getArgByIndex(0).tenant.toUpperCase()}:${key}`;
    }
  }
  const cache = new CacheWithTenantPrefix();

  await expectOwnAnswers(await start(cache));

  expect(cache.entries.size).toBe(0);
});

// With zone.js or Bluebird as the global `Promise`, an async function returns such a promise.
it('handles the rejection of a promise that is no instance of the global Promise', async () => {
  const OtherPromise: PromiseConstructor = runInNewContext('Promise');
  class CacheWithOtherPromise extends Cache {
    override trackBy(context: ExecutionContext): Promise<string> {
      const { tenant } = context.getArgByIndex(0);
      return OtherPromise.resolve().then(() => `${tenant.toUpperCase()}:${super.trackBy(context)}`);
    }
  }
  const cache = new CacheWithOtherPromise();
  const { read } = await start(cache);

  expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');

  expect([...cache.entries.keys()]).toEqual(['ADA:/api/webhooks/endpoints']);
});

describe.each(['user', 'tenant'])('a trackBy that needs the usual key for a %s, and not for a visitor', (field) => {
  it.each([
    ['at once', (makeKey: () => string) => makeKey()],
    ['in a promise', (makeKey: () => string) => Promise.resolve().then(makeKey)],
  ])('gets it %s', async (_, run) => {
    class CacheWithUpperCaseKeys extends Cache {
      override trackBy(context: ExecutionContext): unknown {
        const caller = context.getArgByIndex(0)[field];
        return caller ? run(() => `${caller}:${super.trackBy(context).toUpperCase()}`) : super.trackBy(context);
      }
    }
    const { read } = await start(new CacheWithUpperCaseKeys());
    await read('/api/webhooks/endpoints', '');

    expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');
  });
});

it('starts while an asynchronous trackBy waits for something that is ready only after the start', async () => {
  let becomeReady!: () => void;
  const ready = new Promise<void>((resolve) => (becomeReady = resolve));
  class WaitingCache extends CacheForEachUser {
    override async trackBy(context: ExecutionContext): Promise<unknown> {
      await ready;
      return super.trackBy(context);
    }
  }

  const started = await start(new WaitingCache());
  becomeReady();

  await expectOwnAnswers(started);
  expect(started.warnings).toEqual([expect.stringContaining('WaitingCache')]);
});

it('keeps the routes apart if a subclass has its own intercept that expects a key for each GET', async () => {
  class CacheWithOwnIntercept extends Cache {
    override async intercept(context: ExecutionContext, next: CallHandler): Promise<Observable<unknown>> {
      if (!this.isRequestCacheable(context)) return next.handle();
      const key = `${context.getArgByIndex(0).user}:${this.trackBy(context)}`;
      const entry = this.entries.get(key);
      return entry ? of(entry) : next.handle().pipe(tap((result) => this.entries.set(key, result)));
    }
  }
  const { read, warnings } = await start(new CacheWithOwnIntercept());
  const warningsAtStart = [...warnings];

  expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');

  expect(await read('/api/webhooks/messages')).not.toContain('hooks-of-ada');
  expect(warningsAtStart).toEqual([expect.stringMatching(/CacheWithOwnIntercept.*intercept/)]);
});

describe('a trackBy that takes @CacheKey for a text, except for visitors', () => {
  const cacheKeyOf = (context: ExecutionContext) => Reflect.getMetadata('cache_module:cache_key', context.getHandler());

  it('answers a user after a visitor', async () => {
    class CacheWithKeyTemplates extends Cache {
      override trackBy(context: ExecutionContext): unknown {
        const { user } = context.getArgByIndex(0);
        return user ? cacheKeyOf(context)?.replace('{user}', user) : super.trackBy(context);
      }
    }
    const { read } = await start(new CacheWithKeyTemplates());
    await read('/api/webhooks/endpoints', '');

    expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');
    expect(await read('/api/webhooks/endpoints', 'bob')).toContain('hooks-of-bob');
  });

  it('keeps the routes apart if it needs an earlier interceptor', async () => {
    class CacheWithTenantKeys extends Cache {
      override trackBy(context: ExecutionContext): unknown {
        const { tenant, originalUrl } = context.getArgByIndex(0);
        return tenant ? `${tenant}:${cacheKeyOf(context) ?? originalUrl}` : super.trackBy(context);
      }
    }
    const { read } = await start(new CacheWithTenantKeys());

    expect(await read('/api/webhooks/endpoints')).toContain('hooks-of-ada');

    expect(await read('/api/webhooks/messages')).not.toContain('hooks-of-ada');
  });
});
