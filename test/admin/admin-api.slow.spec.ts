import { randomUUID } from 'node:crypto';
import {
  applyDecorators,
  type CanActivate,
  type ExecutionContext,
  type INestApplication,
  Inject,
  Injectable,
  Module,
  UseGuards,
  VersioningType,
} from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import type * as Library from 'nest-deliveries';
import {
  type AdminOptions,
  DatabaseUnreachableError,
  DeliveriesModule,
  DeliveriesOptionsError,
  DeliveryOperations,
} from 'nest-deliveries';
import { isUnreachable } from '../../libs/queue/src/database/connections/connection-errors';
import { OwnDatabase } from '../../libs/queue/src/database/connections/own-database';
import { until } from '../support/until';
import { countByStatus } from '../support/database/rows';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { startTcpProxy } from '../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { insertDeliveries, quiet } from '../support/database/insert-deliveries';
import { createHttpApp, type Platform, platforms } from '../support/http-platforms';

/** Tokens that the guard accepts, provided by one of the application's modules. */
@Injectable()
class Tokens {
  readonly valid = ['operator', 'reader', 'anonymous'];
}
@Module({ providers: [Tokens], exports: [Tokens] })
class TokensModule {}

interface Request {
  readonly headers: Record<string, string | undefined>;
  user?: object;
}

@Injectable()
class TokenGuard implements CanActivate {
  constructor(private readonly tokens: Tokens) {}

  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<Request>();
    const token = request.headers['authorization']?.replace('Bearer ', '') ?? '';
    if (token !== 'anonymous') request.user = { email: `${token}@example.com` };
    return this.tokens.valid.includes(token);
  }
}

const admin: AdminOptions = {
  guards: [TokenGuard],
  isOperator: () => true,
  imports: [TokensModule],
  dashboard: false,
  canSeePayload: ({ user }: { user?: { email: string } }) => Promise.resolve(user?.email === 'reader@example.com'),
};
const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });

let database: TestDatabase;
const opened: INestApplication[] = [];

beforeAll(async () => {
  database = await createTestDatabase();
});
beforeEach(async () => {
  await database.truncate(
    'deliveries.deliveries, deliveries.delivery_attempts, deliveries.events, deliveries.delivery_pauses',
  );
});
afterAll(async () => {
  await Promise.all(opened.map((app) => app.close()));
  await database.drop();
});

async function serve(
  options: Omit<AdminOptions, 'isOperator'> | undefined,
  prepare: (app: INestApplication) => void = () => {},
  platform?: Platform,
): Promise<string> {
  const module = await compileDeliveriesApp(database.url, [mail.type], {
    ...quiet,
    ...(options && { admin: { isOperator: () => true, ...options } }),
  });
  const app = createHttpApp(module, platform);
  opened.push(app);
  prepare(app);
  await app.listen(0, '127.0.0.1');
  return (await app.getUrl()).replace('[::1]', '127.0.0.1');
}

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: any;
}

async function ask(url: string, init: RequestInit = {}, token = 'operator'): Promise<Answer> {
  const headers = new Headers(init.headers);
  if (token !== '') headers.set('authorization', `Bearer ${token}`);
  const response = await fetch(url, { ...init, headers });
  const text = await response.text();
  return { status: response.status, headers: response.headers, body: text === '' ? undefined : JSON.parse(text) };
}

const post = (body: unknown, headers: Record<string, string> = {}): RequestInit => ({
  method: 'POST',
  headers: { 'content-type': 'application/json', ...headers },
  body: JSON.stringify(body),
});

