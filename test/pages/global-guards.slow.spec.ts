// A roles guard allows everyone on a route without roles, so the customers' routes need `decorators` beside one.
import {
  type CanActivate,
  type ExecutionContext,
  forwardRef,
  type INestApplication,
  Inject,
  Injectable,
  type Provider,
  Scope,
  SetMetadata,
} from '@nestjs/common';
import { APP_GUARD, Reflector } from '@nestjs/core';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, WebhookConfigurationError, WebhooksModule } from 'nest-deliveries/webhooks';
import request from 'supertest';
import { compileDeliveriesApp, rarePolls } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { createHttpApp } from '../support/http-platforms';
import { newKeyring } from '../support/webhooks/webhooks-app';

const fixture = useApp({ database: 'shared' });
const eventTypes = { 'order.paid': eventType<object>({ description: 'An order was paid.', example: {} }) };
const signedIn: CanActivate = { canActivate: () => true };

/** The guard of Nest's manual. */
@Injectable()
class RolesGuard implements CanActivate {
  constructor(private readonly reflector: Reflector) {}

  canActivate(context: ExecutionContext): boolean {
    const roles = this.reflector.getAllAndOverride<string[]>('roles', [context.getHandler(), context.getClass()]);
    return !roles || roles.includes(context.switchToHttp().getRequest().headers['x-role']);
  }
}

const globalRolesGuard: Provider = { provide: APP_GUARD, useClass: RolesGuard };

type Site = 'admin' | 'api' | 'session';

interface SetUp {
  readonly sites?: readonly Site[];
  readonly guards?: readonly (CanActivate | (new (...args: any[]) => CanActivate))[];
  readonly decorators?: ClassDecorator[];
  readonly providers?: Provider[];
  readonly configure?: (app: INestApplication) => unknown;
}

function compile({ sites = ['api'], guards = [signedIn], decorators, providers = [] }: SetUp) {
  const access = { guards, decorators, tenantOf: () => 'acme' };
  const webhooks = () => [
    WebhooksModule.forRoot({ keyring: newKeyring(), eventTypes, ...(sites.includes('api') && { api: access }) }),
    WebhookPortalModule.forRoot({
      name: 'Shop',
      baseUrl: 'http://localhost',
      ...(sites.includes('session') && { session: access }),
    }),
  ];
  return compileDeliveriesApp(fixture.database.url, providers, {
    ...rarePolls,
    workers: 0,
    ...(sites.includes('admin') && { admin: { guards, isOperator: () => true, decorators } }),
    imports: sites.some((site) => site !== 'admin') ? webhooks() : [],
  });
}

async function start(setUp: SetUp): Promise<INestApplication> {
  const app = fixture.keep(createHttpApp(await compile(setUp)));
  setUp.configure?.(app);
  return app.init();
}

it.each<[Site, string]>([
  ['api', 'WebhooksModule: api'],
  ['session', 'WebhookPortalModule: session'],
])('refuses to start with a global roles guard, and `%s` without decorators', async (site, option) => {
  const started = start({ sites: [site], providers: [globalRolesGuard] });

  await expect(started).rejects.toThrow(WebhookConfigurationError);
  await expect(started).rejects.toThrow(`${option}: decorators is required, since the global guard RolesGuard injects`);
});

/** A guard whose constructor has only this decorator to say what it injects. */
function injecting(token: Parameters<typeof Inject>[0]) {
  class TokenGuard {
    constructor(@Inject(token) readonly metadata: object) {}
    canActivate = () => true;
  }
  return TokenGuard;
}

@Injectable()
class PropertyGuard {
  @Inject() readonly reflector!: Reflector;
  canActivate = () => true;
}

it.each<[string, SetUp]>([
  ['useGlobalGuards', { configure: (app) => app.useGlobalGuards(new RolesGuard(app.get(Reflector))) }],
  ['request scope', { providers: [{ provide: APP_GUARD, useClass: RolesGuard, scope: Scope.REQUEST }] }],
  [
    'a factory in request scope',
    {
      providers: [
        {
          provide: APP_GUARD,
          scope: Scope.REQUEST,
          inject: [Reflector],
          useFactory: (reflector: Reflector) => new RolesGuard(reflector),
        },
      ],
    },
  ],
  ['useExisting', { providers: [RolesGuard, { provide: APP_GUARD, useExisting: RolesGuard }] }],
  ['`guards`, as a subclass', { guards: [signedIn, class extends RolesGuard {}] }],
  ['`guards`, with an injected property', { guards: [PropertyGuard] }],
  ['`guards`, by the name of the token', { guards: [injecting('Reflector')] }],
  ['`guards`, with forwardRef', { guards: [injecting(forwardRef(() => Reflector))] }],
  ['`guards`, as a plain object', { guards: [{ ...signedIn, reflector: new Reflector() } as CanActivate] }],
])('refuses to start without decorators if a roles guard is set with %s', async (_, setUp) => {
  await expect(start(setUp)).rejects.toThrow(/injects Reflector.*decorators: \[Roles\(Role\.Owner\)\]/);
});

it.each<[string, SetUp]>([
  ['listed', { guards: [RolesGuard] }],
  ['global', { providers: [globalRolesGuard] }],
])('refuses to start with a %s roles guard if a minifier has renamed Reflector', async (_, setUp) => {
  const renamable: { name: string } = Object.defineProperty(Reflector, 'name', { writable: true });
  const renamed = jest.replaceProperty(renamable, 'name', 'r');
  fixture.onCleanup(() => renamed.restore());

  await expect(start(setUp)).rejects.toThrow('RolesGuard injects Reflector');
});

it('lets a global roles guard decide with the decorators', async () => {
  const decorators = [SetMetadata('roles', ['admin'])];
  const app = await start({ sites: ['admin', 'api', 'session'], providers: [globalRolesGuard], decorators });

  for (const path of ['/admin/deliveries/api/pauses', '/api/webhooks/endpoints', '/webhooks/endpoints']) {
    const statusOf = async (role: string) => (await request(app.getHttpServer()).get(path).set('x-role', role)).status;
    expect([await statusOf('customer'), await statusOf('admin')]).toEqual([403, 200]);
  }
});

it.each<[string, SetUp]>([
  ['an empty list of decorators', { providers: [globalRolesGuard], decorators: [] }],
  ['a global guard that reads no decorators', { providers: [{ provide: APP_GUARD, useValue: signedIn }] }],
])('starts with %s', async (_, setUp) => {
  const app = await start(setUp);

  expect((await request(app.getHttpServer()).get('/api/webhooks/endpoints')).status).toBe(200);
});

it('starts without decorators in an application without HTTP', async () => {
  const worker = fixture.keep(await compile({ sites: ['admin', 'api', 'session'], providers: [globalRolesGuard] }));

  await expect(worker.init()).resolves.toBe(worker);
});
