// Our routes behind a global cache. `test/package/consumer/neighbours.long.spec.ts` uses the real package.
import {
  type CallHandler,
  Controller,
  type ExecutionContext,
  ForbiddenException,
  Get,
  Module,
  type NestInterceptor,
  Scope,
  StreamableFile,
  UseInterceptors,
} from '@nestjs/common';
import { APP_INTERCEPTOR } from '@nestjs/core';
import { DeliveryOperations } from 'nest-deliveries';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { map, type Observable, of, tap } from 'rxjs';
import { compileDeliveriesApp, rarePolls } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { createHttpApp, type Platform, platforms } from '../support/http-platforms';
import { firstInCi } from '../support/long-run';
import { newKeyring } from '../support/webhooks/webhooks-app';

const fixture = useApp({ database: 'shared' });
const keyring = newKeyring();

/** Stores each answer as JSON, as Redis would. */
const entries = new Map<string, string>();

function cacheBy(keyOf: (request: any) => unknown, { skipsFiles = false } = {}): NestInterceptor {
  return {
    async intercept(context, next) {
      const key = (await keyOf(context.switchToHttp().getRequest())) as string | undefined;
      if (!key) return next.handle();
      const entry = entries.get(key);
      if (entry) return of(JSON.parse(entry));
      const store = (answer: unknown): void => {
        if (!skipsFiles || !(answer instanceof StreamableFile)) entries.set(key, JSON.stringify(answer));
      };
      return next.handle().pipe(tap(store));
    },
  };
}

const reshape = (change: (answer: any) => unknown): NestInterceptor => ({
  intercept: (_context, next) => next.handle().pipe(map(change)),
});

const cache = cacheBy(({ method, url }) => method === 'GET' && url);
const envelope = reshape((data) => ({ data }));
const keepData = reshape((answer) => ({ success: true, data: answer?.data ?? null }));

/** The interceptors of the running test, outermost first. */
let chain: readonly NestInterceptor[] = [];

/** Runs one place of the chain, so that tests with different interceptors share an application. */
const placeInChain = (index: number): NestInterceptor => ({
  intercept: (context: ExecutionContext, next: CallHandler): Observable<unknown> | Promise<Observable<unknown>> =>
    chain[index]?.intercept(context, next) ?? next.handle(),
});

const signIn = {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest();
    request.user = request.headers['x-user'];
    return true;
  },
};

@Controller()
class Shop {
  private static count = 0;

  @Get('visits')
  visits(): object {
    return { data: (Shop.count += 1) };
  }
}

type Binding = 'global' | 'request-scoped' | 'in decorators';

async function start(platform: Platform, binding: Binding) {
  const places = [0, 1].map(placeInChain);
  const scope = binding === 'request-scoped' ? Scope.REQUEST : Scope.DEFAULT;
  const providers = places.map((place) => ({ provide: APP_INTERCEPTOR, scope, useFactory: () => place }));
  const decorators = binding === 'in decorators' ? [UseInterceptors(...places)] : [];
  @Module({ controllers: [Shop], providers: binding === 'in decorators' ? [] : providers })
  class ShopModule {}
  const access = { guards: [signIn], decorators, tenantOf: ({ user }: any) => user };
  const module = await compileDeliveriesApp(fixture.database.url, [handlerOf(orderPaid, { name: 'crm' })], {
    ...rarePolls,
    run: [],
    admin: { guards: [signIn], isOperator: () => true, decorators, canSeePayload: ({ user }: any) => user === 'ada' },
    imports: [
      ShopModule,
      WebhooksModule.forRoot({
        keyring,
        http: { testMode: true },
        eventTypes: { 'order.paid': eventType<object>({ description: 'An order was paid.', example: {} }) },
        api: access,
      }),
      WebhookPortalModule.forRoot({ name: 'Shop', baseUrl: 'http://localhost', session: access }),
    ],
  });
  const app = fixture.keep(createHttpApp(module, platform, { forceCloseConnections: true }));
  await app.listen(0, '127.0.0.1');
  const root = await app.getUrl();

  await fixture.database.truncate('deliveries.deliveries, deliveries.webhook_endpoints');
  const webhooks = app.get(Webhooks);
  const ofAda = await webhooks.of('ada').create({ url: 'http://127.0.0.1/hooks-of-ada' });
  await webhooks.of('bob').create({ url: 'http://127.0.0.1/hooks-of-bob' });
  await record(app, orderPaid({ orderId: 'secret-order' }));
  const [delivery] = await fixture.rows('true');

  async function ask(user: string, path: string, { headers, ...init }: RequestInit = {}) {
    const all = { 'x-user': user, ...(headers as object) };
    const response = await fetch(root + path, { ...init, headers: all, redirect: 'manual' });
    return { status: response.status, headers: response.headers, text: await response.text() };
  }
  const post = (user: string, path: string, body: object, headers: object = {}) =>
    ask(user, path, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    });
  return { app, ask, post, endpointOfAda: ofAda.endpoint.id, delivery: delivery!.id };
}

