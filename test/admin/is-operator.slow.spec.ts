// Guards that only sign users in, or that allow everyone on a route without roles, don't open the admin routes.
import { type CanActivate, type ExecutionContext, Injectable, SetMetadata, UseGuards } from '@nestjs/common';
import { APP_GUARD, Reflector } from '@nestjs/core';
import { ApiBearerAuth } from '@nestjs/swagger';
import { DeliveriesModule, DeliveryOperations } from 'nest-deliveries';
import { compileDeliveriesApp, rarePolls } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { createHttpApp, platforms } from '../support/http-platforms';

const fixture = useApp({ database: 'shared' });

/** Signs in every caller, with the role in the bearer token. */
const signedIn: CanActivate = {
  canActivate(context) {
    const request = context.switchToHttp().getRequest();
    request.user = { name: 'ada', role: request.headers.authorization?.replace('Bearer ', '') };
    return request.user.role !== undefined;
  },
};

/** A guard that the application adds with a decorator. Nest runs it after the option `guards`. */
const loadsRights: CanActivate = {
  canActivate(context) {
    const { user } = context.switchToHttp().getRequest();
    user.isStaff = user.role === 'admin';
    return true;
  },
};

@Injectable()
class RolesGuard implements CanActivate {
  constructor(private readonly reflector: Reflector) {}

  canActivate(context: ExecutionContext): boolean {
    const roles = this.reflector.getAllAndOverride<string[]>('roles', [context.getHandler(), context.getClass()]);
    return !roles || roles.includes(context.switchToHttp().getRequest().user.role);
  }
}

it.each([
  ['no decorators', undefined],
  ['an empty list of decorators', []],
  ['only ApiBearerAuth()', [ApiBearerAuth()]],
  ['roles', [SetMetadata('roles', ['admin'])]],
])('refuses to start without isOperator, with %s', (_, decorators) => {
  const admin = { guards: [signedIn], decorators } as never;

  expect(() => DeliveriesModule.forRoot({ admin })).toThrow(/admin: isOperator must be .*isOperator: \(request\) =>/);
});

describe.each(platforms)('on %s, beside a global roles guard', (platform) => {
  const isOperator = jest.fn();
  const site = fixture.share(async () => {
    const providers = [handlerOf(orderPaid, { name: 'crm' }), { provide: APP_GUARD, useClass: RolesGuard }];
    const decorators = [ApiBearerAuth(), UseGuards(loadsRights)];
    const module = await compileDeliveriesApp(fixture.database.url, providers, {
      ...rarePolls,
      workers: 0,
      admin: { guards: [signedIn], isOperator, decorators, signInPage: true },
    });
    const app = fixture.keep(createHttpApp(module, platform, { forceCloseConnections: true }));
    await app.listen(0, '127.0.0.1');
    return { app, url: `${await app.getUrl()}/admin/deliveries` };
  });

  beforeEach(() => void isOperator.mockReset().mockImplementation(({ user }) => user.isStaff));

  async function ask(role: string | undefined, path: string, { headers, ...init }: RequestInit = {}) {
    const all = { ...(role && { authorization: `Bearer ${role}` }), ...(headers as object) };
    const response = await fetch(site().url + path, { ...init, headers: all, redirect: 'manual' });
    return { status: response.status, location: response.headers.get('location'), text: await response.text() };
  }

  it.each([
    ['/api/deliveries', 200],
    ['/api/situation', 200],
    ['', 303],
    ['/now', 200],
    ['/messages', 200],
    ['/failures', 200],
  ])('answers GET "%s" only to an operator', async (path, status) => {
    expect(await ask('customer', path)).toMatchObject({ status: 403, text: expect.stringContaining('isOperator') });
    expect(await ask('admin', path)).toMatchObject({ status });
  });

  it('lets no customer pause a channel, by the API or by a form', async () => {
    const token = 't'.repeat(43);
    const json = { headers: { 'content-type': 'application/json' }, body: '{"channel":"handlers"}' };
    const form = {
      headers: { cookie: `nest-deliveries-form=${token}` },
      body: new URLSearchParams({ token, channel: 'handlers' }),
    };

    expect(await ask('customer', '/api/pause', { method: 'POST', ...json })).toMatchObject({ status: 403 });
    expect(await ask('customer', '/pause', { method: 'POST', ...form })).toMatchObject({ status: 403 });
    expect(await site().app.get(DeliveryOperations).pauses()).toEqual([]);
  });

  it.each<[string, () => unknown, number]>([
    ['a promise of true', () => Promise.resolve(true), 200],
    ['a promise of false', () => Promise.resolve(false), 403],
    ['a role', () => 'customer', 403],
    ['a user', () => ({ name: 'ada' }), 403],
    ['nothing', () => undefined, 403],
    ['an error', () => Promise.reject(new TypeError('No roles')), 500],
  ])('admits only for true: %s', async (_, answer, status) => {
    isOperator.mockImplementation(answer);

    expect([await ask('admin', '/api/pauses'), await ask('admin', '/log')]).toMatchObject([{ status }, { status }]);
  });

  it('does not ask about a request that a guard has refused', async () => {
    expect(await ask(undefined, '/api/pauses')).toMatchObject({ status: 403 });
    expect(isOperator).not.toHaveBeenCalled();
  });

  it('sends a customer who has pasted their token back to the sign-in page', async () => {
    const headers = { accept: 'text/html', cookie: 'nest-deliveries-access=customer' };

    expect(await ask(undefined, '/now', { headers })).toMatchObject({ location: './sign-in?back=now&refused=' });
  });
});
