// On Express, Nest registers the middleware of `forRoutes` as routes, which match before the route that answers.
import {
  Body,
  Controller,
  HttpCode,
  type MiddlewareConsumer,
  Module,
  type NestModule,
  Post,
  RequestMethod,
} from '@nestjs/common';
import { DeliveryHandler } from 'nest-deliveries';
import {
  Received,
  received,
  type ReceivedMessage,
  signStandard,
  StandardSecret,
  VerifyWebhook,
  WebhookInbox,
  WebhookKeyring,
  WebhooksModule,
} from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { createHttpApp, type Platform, platforms } from '../../support/http-platforms';
import { firstInCi } from '../../support/long-run';

const fixture = useApp({ database: 'shared' });
const secret = new StandardSecret(`whsec_${randomBytes(32).toString('base64')}`);
const keyring = WebhookKeyring.from(`1:${randomBytes(32).toString('base64')}`);
/** Above the 100 kB that Express parses by default. */
const largeLength = 150_000;
/** Above the default `limit` of a sender. */
const oversizeLength = 1_500_000;

@Controller('hooks')
class Hooks {
  constructor(private readonly inbox: WebhookInbox) {}

  @Post('store')
  @VerifyWebhook('bank')
  async store(@Received() message: ReceivedMessage, @Body() body: unknown): Promise<object> {
    return { ...(await this.inbox.store(message)), bytes: Buffer.from(message.body).toString('latin1'), body };
  }

  @Post('own')
  @HttpCode(200)
  own(@Body('note') note: string): string {
    return `own ${note.length}`;
  }

  @Post(':source')
  @HttpCode(200)
  @VerifyWebhook('partner')
  take(@Body('note') note: string): string {
    return `verified ${note.length}`;
  }
}

class Payments {
  @DeliveryHandler(received('bank'), { name: 'payments' })
  book(): void {}
}

/** Answers with the number of bytes that it could read. Like a proxy, it has `next` for errors. */
function countBytes(request: any, response: any, next: (error: unknown) => void): void {
  buffer(request).then(({ length }) => response.send(`${length} bytes`), next);
}

const sign = (body: Buffer) =>
  signStandard([secret], { id: randomBytes(8).toString('hex'), timestamp: Math.floor(Date.now() / 1_000), body });

type Routes = Parameters<ReturnType<MiddlewareConsumer['apply']>['forRoutes']>[0];

type Middleware = (request: any, response: any, next: () => void) => unknown;

const passOn: Middleware = (_request, _response, next) => next();

async function start(
  platform: Platform,
  routes: Routes,
  addRoutes?: (instance: any) => void,
  middleware: Middleware = passOn,
) {
  let passedCount = 0;
  @Module({ controllers: [Hooks], providers: [Payments] })
  class Shop implements NestModule {
    configure(consumer: MiddlewareConsumer): void {
      const count = (_request: unknown, _response: unknown, next: () => void): void => {
        passedCount += 1;
        next();
      };
      consumer.apply(count, middleware).forRoutes(routes);
      consumer.apply(countBytes).forRoutes({ path: 'hooks/proxied', method: RequestMethod.POST });
    }
  }
  const receive = { partner: { standard: [secret] }, bank: { standard: [secret], path: 'hooks/bank' } };
  const imports = [WebhooksModule.forRoot({ keyring, receive }), Shop];
  const module = await compileDeliveriesApp(fixture.database.url, [], { run: [], imports });
  const app = fixture.keep(createHttpApp(module, platform, { logger: false, forceCloseConnections: true }));
  addRoutes?.(app.getHttpAdapter().getInstance());
  await app.listen(0, '127.0.0.1');

  async function post(path: string, length: number, type = 'application/json'): Promise<string> {
    const body = Buffer.from(JSON.stringify({ note: 'x'.repeat(length) }));
    return send(path, { 'content-type': type, ...sign(body) }, body);
  }

  async function send(path: string, headers: Record<string, string>, body: any): Promise<string> {
    const request = { method: 'POST', headers, body, duplex: 'half' as const };
    const response = await fetch(`${await app.getUrl()}/hooks/${path}`, request);
    return response.ok ? await response.text() : String(response.status);
  }

  /** Sends half of a body, and leaves the request open. */
  async function stall(type: string) {
    const headers = { 'content-type': type, 'content-length': 10 };
    const request = httpRequest(`${await app.getUrl()}/hooks/partner`, { method: 'POST', headers });
    request.on('error', () => undefined).write('12345');
    return request;
  }
  return { server: app.getHttpServer(), post, send, stall, passedCount: () => passedCount };
}

