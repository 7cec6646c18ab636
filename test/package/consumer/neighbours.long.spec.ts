// @starts-first
// The packed library beside the packages and settings that most applications have: each alone, and then all at once.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { useCleanup } from '../../support/fixture';
import type { Platform } from '../../support/http-platforms';
import { patient, until } from '../../support/until';
import type { Neighbour, NeighbourName } from './neighbours/app/set-ups';
import { type Installation, installations, installShop } from './neighbours/install';
import { expectOwnAnswers } from './neighbours/own-answers';
import { RunningShop } from './neighbours/running-shop';
import { useShop } from './neighbours/use-shop';
import { packPackage, root } from './support/tarball';

/** A page that a neighbour keeps from answering would otherwise hold up the run for long. */
const testTimeoutMs = patient(120_000);

const { keep } = useCleanup();
let folder: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-neighbours-'));
  const { path } = await packPackage();
  await Promise.all(Object.entries(installations).map(([name, each]) => installShop(join(folder, name), path, each)));
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function start(neighbours: readonly NeighbourName[], platform: Platform, installation: Installation = '12') {
  const shop = keep(await RunningShop.create(neighbours));
  await shop.start(join(folder, installation), platform);
  return shop;
}

let visitCount = 0;
/** Calls the application's own route, with a URL that no cache has seen. */
async function visit(shop: RunningShop) {
  const answer = await shop.call('ada', shop.ownUrlOf(`visits?n=${(visitCount += 1)}`));
  return { ...answer, isWrapped: 'data' in answer.json, json: answer.json.data ?? answer.json };
}
const logs = (shop: RunningShop, pattern: RegExp) => until(`the log has ${pattern}`, () => pattern.test(shop.log));

async function expectCachedVisits(shop: RunningShop): Promise<void> {
  const read = async (): Promise<unknown> => (await shop.call('ada', shop.ownUrlOf('visits'))).json;
  expect(await read()).toEqual(await read());
}

/** The cache skips the health route, whose answer counts the checks. */
async function expectFreshHealth(shop: RunningShop): Promise<void> {
  async function read(): Promise<number> {
    const { json } = await shop.call('monitor', shop.ownUrlOf('health'));
    return (json.data ?? json).checks;
  }
  const before = await read();
  expect(await read()).toBe(before + 1);
}

/**
 * Shows that a neighbour is at work. Pipes and interceptors that only pass values on have no proof. Together, they are
 * set up in this order: the cache comes before the envelope, and so stores what the envelope has wrapped.
 */