/** Every route, each with a request that would change or return data. */
const routes = (id: string): [method: string, path: string, body?: object][] => [
  ['GET', 'deliveries'],
  ['GET', 'count?status=failed'],
  ['GET', `deliveries/${id}`],
  ['POST', `deliveries/${id}/retry`, {}],
  ['POST', `deliveries/${id}/cancel`, {}],
  ['GET', 'situation'],
  ['GET', 'channels'],
  ['GET', 'failures'],
  ['GET', 'receivers'],
  ['GET', 'search?text=x'],
  ['GET', 'story?text=x'],
  ['GET', 'chart'],
  ['GET', 'operations'],
  ['GET', `operations/${id}`],
  ['POST', `operations/${id}/stop`, {}],
  ['POST', `operations/${id}/restore`, {}],
  ['POST', 'send-now', { channel: 'mail' }],
  ['POST', 'operations', { kind: 'retry', conditions: { status: 'failed' } }],
  ['GET', 'pauses'],
  ['POST', 'pause', { channel: 'mail' }],
  ['POST', 'resume', { channel: 'mail' }],
  ['GET', 'audit'],
  ['GET', 'handlers'],
  ['GET', 'processes'],
  ['POST', 'unsubscribe', { handler: 'crm' }],
  ['GET', 'schedules'],
  ['POST', 'run-now', { handler: 'report' }],
  ['GET', 'event-schedules'],
  ['POST', 'run-schedule', { event: 'report_due', key: '42' }],
  ['POST', 'unschedule', { event: 'report_due', key: '42' }],
  ['GET', 'replays'],
  ['GET', 'replays/preview?handler=crm'],
  ['GET', `replays/${id}`],
  ['POST', `replays/${id}/stop`, {}],
];