let currentMiddleware = passOn;
const onExpress = fixture.share(() => start('express', Hooks, undefined, (...given) => currentMiddleware(...given)));

/** Puts a middleware in front of the controller of the shared application, and returns that application. */
function behind(middleware: Middleware) {
  currentMiddleware = middleware;
  return onExpress();
}

describe.each(firstInCi(platforms))('on %s', (platform) => {
  it.each<[string, Routes]>([
    ['its controller', Hooks],
    ['all routes, as nestjs-pino adds it', { path: '*', method: RequestMethod.ALL }],
    ['its path and method', { path: 'hooks/partner', method: RequestMethod.POST }],
  ])('verifies small and large webhooks behind a middleware for %s', async (_, routes) => {
    const { post, passedCount } = await start(platform, routes);

    expect([await post('partner', 5), await post('partner', largeLength)]).toEqual(['verified 5', 'verified 150000']);
    expect(passedCount()).toBe(2);
  });
});

describe('behind a middleware for all routes on Express', () => {
  const shop = fixture.share(() => start('express', { path: '*', method: RequestMethod.ALL }));
  const json = { 'content-type': 'application/json' };
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  const store = async (headers: object, bytes: string, wire: Buffer = Buffer.from(bytes, 'latin1')) =>
    JSON.parse(await shop().send('store', { ...headers, ...sign(Buffer.from(bytes, 'latin1')) }, wire));

  it.each<[string, object, string, object?]>([
    ['malformed JSON', json, '{"a":'],
    ['large, malformed JSON', json, `{"a":"${'x'.repeat(largeLength)}`],
    ['JSON that is no object', json, 'null'],
    ['an unknown encoding', { ...json, 'content-encoding': 'UTF-8' }, '{"a":1}', { a: 1 }],
    ['an unknown encoding and no bytes', { ...json, 'content-encoding': 'UTF-8' }, '', {}],
    ['a charset that the parser refuses', { 'content-type': 'application/json; charset=latin1' }, '{"a":1}', { a: 1 }],
    ['a form that is too deep', form, `a${'[b]'.repeat(40)}=1`],
    ['a large form', form, `a[b]=${'x'.repeat(largeLength)}`, { a: { b: 'x'.repeat(largeLength) } }],
  ])('a signed body with %s is stored, and an unsigned one is refused', async (...[, headers, bytes, body]) => {
    const passedBefore = shop().passedCount();

    expect(await store(headers, bytes)).toEqual(
      expect.objectContaining({ state: 'stored', bytes, ...(body && { body }) }),
    );
    expect(shop().passedCount()).toBe(passedBefore + 1);
    expect(await shop().send('store', { ...headers, ...sign(Buffer.from('other')) }, bytes)).toBe('401');
  });

  it.each(['gzip', 'x-gzip'])('malformed JSON in %s is stored unpacked', async (encoding) => {
    const stored = await store({ ...json, 'content-encoding': encoding }, '{"a":', gzipSync('{"a":'));

    expect(stored).toMatchObject({ state: 'stored', bytes: '{"a":' });
  });

  it("the sender's own path stores malformed JSON", async () => {
    expect(await shop().send('bank', { ...json, ...sign(Buffer.from('{')) }, '{')).toContain('stored');
  });

  it("the application's other routes, and a body above the limit, keep the parser's refusal", async () => {
    const oversize = Buffer.alloc(oversizeLength);

    expect(await shop().send('own', json, '{')).toBe('400');
    expect(await shop().send('store', { ...json, 'content-encoding': 'UTF-8', ...sign(oversize) }, oversize)).toBe(
      '415',
    );
  });

  it('a middleware that answers instead can read the refused body', async () => {
    expect(await shop().send('proxied', json, '{"a":')).toBe('5 bytes');
  });
});