const proofs: Record<Neighbour, ((shop: RunningShop) => Promise<unknown>) | undefined> = {
  helmet: async (shop) => expect((await visit(shop)).headers.get('x-frame-options')).toBe('SAMEORIGIN'),
  compression: async (shop) => expect((await visit(shop)).headers.get('content-encoding')).toBe('gzip'),
  'express-session': async (shop) => expect((await visit(shop)).headers.get('set-cookie')).toContain('connect.sid'),
  'csrf-csrf': async (shop) => expect((await shop.call('ada', shop.ownUrlOf('visits'), {})).status).not.toBe(201),
  'passport-jwt': async (shop) => expect((await fetch(shop.ownUrlOf('visits'))).status).toBe(401),
  '@nestjs/throttler': async (shop) => expect((await visit(shop)).headers.get('x-ratelimit-limit')).toBe('30'),
  '@nestjs/cache-manager': expectCachedVisits,
  'a response envelope': async (shop) => expect((await visit(shop)).isWrapped).toBe(true),
  'a timeout interceptor': undefined,
  ClassSerializerInterceptor: undefined,
  ValidationPipe: undefined,
  'nestjs-zod': undefined,
  '@sentry/nestjs': (shop) => until('Sentry has got a trace', () => shop.receivers.sentry.arrivals.length > 0),
  'a catch-all filter': async (shop) =>
    expect((await shop.call('ada', shop.urlOf('api/webhooks/endpoints/1'))).json).toHaveProperty('timestamp'),
  'nestjs-pino': (shop) => logs(shop, /hooks\/payments.*"msg":"request completed"/),
  'nest-winston': (shop) => logs(shop, /^\{"context":"Deliveries","level":"info"/m),
  'nestjs-cls': async (shop) => expect((await visit(shop)).json).toMatchObject({ isClsActive: true }),
  'nestjs-i18n': async (shop) => expect((await visit(shop)).json).toMatchObject({ greeting: 'Hello' }),
  async '@nestjs/graphql'(shop) {
    const headers = { 'apollo-require-preflight': 'true' };
    const response = await fetch(`${shop.origin}/graphql?query={__typename}`, { headers });
    expect(await response.json()).toEqual({ data: { __typename: 'Query' } });
  },
  '@nestjs/serve-static': async (shop) => expect(await (await fetch(shop.origin)).text()).toContain('front end'),
  'a prefix with versions and CORS': async (shop) =>
    expect(
      (await fetch(shop.ownUrlOf('health'), { headers: { origin: 'https://shop.example' } })).headers.has(
        'access-control-allow-origin',
      ),
    ).toBe(true),
};

const allNeighbours = Object.keys(proofs) as Neighbour[];
const onlyOnExpress: readonly Neighbour[] = ['express-session', 'csrf-csrf'];

const expectedWarnings = [
  // For the forged webhooks.
  /its signature is missing or wrong/,
  // Nest objects to how Sentry's filter and the route of nestjs-pino are declared.
  /SentryGlobalFilter has no decorator|Unsupported route path: \W+shop\/\*/,
  // NestJS 10 says this on a busy machine.
  /is taking \S+ to serialize/,
];

/** The other warnings and errors, in the formats of Nest, pino and winston. */
const problemsIn = ({ log }: RunningShop): string[] =>
  log
    .split('\n')
    .filter(
      (line) =>
        / (WARN|ERROR) |"level":([456]0|"warn"|"error")/.test(line) &&
        !expectedWarnings.some((pattern) => pattern.test(line)),
    );

describe.each(['express', 'fastify'] as const)('on %s', (platform) => {
  const supported = allNeighbours.filter((name) => platform === 'express' || !onlyOnExpress.includes(name));
  const alone = supported.map((name): [string, Neighbour[]] => [name, [name]]);

  it.each([...alone, ['all of them at once', supported]])(
    'every route works beside %s',
    async (_, neighbours) => {
      const shop = await start(neighbours, platform);

      await useShop(shop);
      for (const name of neighbours) await proofs[name]?.(shop);

      await shop.stop();
      expect(problemsIn(shop)).toEqual([]);
    },
    testTimeoutMs,
  );
});

const caches: readonly NeighbourName[] = [
  '@nestjs/cache-manager',
  'a cache with its own intercept',
  'a cache with an asynchronous trackBy',
  'a request-scoped cache',
];

/** Each cache with an envelope outside and inside it. The first interceptor is outermost. */
const cacheSetUps = caches.flatMap((cache): NeighbourName[][] => [
  ['a response envelope', cache],
  [cache, cache === 'a request-scoped cache' ? 'a request-scoped envelope' : 'a response envelope'],
]);

describe.each(Object.keys(installations) as Installation[])('@nestjs/cache-manager %s', (version) => {
  describe.each(['express', 'fastify'] as const)('on %s', (platform) => {
    it.each(
      [['@nestjs/cache-manager' as const], ...cacheSetUps].map((setUp) => [setUp.join(' around '), setUp] as const),
    )(
      'gives each caller their own answers with %s',
      async (_, setUp) => {
        const shop = await start(setUp, platform, version);

        await useShop(shop);
        await expectOwnAnswers(shop);
        // Before 12, the package doesn't await `trackBy`. It then finds no entry for any route, and logs its failures.
        const isCacheBroken = version !== '12' && setUp.includes('a cache with an asynchronous trackBy');
        if (!isCacheBroken) await expectCachedVisits(shop);
        if (!setUp.includes('a cache with its own intercept')) await expectFreshHealth(shop);

        await shop.stop();
        const isOfBrokenCache = (line: string) => isCacheBroken && line.includes('key: [object Promise]');
        expect(problemsIn(shop).filter((line) => !isOfBrokenCache(line))).toEqual([]);
      },
      testTimeoutMs,
    );
  });
});

it('the manual lists each neighbour', () => {
  const page = readFileSync(join(root, 'docs/adopting.md'), 'utf8');
  const table = page
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .join('\n')
    .toLowerCase();

  expect(allNeighbours.filter((name) => !table.includes(name.toLowerCase()))).toEqual([]);
});
