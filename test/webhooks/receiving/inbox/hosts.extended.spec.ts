import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { Readable, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import {
  Body,
  Controller,
  HttpCode,
  type INestApplication,
  Logger,
  type MiddlewareConsumer,
  Module,
  Post,
} from '@nestjs/common';
import { Received, received, type ReceivedMessage, VerifyWebhook, WebhookInbox } from 'nest-deliveries/webhooks';
import { allowOnly } from '../../../docs/guides/allow-list';
import { secrets } from '../../../support/webhooks/inbox-app';
import { handlerOf, useHandlers } from '../../../support/handlers/handlers';
import { behindParser, express, type Host, lambda, likeVercel, node, reading } from './hosts';
import { fromGitHub, jsonOf, type Platform, platforms, serve, type Setup } from './support';
import { firstInCi, isLongRun } from '../../../support/long-run';

const serverlessHttp = require('serverless-http');
const serverlessExpress = (app: unknown) => require('@codegenie/serverless-express')({ app });
const fastifyLambda = (app: unknown) => require('@fastify/aws-lambda')(app, { decorateRequest: false });

const fixture = useHandlers();
const limit = 200_000;
const paths = ['/hooks/github', '/own'];
/** The bodies that handlers and middleware got, in base64, and what `@Body()` was. */
let handled: string[];
let collected: string[];
let parsed: unknown[];
beforeEach(() => void ([handled, collected, parsed] = [[], [], []]));
const base64 = (body: Buffer) => body.toString('base64');

@Controller('own')
class OwnRoute {
  constructor(private readonly inbox: WebhookInbox) {}

  @Post()
  @HttpCode(200)
  @VerifyWebhook('github')
  take(@Received() message: ReceivedMessage) {
    return this.inbox.store(message);
  }

  @Post('parsed')
  @VerifyWebhook('github')
  look(@Body() body: unknown): void {
    parsed.push(body);
  }
}

async function start(platform: Platform, setup: Partial<Setup> = {}): Promise<INestApplication> {
  const all = received('github', undefined, { parse: base64 });
  const app = await serve(fixture.database.url, platform, {
    receive: { github: { github: [secrets.github], path: 'hooks/github', limit } },
    providers: [handlerOf(all, { name: 'all' }, (body) => handled.push(body))],
    controllers: [OwnRoute],
    ...setup,
  });
  fixture.keep({ close: () => (app.getHttpServer().closeAllConnections(), app.close()) });
  return app;
}

const answered = (status: Promise<number>) => Promise.race([status, sleep(20_000, 'no answer', { ref: false })]);

type Middleware = (request: any, response: unknown, next: (error?: unknown) => void) => unknown;
const collecting =
  (read: (request: any) => Promise<Buffer>): Middleware =>
  async (request, _, next) => {
    collected.push(base64(await read(request)));
    next();
  };
const withEvents = collecting(async (request) => {
  const chunks: Buffer[] = [];
  await new Promise((resolve) => request.on('data', (chunk: Buffer) => chunks.push(chunk)).on('end', resolve));
  return Buffer.concat(chunks);
});
const withPipe = collecting(async (request) => {
  const chunks: Buffer[] = [];
  const sink = new Writable({ write: (chunk, _, done) => (chunks.push(chunk), done()) });
  await new Promise((resolve) => request.pipe(sink).on('finish', resolve));
  return Buffer.concat(chunks);
});
const asText: Middleware = (request, _, next) => {
  request.rawBody = '';
  request.setEncoding('utf8').on('data', (text: string) => (request.rawBody += text));
  request.once('end', next);
};
const withRawBody = collecting((request) =>
  require('raw-body')(request, { length: request.headers['content-length'] }),
);
const counting: Middleware = (request, _, next) => (request.on('data', () => undefined), next());
const waiting: Middleware = (_request, _response, next) => setTimeout(next, 5);
const wrappedJson: Middleware = (...given) => express.json()(...given);
const any = { type: '*/*', limit: '1mb' };
const keepRaw = (request: object, _: unknown, rawBody: Buffer) => Object.assign(request, { rawBody });

const noMiddleware: Middleware[] = [];
const dataAndEnd = [withEvents];

interface Row {
  readonly only?: readonly Platform[];
  readonly host?: Host;
  readonly use?: Middleware[];
  /** How many of them collect the body. */
  readonly collectors?: number;
}

const rows: Record<string, Row> = {
  'the parsers of Nest': {},
  'express.json and urlencoded': {
    only: ['express', 'node'],
    use: [express.json({ verify: keepRaw }), express.urlencoded()],
  },
  'express.raw': { only: ['express', 'node'], use: [express.raw(any)] },
  'express.text': { only: ['express', 'node'], use: [express.text(any)] },
  'a parser inside a middleware, then data and end': {
    only: ['express', 'node'],
    use: [wrappedJson, withEvents],
    collectors: 1,
  },
  'data and end': { use: dataAndEnd, collectors: 1 },
  'a rawBody of text': { use: [asText] },
  'raw-body': { use: [collecting((request) => require('raw-body')(request))], collectors: 1 },
  'for await': { use: [collecting(buffer)], collectors: 1 },
  'several readers in turn': { use: [withPipe, waiting, withEvents, withPipe, collecting(buffer)], collectors: 4 },
  'a listener that does not wait': { use: [counting, waiting] },
  'serverless-http, REST API': { host: lambda(serverlessHttp, '1.0') },
  'serverless-http, HTTP API, data and end': { host: lambda(serverlessHttp, '2.0'), use: dataAndEnd, collectors: 1 },
  '@codegenie/serverless-express': { only: ['express'], host: lambda(serverlessExpress, '1.0') },
  '@fastify/aws-lambda': { only: ['fastify'], host: lambda(fastifyLambda, '2.0') },
  'a host that offers the bytes again': { host: likeVercel },
  'that host, then data and end': { host: likeVercel, use: dataAndEnd, collectors: 1 },
  'a host that parses and keeps rawBody': { host: behindParser(express.text({ ...any, verify: keepRaw })) },
  'a host that leaves a Buffer as the body': { host: behindParser(express.raw(any)) },
};

/** Parsing and writing it again would change it. */
const json = Buffer.from('{ "name":\t"Zoë \\u00e9",  "total": 1.0 }\r\n');
const requests: [body: Buffer, headers?: object, wire?: Buffer][] = [
  [json],
  [Buffer.from(jsonOf(limit))],
  [Buffer.from([0, 255, 195, 40]), { 'content-type': 'application/octet-stream' }],
  [Buffer.from('a=%41+b'), { 'content-type': 'application/x-www-form-urlencoded' }],
  [json, { 'content-encoding': 'gzip' }, gzipSync(json)],
  [Buffer.alloc(0)],
];
/** In CI, a controller's route gets each kind of request only behind the parsers of Nest. */
const requestsTo = (path: string, row: string) =>
  path === '/own' && row !== 'the parsers of Nest' ? firstInCi(requests) : requests;

/** CI tries each row on Express. The other platforms get one for each way to get the bytes. */
const onOthersInCi = [
  'the parsers of Nest',
  'express.json and urlencoded',
  '@fastify/aws-lambda',
  'several readers in turn',
  'serverless-http, HTTP API, data and end',
  'that host, then data and end',
  'a host that parses and keeps rawBody',
];
const rowsOf = (platform: Platform) =>
  Object.entries(rows).filter(
    ([name, { only }]) =>
      (only?.includes(platform) ?? true) && (isLongRun || platform === 'express' || onOthersInCi.includes(name)),
  );

/** Groups the rows by their middleware, because rows that differ only in their host can share an application. */
function groupsOf(platform: Platform) {
  const groups = new Map<Middleware[], [string, Row][]>();
  for (const [name, row] of rowsOf(platform)) {
    const { use = noMiddleware } = row;
    groups.set(use, [...(groups.get(use) ?? []), [name, row]]);
  }
  return [...groups].map(([use, group]) => [use.length, use, group] as const);
}

describe.each(platforms)('on %s', (platform) => {
  describe.each(groupsOf(platform))('with %i middleware', (_, use, group) => {
    const app = fixture.share(() => start(platform, { main: (main) => use.forEach((each) => main.use(each)) }));

    it.each(group)(
      'stores the exact bytes, and refuses forged and oversized bodies, behind %s',
      async (name, { host = node, collectors = 0 }) => {
        const post = host(app());
        const large = Buffer.from(jsonOf(limit + 1));
        for (const path of paths) {
          for (const [index, [body, headers, wire = body]] of requestsTo(path, name).entries()) {
            collected = [];
            const status = await answered(post(path, wire, fromGitHub(body, { ...headers })));
            expect({ path, index, status }).toEqual({ path, index, status: 200 });
            expect(collected).toEqual(Array(collectors).fill(base64(wire)));
          }
          expect(await answered(post(path, json, fromGitHub('{}')))).toBe(401);
          expect(await answered(post(path, large, fromGitHub(large), true))).toBe(413);
        }
        await fixture.ended();
        expect(handled.toSorted()).toEqual(
          paths.flatMap((path) => requestsTo(path, name).map(([body]) => base64(body))).toSorted(),
        );
      },
    );
  });

  it('lets raw-body finish behind a listener that has emptied the stream', async () => {
    const hasty: Middleware = (request, _, next) => request.once('data', () => next());
    const post = node(await start(platform, { main: (app) => app.use(hasty).use(withRawBody) }));
    for (const path of paths) expect(await answered(post(path, json, fromGitHub(json)))).toBe(200);
    expect(collected).toEqual(paths.map(() => base64(json)));
  });

  describe('without middleware', () => {
    const shared = fixture.share(() => start(platform));

    it('rests while the sender of a refused body keeps its request open', async () => {
      const app = shared();
      const arrived = once(app.getHttpServer(), 'request');
      const sent = httpRequest(`${await app.getUrl()}${paths[0]}`, {
        method: 'POST',
        headers: { 'content-length': limit + 1 },
      });
      sent.on('error', () => undefined).write('{');
      await once(sent, 'response');
      const listen = jest.spyOn((await arrived)[0], 'on');
      await sleep(50);
      expect(listen).not.toHaveBeenCalled();
      sent.destroy();
    });

    it('gives a controller its parsed body on other hosts', async () => {
      const app = shared();
      for (const host of [likeVercel, lambda(serverlessHttp, '2.0'), behindParser(express.json({ verify: keepRaw }))]) {
        expect(await answered(host(app)('/own/parsed', json, fromGitHub(json)))).toBe(201);
      }
      const value = { name: 'Zoë é', total: 1 };
      // The parsers of @nestjs/platform-node keep the Buffer that serverless-http leaves as the body, on every route.
      expect(parsed).toEqual([value, platform === 'node' ? json : value, value]);
    });
  });

  it.each<[string, Host]>([
    [
      'left only the parsed request.body',
      reading((request, body) => Object.assign(request, { body: JSON.parse(String(body)) })),
    ],
    ['kept nothing', reading(() => undefined)],
    ['request.rawBody with 2 bytes', reading((request) => Object.assign(request, { rawBody: '{}' }))],
  ])('answers 500 if the bytes are gone, and logs "%s"', async (cause, host) => {
    const post = host(await start(platform, { main: (app) => app.use(withEvents) }));
    for (const path of paths) expect(await answered(post(path, json, fromGitHub(json)))).toBe(500);
    expect(fixture.errors[0]).toContain(cause);
  });

  it('runs the allow-list of the guide, but a module’s middleware for its own route only on Fastify', async () => {
    const seen: string[] = [];
    const note: Middleware = (request, _, next) => (seen.push(request.originalUrl), next());
    @Module({})
    class WithMiddleware {
      configure(consumer: MiddlewareConsumer): void {
        consumer.apply(note).forRoutes(...paths);
      }
    }
    const allowed = new Set<string>();
    const post = node(await start(platform, { imports: [WithMiddleware], main: (app) => allowOnly(app, allowed) }));
    expect(await post(paths[0]!, json, fromGitHub(json))).toBe(403);
    expect(await fixture.deliveries()).toEqual([]);
    allowed.add('127.0.0.1');
    for (const path of paths) expect(await post(path, json, fromGitHub(json))).toBe(200);
    expect(seen).toEqual(platform === 'fastify' ? paths : ['/own']);
  });
});

it('warns that the parsers of an unknown HTTP adapter get the bodies first', async () => {
  const warn = jest.spyOn(Logger.prototype, 'warn');
  await start('express', { main: (app) => jest.spyOn(app.getHttpAdapter(), 'getType').mockReturnValue('h3') });
  expect(warn).toHaveBeenCalledWith(expect.stringMatching(/HTTP adapter "h3".*rawBody: true/));
});

it.each(['onRequest', 'preParsing'])(
  'on fastify, keeps the status of a refused body if raw-body reads in %s',
  async (hook) => {
    const read = async (request: any) => {
      await sleep(20);
      const bytes = await require('raw-body')(request.raw, { length: request.raw.headers['content-length'] });
      return hook === 'preParsing' ? Readable.from([bytes], { objectMode: false }) : undefined;
    };
    const post = node(
      await start('fastify', { main: (app) => app.getHttpAdapter().getInstance().addHook(hook, read) }),
    );
    const large = Buffer.from(jsonOf(limit + 1));
    const gzip = { 'content-encoding': 'gzip' };
    for (const path of paths) {
      expect([
        await answered(post(path, json, fromGitHub(json))),
        await answered(post(path, json, fromGitHub(json, gzip))),
        await answered(post(path, gzipSync(large), fromGitHub(large, gzip))),
        await answered(post(path, large, fromGitHub(large, { 'content-length': large.length }), true)),
      ]).toEqual([200, 400, 413, 413]);
    }
  },
);