it("leaves earlier routes of the application to Express's parser", async () => {
  const { post } = await start('express', Hooks, (express) => {
    express.post('/hooks/plain', (request: any, response: any) => response.send(`read early: ${'rawBody' in request}`));
  });

  expect([await post('own', 5), await post('own', largeLength)]).toEqual(['own 5', '413']);
  expect(await post('plain', 5)).toBe('read early: false');
});

it("does not apply a sender's limit to a route or a middleware that answers instead of the controller", async () => {
  const { post } = await start('express', Hooks, (express) => express.post('/hooks/upload', countBytes));

  expect(await post('upload', oversizeLength, 'text/plain')).toBe('1500011 bytes');
  expect(await post('proxied', oversizeLength, 'text/plain')).toBe('1500011 bytes');
  expect(await post('partner', oversizeLength, 'text/plain')).toBe('413');
});

describe('a body whose Content-Length shows no reason to refuse it', () => {
  const oversize = randomBytes(oversizeLength);
  const compressible = Buffer.alloc(oversizeLength);

  describe.each([
    { name: 'too large and chunked', wire: oversize, isChunked: true, status: '413' },
    { name: 'too large when unpacked', wire: gzipSync(compressible), encoding: 'gzip', status: '413' },
    {
      name: 'too large when a part is unpacked',
      wire: gzipSync(Buffer.concat([compressible, oversize])),
      encoding: 'gzip',
      isChunked: true,
      status: '413',
    },
    { name: 'wrongly compressed', wire: Buffer.from('no gzip'), encoding: 'gzip', status: '400' },
  ])('and that is $name', ({ wire, encoding = 'identity', isChunked, status }) => {
    it('reaches a middleware that answers whole, and is refused behind one that passes it on', async () => {
      const { send } = behind(passOn);
      const headers = { 'content-type': 'text/plain', 'content-encoding': encoding };
      const body = () => (isChunked ? Readable.from([wire]) : wire);

      expect(await send('proxied', headers, body())).toBe(`${wire.length} bytes`);
      expect(await send('partner', headers, body())).toBe(status);
      expect(await send('partner', { ...headers, 'content-type': 'application/json' }, body())).toBe(status);
    });
  });
});

