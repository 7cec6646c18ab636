import {
  type CanActivate,
  Controller,
  type ExecutionContext,
  Get,
  type INestApplication,
  Injectable,
  Module,
  Scope,
  type Type,
  UseGuards,
} from '@nestjs/common';
import { type AdminOptions, DeliveriesOptionsError } from 'nest-deliveries';
import { resolveAdminOptions } from '../../libs/admin/src/admin-options';
import { Operators } from '../../libs/admin/src/operators';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { quiet } from '../support/database/insert-deliveries';

/** Tokens and the names of their users. Only `UsersModule` provides it. */
@Injectable()
class Users {
  readonly names = new Map([
    ['Bearer 1', 'anna'],
    ['Bearer 2', 'guest'],
  ]);
  /** Requests that the guard has judged. */
  asked = 0;
}

@Injectable()
class UsersGuard implements CanActivate {
  constructor(private readonly users: Users) {}

  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<{ headers: { authorization?: string }; user?: string }>();
    this.users.asked += 1;
    request.user = this.users.names.get(request.headers.authorization ?? '');
    return request.user !== undefined;
  }
}

@Injectable({ scope: Scope.REQUEST })
class GuardPerRequest extends UsersGuard {}

@UseGuards(UsersGuard, GuardPerRequest)
@Controller('profile')
class ProfileController {
  @Get()
  show(): string {
    return 'mine';
  }
}

@Module({ controllers: [ProfileController], providers: [Users] })
class UsersModule {}

describe('guards whose dependencies only their own module provides', () => {
  const { database } = useApp({ database: 'shared' });
  let app: INestApplication | undefined;

  afterEach(async () => {
    await app?.close();
    app = undefined;
  });

  async function serve(admin: Omit<AdminOptions, 'isOperator'>, modules: Type[] = [UsersModule]): Promise<string> {
    const module = await compileDeliveriesApp(database.url, [scriptedChannel({ name: 'mail', maxAge: '1d' }).type], {
      ...quiet,
      imports: modules,
      admin: { ...admin, isOperator: () => true },
    });
    app = module.createNestApplication();
    await app.listen(0, '127.0.0.1');
    return `${await app.getUrl()}/admin/deliveries`;
  }

  const ask = async (
    url: string,
    init: Omit<RequestInit, 'headers'> & { headers?: Record<string, string> } = {},
    token = '1',
  ): Promise<number> =>
    (await fetch(url, { ...init, headers: { authorization: `Bearer ${token}`, ...init.headers } })).status;

  it.each([UsersGuard, GuardPerRequest])('%p works on the admin routes, as on the application’s own', async (guard) => {
    const url = await serve({ guards: [guard] });
    expect([await ask(`${url}/api/pauses`), await ask(`${url}/api/pauses`, {}, '3')]).toEqual([200, 403]);
  });

  it('fail at startup with advice if no module has them', async () => {
    const starting = serve({ guards: [UsersGuard] }, []);
    await expect(starting).rejects.toThrow(DeliveriesOptionsError);
    await expect(starting).rejects.toThrow(/the guard UsersGuard can't be created.*imports: \[AuthModule\]/);
  });

  it('let users look who may not act', async () => {
    const url = await serve({ guards: [UsersGuard], canAct: ({ user }: { user: string }) => user === 'anna' });
    const pause = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"channel":"mail"}' };
    expect([await ask(`${url}/api/pauses`, {}, '2'), await ask(`${url}/api/pause`, pause, '2')]).toEqual([200, 403]);
    expect(await ask(`${url}/api/pause`, pause)).toBe(200);
  });

  it('get a pasted token of up to 3,800 characters from the sign-in page, whose cookie is secure behind HTTPS', async () => {
    const url = await serve({ guards: [UsersGuard], signInPage: true });
    const token = 't'.repeat(43);
    const cookieFor = async (access: string, protocol = 'http') => {
      const headers = { cookie: `nest-deliveries-form=${token}`, 'x-forwarded-proto': protocol };
      const body = new URLSearchParams({ token, access });
      const answer = await fetch(`${url}/sign-in`, { method: 'POST', headers, body, redirect: 'manual' });
      return answer.headers.get('set-cookie');
    };
    expect(await cookieFor(' bearer  a_~+/b== ')).toBe('nest-deliveries-access=a_~+/b==; HttpOnly; SameSite=Strict');
    expect(await cookieFor('x'.repeat(3_800), 'https')).toMatch(/; Secure$/);
    expect([await cookieFor('x'.repeat(3_801)), await cookieFor('a;b')]).toEqual([null, null]);
    // The request's own header comes before the cookie.
    expect(await ask(`${url}/log`, { headers: { cookie: 'nest-deliveries-access=3' } })).toBe(200);
  });

  it('are not asked about reads by pages of other sites, which could keep the database busy', async () => {
    const url = await serve({ guards: [UsersGuard] });
    const { asked } = app!.get(Users, { strict: false });
    const image = {
      'sec-fetch-site': 'cross-site',
      'sec-fetch-mode': 'no-cors',
      'sec-fetch-dest': 'image',
      authorization: 'Basic QTpB',
    };
    const frame = { ...image, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'iframe' };
    for (const headers of [image, frame]) {
      for (const path of ['api/pauses', 'api/deliveries', '']) {
        expect(await ask(`${url}/${path}`, { headers })).toBe(403);
      }
    }
    expect(app!.get(Users, { strict: false }).asked).toBe(asked);
    // A link in a chat, and an application on another domain that sends its token.
    const link = { ...image, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document', authorization: 'Bearer 1' };
    const application = { 'sec-fetch-site': 'same-site', 'sec-fetch-mode': 'cors', 'sec-fetch-dest': 'empty' };
    for (const headers of [link, application]) expect(await ask(`${url}/api/pauses`, { headers })).toBe(200);
  });
});

describe('the user of a request', () => {
  const operators = (options?: object) =>
    new Operators(resolveAdminOptions({ guards: [UsersGuard], isOperator: () => true, ...options }, ''));

  it.each([
    [{ email: 'ada', username: 'other' }, 'ada'],
    [{ email: null, username: 'ada', name: 'other' }, 'ada'],
    [{ name: 'ada', id: 7 }, 'ada'],
    [{ id: 7, sub: 'other' }, '7'],
    [{ sub: 'ada' }, 'ada'],
  ])('%j is recorded as %s', async (user, actor) => {
    expect(await operators().requireActor({ user })).toBe(actor);
  });

  it('needs a name, sees no payloads by default, and gets a right only from the answer true', async () => {
    await expect(operators().requireActor({ user: '' })).rejects.toThrow('is unknown');
    const truthy = operators({ canAct: () => 'no', canSeePayload: () => 'no' });
    const rights = [operators().canSeePayload({}), truthy.canSeePayload({}), truthy.canAct({})];
    expect(await Promise.all(rights)).toEqual([false, false, false]);
  });
});