describe.each(platforms)('on %s', (platform) => {
  let base: string;
  let app: INestApplication;
  const failures = async (count: number): Promise<string[]> => {
    await insertDeliveries(database, { count, status: 'failed', error: "'410'" });
    const { body } = await ask(`${base}/deliveries?status=failed`);
    return (body as { deliveries: { id: string }[] }).deliveries.map(({ id }) => id);
  };

  beforeAll(async () => {
    const url = await serve(
      admin,
      (made) => {
        app = made;
        made.setGlobalPrefix('v/1');
        made.enableVersioning({ type: VersioningType.URI });
      },
      platform,
    );
    base = `${url}/v/1/admin/deliveries/api`;
  });

  it('lets only users that the guard allows access any route', async () => {
    const [id] = await failures(1);
    const registered = Object.keys(SwaggerModule.createDocument(app, new DocumentBuilder().build()).paths);
    expect(registered).toHaveLength(new Set(routes('').map(([, path]) => path.split('?')[0])).size);
    const [before] = await database.query("SELECT md5(string_agg(d::text, '')) AS all FROM deliveries.deliveries d");
    for (const [method, path, body] of routes(id!)) {
      const init = body ? post(body) : { method };
      for (const token of ['', 'stranger']) {
        const { status, headers, body: answer } = await ask(`${base}/${path}`, init, token);
        expect([path, status, headers.get('cache-control')]).toEqual([path, 403, 'no-store']);
        expect(Object.keys(answer as object).toSorted()).toEqual(['error', 'message', 'statusCode']);
      }
    }
    expect(await database.query("SELECT md5(string_agg(d::text, '')) AS all FROM deliveries.deliveries d")).toEqual([
      before,
    ]);
    expect(
      await database.query('SELECT FROM deliveries.events UNION ALL SELECT FROM deliveries.delivery_pauses'),
    ).toEqual([]);
    for (const [method, path, body] of routes(id!)) {
      const { status, headers } = await ask(`${base}/${path}`, body ? post(body) : { method });
      expect([path, status, headers.get('cache-control'), headers.get('x-content-type-options')]).toEqual([
        path,
        // There is no handler or schedule, and no operation or replay with the id of a delivery.
        /^(operations\/|replays\/|unsubscribe|run-|unschedule)/.test(path) ? 400 : 200,
        'no-store',
        'nosniff',
      ]);
      expect(headers.get('content-type')).toMatch(/^application\/json/);
    }
  });

  it('rejects changes from other sites, and accepts those from API clients and its own pages', async () => {
    const [id] = await failures(1);
    const url = `${base}/deliveries/${id}/retry`;
    const form = { 'content-type': 'application/x-www-form-urlencoded' };
    const own = new URL(base).host;
    const refused: [number, RequestInit][] = [
      [415, { method: 'POST', headers: form, body: 'restartAgeBehind=true' }],
      [415, { method: 'POST', headers: { 'content-type': 'text/plain' }, body: '{}' }],
      [415, { method: 'POST' }],
      [403, post({}, { 'sec-fetch-site': 'cross-site' })],
      [403, post({}, { 'sec-fetch-site': 'same-site' })],
      [403, post({}, { origin: 'https://evil.example' })],
      [403, post({}, { origin: 'null' })],
    ];
    for (const [status, init] of refused) expect((await ask(url, init)).status).toBe(status);
    expect(await countByStatus(database)).toEqual({ failed: 1 });
    expect((await ask(url, post({}, { 'sec-fetch-site': 'same-origin', origin: `http://${own}` }))).status).toBe(200);
    expect((await ask(`${base}/deliveries/${id}/cancel`, post({}, { origin: `http://${own}` }))).status).toBe(200);
    expect((await ask(url, post({}))).status).toBe(200);
  });

  it('shows payloads and recipients only to users that canSeePayload allows', async () => {
    const [id] = await failures(1);
    await database.query(
      `UPDATE deliveries.deliveries SET payload = '{"secret":"s3cret"}', recipient = '{"account":"s3cret"}'`,
    );
    await database.query(
      `INSERT INTO deliveries.events (id, type, payload, occurred_at) SELECT event_id, 'paid', '{"card":"s3cret"}', now() FROM deliveries.deliveries`,
    );
    const hidden = await ask(`${base}/deliveries/${id}`);
    expect(JSON.stringify(hidden.body)).not.toContain('s3cret');
    expect(hidden.body).toMatchObject({
      payloadShown: false,
      payload: null,
      recipient: null,
      event: { type: 'paid', payload: null },
    });
    const shown = await ask(`${base}/deliveries/${id}`, {}, 'reader');
    expect(shown.body).toMatchObject({
      payloadShown: true,
      payload: { secret: 's3cret' },
      recipient: { account: 's3cret' },
      event: { payload: { card: 's3cret' } },
    });
    for (const path of ['deliveries', 'audit', 'situation', 'channels']) {
      expect(JSON.stringify((await ask(`${base}/${path}`, {}, 'reader')).body)).not.toContain('s3cret');
    }
    // Otherwise, the number of results would tell who is the recipient.
    for (const path of ['deliveries', 'count']) {
      const statuses = ['operator', 'reader'].map(
        async (user) => (await ask(`${base}/${path}?customer=s3cret`, {}, user)).status,
      );
      expect(await Promise.all(statuses)).toEqual([403, 200]);
    }
    const many = post({ kind: 'retry', conditions: { customer: 's3cret' } });
    expect((await ask(`${base}/operations`, many)).status).toBe(403);
  });

  it('records the actor, and rejects changes without one', async () => {
    const [id] = await failures(1);
    const anonymous = await ask(`${base}/deliveries/${id}/retry`, post({}), 'anonymous');
    expect([anonymous.status, anonymous.body.message]).toEqual([403, expect.stringContaining('admin.actor')]);
    const many = { kind: 'retry', conditions: { ids: [id] } };
    expect((await ask(`${base}/operations`, post({ ...many, actor: 'another actor' }))).status).toBe(400);
    const { body: operation } = await ask(`${base}/operations`, post(many));
    expect(operation).toMatchObject({ ...many, actor: 'operator@example.com', expected: 1, endedAt: null });
    const { body } = await ask(`${base}/audit`);
    expect(body).toEqual({
      events: [
        {
          id: operation.id,
          type: 'delivery_retried',
          actor: 'operator@example.com',
          deliveryId: null,
          occurredAt: expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/),
          payload: { operation: 'retry', deliveries: 1, conditions: { ids: [id] } },
        },
      ],
    });
  });

  it('returns specific error messages', async () => {
    const [id] = await failures(1);
    const answers: [string, RequestInit, object][] = [
      [
        'deliveries?statu=failed',
        {},
        { statusCode: 400, path: 'statu', message: expect.stringContaining('the nearest is status') },
      ],
      ['deliveries?status=done', {}, { statusCode: 400, path: 'status' }],
      ['deliveries?status=failed&status=pending', {}, { statusCode: 400, path: 'status' }],
      ['deliveries?limit=ten', {}, { statusCode: 400, path: 'limit' }],
      ['deliveries?createdAfter=yesterday', {}, { statusCode: 400, path: 'createdAfter' }],
      ['deliveries?channel=a%00b', {}, { statusCode: 400, path: 'channel' }],
      ['deliveries?createdAfter=2026-02-31T00:00:00Z', {}, { statusCode: 400, path: 'createdAfter' }],
      ['situation?x=1', {}, { statusCode: 400, path: 'x', message: expect.stringMatching(/^x is not known here\./) }],
      ['chart?window=1y', {}, { statusCode: 400, path: 'window' }],
      ['audit?deliveryId=1', {}, { statusCode: 400, path: 'deliveryId' }],
      ['count?operation=purge&status=failed', {}, { statusCode: 400, path: 'operation' }],
      ['count?operation=toString&status=failed', {}, { statusCode: 400, path: 'operation' }],
      ['operations', post({ kind: 'retry', conditions: {} }), { statusCode: 400, path: 'conditions' }],
      ['operations', post({ kind: 'retry', conditions: [] }), { statusCode: 400, path: 'conditions' }],
      ['operations', post({ kind: 'purge', conditions: { channel: 'mail' } }), { statusCode: 400, path: 'kind' }],
      [`operations/${id}`, {}, { statusCode: 400, path: 'id' }],
      ['search', {}, { statusCode: 400, path: 'text' }],
      ['send-now', post({ lane: 'x' }), { statusCode: 400, path: 'channel' }],
      [
        'pause',
        post({ channel: 'mial' }),
        { statusCode: 400, path: 'channel', message: expect.stringContaining('"mail"') },
      ],
      [
        'operations',
        post({ kind: 'cancel', conditions: { createdBefore: '2026-04-31T00:00:00Z' } }),
        { statusCode: 400, path: 'createdBefore' },
      ],
      [`deliveries/${id}/retry`, post({ force: true }), { statusCode: 400, path: 'force' }],
      [
        `deliveries/${id}/retry`,
        post({ restartAgeBehind: 'surely' }),
        { statusCode: 400, path: 'restartAgeBehind', message: expect.stringContaining('must be true or false') },
      ],
      [
        'operations',
        post({ kind: 'retry', conditions: { ids: [id] }, restartAgeBehind: 1 }),
        { statusCode: 400, path: 'restartAgeBehind' },
      ],
      [`deliveries/${randomUUID()}`, {}, { statusCode: 404, code: 'DELIVERIES_NOT_FOUND', abandoned: false }],
      ['deliveries/x/retry', post({}), { statusCode: 404 }],
    ];
    for (const [path, init, expected] of answers) {
      const { status, body } = await ask(`${base}/${path}`, init);
      expect({ path, ...body }).toMatchObject({ path: path.split('?')[0], ...expected });
      expect(status).toBe(body.statusCode);
    }
    await ask(`${base}/deliveries/${id}/retry`, post({}));
    const again = await ask(`${base}/deliveries/${id}/retry`, post({}));
    expect(again.body).toMatchObject({ statusCode: 409, code: 'DELIVERIES_STATE', status: 'pending', inFlight: false });
    expect(again.headers.get('cache-control')).toBe('no-store');
  });

  it('filters, pages and counts, and changes what was counted', async () => {
    await failures(25);
    const first = await ask(`${base}/deliveries?status=failed&error=410&channel=mail&limit=10&destination=`);
    expect(first.body.deliveries).toHaveLength(10);
    const second = await ask(`${base}/deliveries?status=failed&limit=20&after=${first.body.next}`);
    expect(second.body).toMatchObject({ searchedTo: null });
    expect([second.body.deliveries.length, 'next' in second.body]).toEqual([15, false]);
    const [tenth] = await database.query<{ created_at: Date }>(
      'SELECT created_at FROM deliveries.deliveries ORDER BY created_at DESC OFFSET 9 LIMIT 1',
    );
    const since = new Date(tenth!.created_at.getTime() - 500).toISOString();
    expect((await ask(`${base}/count?createdAfter=${since}`)).body).toEqual({ count: 10, capped: false });
    const count = await ask(`${base}/count?operation=cancel&channel=mail`);
    expect(count.body).toEqual({
      count: 25,
      capped: false,
      ordered: 0,
      groups: [{ channel: 'mail', handler: null, count: 25 }],
      asOf: expect.any(String),
    });
    const { asOf } = count.body as { asOf: string };
    const begin = { kind: 'cancel', conditions: { channel: 'mail' }, asOf };
    const { body: undone } = await ask(`${base}/operations`, post(begin));
    const { body: stopped } = await ask(`${base}/operations/${undone.id}/stop`, post({}));
    expect(stopped).toMatchObject({ id: undone.id, status: 'stopped', expected: 25, done: 0 });
    const { body: cancel } = await ask(`${base}/operations`, post({ ...begin, startIn: 0 }));
    await until('it has ended', async () => (await ask(`${base}/operations/${cancel.id}`)).body.status === 'done');
    expect(await countByStatus(database)).toEqual({ cancelled: 25 });
    expect((await ask(`${base}/operations?limit=1`)).body).toMatchObject([
      { id: cancel.id, done: 25, canRestore: true },
    ]);
    const { body: restored } = await ask(`${base}/operations/${cancel.id}/restore`, post({}));
    expect(restored).toMatchObject({ kind: 'restore', expected: 25 });
    const ahead = new Date(Date.now() + 60_000).toISOString();
    const paused = await ask(`${base}/pause`, post({ channel: 'mail', lane: 'l', until: ahead }));
    expect(paused.body).toMatchObject({
      channel: 'mail',
      lane: 'l',
      reason: 'operator',
      actor: 'operator@example.com',
      until: ahead,
    });
    const { warning, ...pause } = paused.body;
    expect(warning).toContain('No receiver "l" of mail is known');
    expect((await ask(`${base}/pauses`)).body).toEqual([pause]);
    expect((await ask(`${base}/resume`, post({ channel: 'mail', lane: 'l' }))).body).toEqual([pause]);
    expect((await ask(`${base}/pauses`)).body).toEqual([]);
    const { since: from, until: to } = (await ask(`${base}/pause`, post({ channel: 'mail', for: '1.5h' }))).body;
    expect(Date.parse(to) - Date.parse(from)).toBe(5_400_000);
  });
});

