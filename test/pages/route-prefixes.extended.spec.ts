import { type INestApplication, Logger, type ModuleMetadata, RequestMethod, VersioningType } from '@nestjs/common';
import { RouterModule } from '@nestjs/core';
import { DeliveriesModule } from 'nest-deliveries';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { newKeyring } from '../support/webhooks/webhooks-app';
import { eventTypes } from '../support/webhooks/event-types';
import { Seen } from '../support/webhooks/portal-visitor';
import { createHttpApp, type Platform, platforms } from '../support/http-platforms';

type Exclusions = NonNullable<Parameters<INestApplication['setGlobalPrefix']>[1]>['exclude'];

interface Setup {
  readonly exclude?: Exclusions;
  readonly imports?: ModuleMetadata['imports'];
  readonly platform?: Platform;
  readonly isSignedIn?: boolean;
  readonly baseUrl?: string;
}

const { database } = useApp({ database: 'shared' });
let app: INestApplication;
let origin: string;
let warn: jest.SpyInstance;

beforeEach(() => {
  warn = jest.spyOn(Logger.prototype, 'warn');
});
afterEach(async () => {
  warn.mockRestore();
  await app.close();
});

/** Starts an application with the global prefix `api`, the dashboard and the portal. */
async function start({ exclude = [], imports = [], platform, isSignedIn = true, baseUrl }: Setup): Promise<void> {
  const guards = [{ canActivate: () => isSignedIn }];
  const module = await compileDeliveriesApp(database.url, [], {
    admin: { guards, isOperator: () => true, actor: () => 'ada', signInPage: true },
    imports: [
      WebhooksModule.forRoot({ keyring: newKeyring(), http: { testMode: true }, eventTypes }),
      WebhookPortalModule.forRoot({
        name: 'Acme',
        baseUrl: baseUrl ?? 'http://localhost/',
        session: { guards, tenantOf: () => 'acme' },
      }),
      ...imports,
    ],
  });
  const options = { forceCloseConnections: true };
  app = createHttpApp(module, platform, options);
  app.setGlobalPrefix('api', { exclude });
  app.enableVersioning({ type: VersioningType.URI, defaultVersion: '1' });
  await app.listen(0, '127.0.0.1');
  origin = await app.getUrl();
}

const linkPath = (endpoint?: string): string =>
  new URL(app.get(WebhookPortal).link({ tenant: 'acme', timeZone: 'UTC', endpoint })).pathname;

/**
 * Follows redirects, and checks that the page and its stylesheet load.
 *
 * @returns The path of the page
 */
async function open(path: string): Promise<string> {
  const page = await Seen.at(origin + path, { headers: { accept: 'text/html' } });
  expect([path, page.status]).toEqual([path, 200]);
  const stylesheet = /href="([^"]+\.css)"/.exec(page.html)?.[1] ?? 'none';
  expect((await fetch(new URL(stylesheet, page.url))).status).toBe(200);
  return new URL(page.url).pathname;
}

const prefixWarnings = (): string[] =>
  warn.mock.calls.map(([text]) => String(text)).filter((text) => text.includes('global prefix'));

const mounted = RouterModule.register([
  { path: 'settings', module: WebhookPortalModule },
  { path: 'internal', module: DeliveriesModule },
]);
const both = ['webhooks/{*path}', 'admin/deliveries/{*path}'];
type Prefixes = Record<'start' | 'portal' | 'dashboard', string>;
const belowBoth = ['webhooks/*path', 'admin/deliveries/*path'];

test.each<[string, Setup, Prefixes]>([
  ['other routes are excluded', { exclude: ['health'] }, { start: '/api', portal: '/api', dashboard: '/api' }],
  ['they are excluded', { exclude: both }, { start: '', portal: '', dashboard: '' }],
  ['all but their start pages are excluded', { exclude: belowBoth }, { start: '/api', portal: '', dashboard: '' }],
  ...platforms
    .slice(1)
    .map((platform): [string, Setup, Prefixes] => [
      `all but their start pages are excluded on ${platform}`,
      { exclude: belowBoth, platform },
      { start: '/api', portal: '', dashboard: '' },
    ]),
  [
    'only their start pages are excluded',
    { exclude: ['webhooks', 'admin/deliveries'] },
    { start: '', portal: '/api', dashboard: '/api' },
  ],
])('the portal and the dashboard open if %s', async (_name, setup, prefixes) => {
  await start(setup);
  expect(await open(linkPath())).toMatch(new RegExp(`^${prefixes.portal}/webhooks/link/`));
  for (const slash of ['', '/']) {
    if (slash && setup.platform === 'fastify') {
      continue;
    }
    expect(await open(`${prefixes.start}/webhooks${slash}`)).toBe(`${prefixes.portal}/webhooks/endpoints`);
    expect(await open(`${prefixes.start}/admin/deliveries${slash}`)).toBe(`${prefixes.dashboard}/admin/deliveries/now`);
  }
  expect(prefixWarnings()).toEqual([]);
});

test.each([
  [[], '/api'],
  [['settings/{*path}', 'internal/{*path}'], ''],
])('they open below the path of a RouterModule, with the exclusions %j', async (exclude, prefix) => {
  await start({ imports: [mounted], exclude });
  expect(await open(linkPath())).toMatch(new RegExp(`^${prefix}/settings/webhooks/link/`));
  expect(linkPath('a/b')).toMatch(new RegExp(`^${prefix}/settings/webhooks/link/.+/endpoints/a%2Fb$`));
  expect(await open(`${prefix}/internal/admin/deliveries`)).toBe(`${prefix}/internal/admin/deliveries/now`);
});

test.each([
  ['http://localhost/settings', '/settings/webhooks'],
  ['http://localhost/proxy/settings/', '/proxy/settings/webhooks'],
  ['http://localhost/my-settings', '/my-settings/settings/webhooks'],
])('a link has the path of a RouterModule once, with the baseUrl %s', async (baseUrl, folder) => {
  await start({ imports: [mounted], exclude: ['settings/{*path}'], baseUrl });
  expect(linkPath().split('/link/')[0]).toBe(folder);
});

test('a start page redirects without leaving its folder, so that a proxy may add any prefix', async () => {
  await start({ exclude: both });
  const { headers } = await fetch(`${origin}/webhooks`, { redirect: 'manual' });
  expect(headers.get('location')).toBe('./webhooks/endpoints');
});

test('a visitor without a token finds the sign-in page of an excluded dashboard', async () => {
  await start({ exclude: belowBoth, isSignedIn: false });
  expect(await open('/api/admin/deliveries')).toBe('/admin/deliveries/sign-in');
});

test('exclusions that split the pages cause a warning with a route of each side', async () => {
  await start({ exclude: ['webhooks/link/{*path}', { path: 'admin/{*path}', method: RequestMethod.GET }] });
  expect(prefixWarnings().toSorted()).toEqual([
    expect.stringMatching(/dashboard.* POST \/api\/admin\/deliveries\/:action.* GET \/admin\/deliveries\//),
    expect.stringMatching(/portal.* GET \/api\/webhooks\/assets\/:name.* GET \/webhooks\/link\//),
  ]);
});