describe('a middleware in front of a route on Express', () => {
  const json = { 'content-type': 'application/json' };
  const note = Buffer.from(JSON.stringify({ note: 'x'.repeat(largeLength) }));

  it('can answer before a body has arrived that no parser wants', async () => {
    const { stall } = behind((_request, response) => response.sendStatus(403));

    const request = await stall('text/plain');

    const [response] = await once(request, 'response');
    request.destroy();
    expect(response.statusCode).toBe(403);
  });

  it.each(['text/plain', 'application/json'])('hears that an aborted upload of %s has closed', async (type) => {
    const open = new Set<unknown>();
    const { server, send, stall } = behind((request, response, next) => {
      if (request.headers['content-length'] === '10') open.add(response);
      response.once('close', () => open.delete(response));
      next();
    });
    const arrived = once(server, 'request');
    const request = await stall(type);
    const [, response] = await arrived;

    request.destroy();
    await once(response, 'close');

    expect(await send('partner', {}, 'unsigned')).toBe('401');
    expect(open.size).toBe(0);
  });

  it('decides with request.rawBody which bytes are verified', async () => {
    const { send } = behind((request, _response, next) => {
      request.rawBody = Buffer.from(request.body.note, 'base64');
      next();
    });
    const envelope = JSON.stringify({ note: btoa('inner') });

    expect(await send('partner', { ...json, ...sign(Buffer.from('inner')) }, envelope)).toBe('verified 8');
    expect(await send('partner', { ...json, ...sign(Buffer.from(envelope)) }, envelope)).toBe('401');
  });

  it('can read later what the parser has skipped, and gets no second copy of what it has read', async () => {
    const { post } = behind(async (request, response) => {
      await new Promise(setImmediate);
      const piped = await buffer(request.pipe(new PassThrough()));
      response.send(`${piped.length} bytes`);
    });

    expect([await post('partner', 5, 'text/plain'), await post('partner', 5)]).toEqual(['16 bytes', '0 bytes']);
  });

  it('runs before a parsed request has closed', async () => {
    const { post } = behind((request, response) => response.json(request.closed));

    expect(await post('partner', 5)).toBe('false');
  });

  it.each<[string, Record<string, string>, () => unknown]>([
    ['chunked', json, () => Readable.from([note])],
    ['compressed', { ...json, 'content-encoding': 'gzip' }, () => gzipSync(note)],
  ])('passes on a large webhook that is %s', async (_, headers, body) => {
    const { send } = behind(passOn);

    expect(await send('partner', { ...headers, ...sign(note) }, body())).toBe('verified 150000');
    expect(await send('partner', { ...headers, ...sign(Buffer.from('other')) }, body())).toBe('401');
  });

  it("can decode a charset itself, if the application lets the parser's refusal pass", async () => {
    const useLenientParser = (express: any) =>
      express.use(require('express').json(), (_error: unknown, _request: unknown, _response: unknown, next: any) =>
        next(),
      );
    const { send } = await start('express', Hooks, useLenientParser, async (request, response) =>
      response.send((await buffer(request)).toString('latin1')),
    );
    const body = Buffer.from('{"note":"Müller"}', 'latin1');

    expect(await send('partner', { 'content-type': 'application/json; charset=latin1' }, body)).toContain('Müller');
  });

  it("gets no body that the parser's reviver has refused", async () => {
    const reviver = (): never => {
      throw new SyntaxError('A key is forbidden.');
    };
    const { post } = await start('express', Hooks, (express) => express.use(require('express').json({ reviver })));

    expect(await post('partner', 5)).toBe('400');
  });

  it('can watch a body that no parser wants', async () => {
    const { send } = behind((request, _response, next) => {
      request.body = { note: 'watched' };
      request.on('data', () => undefined);
      next();
    });

    expect(await send('partner', sign(Buffer.from('text')), 'text')).toBe('verified 7');
  });

  it('decides with the bytes in request.body which are verified, and never gets an object from a raw parser', async () => {
    const useRawParser = (express: any) => express.use(require('express').raw({ type: '*/*' }));
    const { send } = await start('express', Hooks, useRawParser, (request, _response, next) => {
      request.body = Object.assign(Buffer.from(request.body.toString('latin1'), 'base64'), { note: 'decoded' });
      next();
    });

    expect(await send('partner', sign(Buffer.from('inner')), btoa('inner'))).toBe('verified 7');
    expect(await send('partner', { ...json, ...sign(note) }, note)).toBe('413');
  });

  it('finds request.rawBody and request.body for a large webhook, and only the bytes of a malformed one', async () => {
    const { send } = behind((request, response) =>
      response.send(`${request.body?.note.length} in ${request.rawBody.length} bytes`),
    );

    expect(await send('partner', json, note)).toBe('150000 in 150011 bytes');
    expect([await send('partner', json, '{'), await send('partner', json, 'null')]).toEqual([
      'undefined in 1 bytes',
      'undefined in 4 bytes',
    ]);
  });

  it("keeps the sender's limit behind a parser with a higher one", async () => {
    const { post } = await start('express', Hooks, (express) =>
      express.use(require('express').json({ limit: '10mb' })),
    );

    expect([await post('partner', largeLength), await post('partner', oversizeLength)]).toEqual([
      'verified 150000',
      '413',
    ]);
  });
});

it("parses the body for a route of the application that passes it on to a sender's path", async () => {
  const notes: unknown[] = [];
  const { post } = await start('express', Hooks, (express) => {
    express.use(
      require('express').json({
        verify: (request: object, _response: unknown, rawBody: Buffer) => Object.assign(request, { rawBody }),
      }),
    );
    express.all('/hooks/:source', (request: any, _response: unknown, next: () => void) => {
      notes.push(request.body.note);
      next();
    });
  });

  expect(await post('bank', 5)).toContain('stored');
  expect(notes).toEqual(['xxxxx']);
});