describe('guards that read decorators', () => {
  const Roles = Reflector.createDecorator<string[]>();

  @Injectable()
  class UserGuard implements CanActivate {
    canActivate(context: ExecutionContext): boolean {
      const request = context.switchToHttp().getRequest<Request & { user?: { name: string; role: string } }>();
      request.user = { name: 'ada', role: request.headers['authorization']!.replace('Bearer ', '') };
      return true;
    }
  }

  /** Like most role guards, it allows everything if it finds no roles. */
  const allows = (roles: string[] | undefined, context: ExecutionContext): boolean =>
    !roles || roles.includes(context.switchToHttp().getRequest<{ user: { role: string } }>().user.role);

  @Injectable()
  class RolesGuard implements CanActivate {
    constructor(protected readonly reflector: Reflector) {}

    canActivate(context: ExecutionContext): boolean {
      return allows(this.reflector.getAllAndOverride(Roles, [context.getHandler(), context.getClass()]), context);
    }
  }
  @Injectable()
  class HandlerRolesGuard extends RolesGuard {
    override canActivate(context: ExecutionContext): boolean {
      return allows(this.reflector.get(Roles, context.getHandler()), context);
    }
  }
  @Injectable()
  class ClassRolesGuard implements CanActivate {
    @Inject() private readonly reflector!: Reflector;

    canActivate(context: ExecutionContext): boolean {
      return allows(this.reflector.get(Roles, context.getClass()), context);
    }
  }

  const paths = ['api/channels', 'now', 'messages', 'assets/none'];
  const statuses = async (url: string, role: string): Promise<number[]> => {
    const headers = { authorization: `Bearer ${role}` };
    const responses = await Promise.all(paths.map((route) => fetch(`${url}/admin/deliveries/${route}`, { headers })));
    return responses.map(({ status }) => status);
  };

  it.each([RolesGuard, HandlerRolesGuard, ClassRolesGuard])(
    'work on every route with admin.decorators: %p',
    async (guard) => {
      const guards = [UserGuard, guard];
      const admins = await serve({ guards, decorators: [Roles(['admin'])] });
      const support = await serve({ guards, decorators: [Roles(['support'])] });
      const everyone = await serve({ guards, decorators: [] });
      const [all, none] = [
        [200, 200, 200, 404],
        [403, 403, 403, 403],
      ];
      expect([await statuses(admins, 'admin'), await statuses(admins, 'support')]).toEqual([all, none]);
      expect([await statuses(support, 'admin'), await statuses(support, 'support')]).toEqual([none, all]);
      expect(await statuses(everyone, 'member')).toEqual(all);
    },
  );

  it('run once per request if a decorator adds them', async () => {
    const asked = jest.fn(() => true);
    const Auth = (): ClassDecorator => applyDecorators(Roles(['admin']), UseGuards({ canActivate: asked }, RolesGuard));
    const url = await serve({ guards: [UserGuard], decorators: [Auth()] });
    expect(await statuses(url, 'member')).toEqual(paths.map(() => 403));
    expect(asked).toHaveBeenCalledTimes(paths.length);
  });
});