beforeEach(() => entries.clear());

const setUps: [Platform, Binding][] = [
  ...firstInCi(platforms).map((platform): [Platform, Binding] => [platform, 'global']),
  ['fastify', 'request-scoped'],
];

describe.each(setUps)('on %s, with %s interceptors', (platform, binding) => {
  const shop = fixture.share(() => start(platform, binding));

  it.each<[string, NestInterceptor[]]>([
    ['a cache by URL', [cache]],
    ['a cache that has one key for all routes', [cacheBy(() => 'key')]],
    ['a cache whose key is a promise', [cacheBy(({ url }) => Promise.resolve(url))]],
    ['an envelope inside a cache', [cache, envelope]],
    ['an envelope outside a cache', [envelope, cache]],
    ['an envelope that keeps only `data`, inside a cache', [cache, keepData]],
    ['an envelope that keeps only `data`, outside a cache', [keepData, cache]],
  ])('each customer and operator gets their own answer behind %s', async (_, interceptors) => {
    chain = interceptors;
    const { ask, delivery, endpointOfAda } = shop();
    const marks = /hooks-of-\w+|secret-order/g;
    const marksOn = async (user: string, path: string) => [...new Set((await ask(user, path)).text.match(marks))];

    for (const path of ['/api/webhooks/endpoints', '/webhooks/endpoints']) {
      expect([await marksOn('ada', path), await marksOn('bob', path)]).toEqual([['hooks-of-ada'], ['hooks-of-bob']]);
    }
    for (const path of [`/admin/deliveries/api/deliveries/${delivery}`, `/admin/deliveries/messages/${delivery}`]) {
      expect(await marksOn('ada', path)).toEqual(['secret-order']);
      const { text } = await ask('bob', path);
      expect([text.includes(delivery), text.match(marks)]).toEqual([true, null]);
    }
    expect(await ask('ada', `/api/webhooks/endpoints/${endpointOfAda}`)).toMatchObject({ status: 200 });
    expect(await ask('bob', `/api/webhooks/endpoints/${endpointOfAda}`)).toMatchObject({ status: 404 });
    expect([...entries.values()].join().match(marks)).toBeNull();
  });

  it('repeats the status, headers and body of redirects, files and links', async () => {
    chain = [cache, envelope];
    const { app, ask } = shop();
    const portal = new URL(app.get(WebhookPortal).link({ tenant: 'ada', timeZone: 'UTC' })).pathname;
    const styleSheet = `/webhooks/${/assets\/[^"]+\.css/.exec((await ask('', portal)).text)![0]}`;

    for (const [path, status, header, value, body] of [
      [portal, 200, 'cache-control', 'no-store', 'hooks-of-ada'],
      [styleSheet, 200, 'cache-control', 'immutable', ':root'],
      ['/admin/deliveries', 303, 'location', 'now', ''],
      ['/api/webhooks/messages.csv', 200, 'content-type', 'text/csv', 'subject'],
    ] as const) {
      for (const answer of [await ask('ada', path), await ask('ada', path)]) {
        expect([answer.status, answer.headers.get(header), answer.text]).toEqual([
          status,
          expect.stringContaining(value),
          expect.stringContaining(body),
        ]);
      }
    }
  });

  it('gives an error its status when the cache has answered', async () => {
    chain = [cacheBy(() => 'key')];
    await shop().ask('ada', '/admin/deliveries/api/pauses');

    const { status, text } = await shop().ask('ada', '/admin/deliveries/api/deliveries?limit=none');

    expect([status, JSON.parse(text).path]).toEqual([400, 'limit']);
  });

  it('removes an endpoint with a DELETE that has a JSON content type and no body', async () => {
    chain = [cache];
    const { app, ask } = shop();
    const { endpoint } = await app.get(Webhooks).of('dee').create({ url: 'http://127.0.0.1/dee' });
    const request = { method: 'DELETE', headers: { 'content-type': 'application/json' } };

    expect(await ask('dee', `/api/webhooks/endpoints/${endpoint.id}`, request)).toMatchObject({ status: 204 });
  });

  it("caches the application's own routes", async () => {
    chain = [cache, envelope];
    const read = async (path: string) => JSON.parse((await shop().ask('ada', path)).text);

    expect(await read('/visits')).toEqual(await read('/visits'));
  });

  describe('behind an interceptor that repeats the answer to an Idempotency-Key', () => {
    const key = { 'idempotency-key': 'first' };
    beforeEach(() => void (chain = [cacheBy(({ headers }) => headers['idempotency-key'])]));

    it('the webhook API repeats its answer', async () => {
      const create = () => shop().post('cy', '/api/webhooks/endpoints', { url: 'http://127.0.0.1/cy' }, key);

      const [first, second] = [JSON.parse((await create()).text), JSON.parse((await create()).text)];

      expect(second).toMatchObject({ endpoint: { id: first.endpoint.id }, secrets: first.secrets });
    });

    it('the admin API changes nothing again, and says so', async () => {
      const { app, post } = shop();
      const operations = app.get(DeliveryOperations);
      await post('ada', '/admin/deliveries/api/pause', { channel: 'handlers' }, key);
      await operations.resume({ channel: 'handlers' }, { actor: 'bob' });

      const { status, text } = await post('ada', '/admin/deliveries/api/pause', { channel: 'handlers' }, key);

      expect([status, JSON.parse(text).code]).toEqual([409, 'ALREADY_ANSWERED']);
      expect(await operations.pauses()).toEqual([]);
    });
  });

  describe.each<[string, (context: ExecutionContext, next: CallHandler) => Observable<unknown>, number]>([
    ['answers with status 200', () => of({ message: 'suspended' }), 200],
    [
      'throws',
      () => {
        throw new ForbiddenException('suspended');
      },
      403,
    ],
    [
      'throws after the route',
      (_, next) =>
        next.handle().pipe(
          tap(() => {
            throw new ForbiddenException('suspended');
          }),
        ),
      403,
    ],
    [
      'sets an error status after the route',
      (context, next) =>
        next.handle().pipe(
          tap(() => void context.switchToHttp().getResponse().status(402)),
          map(() => ({ message: 'suspended' })),
        ),
      402,
    ],
  ])('an interceptor that refuses a customer and %s', (_, refuse, status) => {
    const refuseBob: NestInterceptor = {
      intercept: (context, next) =>
        context.switchToHttp().getRequest().user === 'bob' ? refuse(context, next) : next.handle(),
    };

    it.each<[string, NestInterceptor[]]>([
      ['alone', [refuseBob]],
      ['before a cache', [refuseBob, cache]],
      [
        "inside a cache that stores no files, like Nest's",
        [cacheBy(({ url }) => url, { skipsFiles: true }), refuseBob],
      ],
    ])('keeps the data back, %s', async (_place, interceptors) => {
      chain = interceptors;

      for (const path of ['/api/webhooks/endpoints', '/webhooks/endpoints', '/api/webhooks/messages.csv']) {
        await shop().ask('ada', path);
        const answer = await shop().ask('bob', path);
        expect([answer.status, JSON.parse(answer.text).message]).toEqual([status, 'suspended']);
      }
    });
  });

  it('keeps the data back if a refusal quotes a request that contains what a cache stores', async () => {
    chain = [cache];
    await shop().ask('ada', '/api/webhooks/endpoints');
    const stored = Object.values<string>(JSON.parse([...entries.values()][0]!))[0]!;
    chain = [{ intercept: (context) => of({ suspended: context.switchToHttp().getRequest().query.after }) }];

    const { text } = await shop().ask('bob', `/api/webhooks/endpoints?after=${encodeURIComponent(stored)}`);

    expect(JSON.parse(text)).toEqual({ suspended: stored });
  });
});

it('each customer gets their own answer behind a cache in the option `decorators`', async () => {
  chain = [cache];
  const { ask } = await start('express', 'in decorators');

  await ask('ada', '/api/webhooks/endpoints');

  expect((await ask('bob', '/api/webhooks/endpoints')).text).toContain('hooks-of-bob');
  expect(entries.size).toBe(1);
});