describe('without', () => {
  it('options, there are no routes', async () => {
    const url = await serve(undefined);
    expect((await ask(`${url}/admin/deliveries/api/channels`)).status).toBe(404);
    const elsewhere = await serve({ ...admin, path: '/ops/queue/', api: true });
    expect((await ask(`${elsewhere}/ops/queue/api/channels`)).status).toBe(200);
    expect((await ask(`${elsewhere}/admin/deliveries/api/channels`)).status).toBe(404);
    const off = await serve({ ...admin, api: false });
    expect((await ask(`${off}/admin/deliveries/api/channels`)).status).toBe(404);
  });

  it.each([
    [{}, /guards must be a list of at least one Nest guard; got undefined\. Without one, anyone/],
    [{ guards: [] }, /guards must be a list of at least one Nest guard/],
    [{ guards: [undefined] }, /guards must be a list/],
    [{ guards: [TokenGuard], path: 'a b' }, /path must be plain path segments/],
    [{ guards: [TokenGuard], path: '/' }, /path must be plain path segments/],
    [{ guards: [TokenGuard], actor: 'me' }, /actor must be a function/],
    [{ guards: [TokenGuard], api: 'maybe' }, /api must be true or false/],
    [{ guards: [TokenGuard], decorators: ['admin'] }, /decorators must be a list of decorators/],
    [{ guards: [TokenGuard], gards: [] }, /there is no option "gards"; the nearest is "guards"/],
  ])('a guard, or with %j, it fails at startup', (options, message) => {
    const made = (): unknown => DeliveriesModule.forRoot({ admin: { isOperator: () => true, ...options } as never });
    expect(made).toThrow(DeliveriesOptionsError);
    expect(made).toThrow(message);
  });

  it('@nestjs/swagger, it works without OpenAPI documentation', () => {
    jest.isolateModules(() => {
      jest.doMock('@nestjs/swagger', () => {
        throw Object.assign(new Error("Cannot find module '@nestjs/swagger'"), { code: 'MODULE_NOT_FOUND' });
      });
      const { DeliveriesModule: alone } = jest.requireActual<typeof Library>('nest-deliveries');
      expect(alone.forRoot({ admin: { guards: [TokenGuard], isOperator: () => true } }).controllers).toHaveLength(2);
    });
    jest.dontMock('@nestjs/swagger');
  });

  it('the database, it responds with 503 and no details', async () => {
    const url = await serve(admin);
    const operations = opened.at(-1)!.get(DeliveryOperations);
    const lost = Object.assign(new Error('connect ECONNREFUSED 10.1.2.3:5432'), { code: 'ECONNREFUSED' });
    jest.spyOn(operations, 'channelStates').mockRejectedValue(lost);
    const { status, body } = await ask(`${url}/admin/deliveries/api/channels`);
    expect([status, body.code]).toEqual([503, 'DELIVERIES_DATABASE_UNREACHABLE']);
    expect(JSON.stringify(body)).not.toContain('10.1.2.3');
  });

  it('a response from the database, requests time out', async () => {
    const url = new URL(database.url);
    const line = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
    url.port = String(line.port);
    const own = new OwnDatabase({ connectionString: url.href }, { max: 1, name: 'test' });
    const read = (): Promise<object[]> => own.rows('SELECT 1 AS one', [], 200);
    expect(await read()).toEqual([{ one: 1 }]);
    line.freeze();
    const error = await read().catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(DatabaseUnreachableError);
    // The idle connection is silent, and so is the new one that replaces it.
    expect(error).toMatchObject({ message: 'PostgreSQL did not respond within 5 s. Try again when it does.' });
    expect(isUnreachable(error)).toBe(true);
    line.thaw();
    await until('it responds again', () =>
      read().then(
        () => true,
        () => false,
      ),
    );
    await own.onApplicationShutdown();
    await line.close();
  });
});
