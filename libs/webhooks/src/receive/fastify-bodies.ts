import type { IncomingMessage, ServerResponse } from 'node:http';
import { callbackify } from 'node:util';
import { isJson } from '../sign/values';
import {
  type EarlyRoute,
  isJsonType,
  mayPoison,
  parsedBody,
  readEarly,
  routeIn,
  routeOf,
  withRoute,
} from './early-bodies';
import { isCompressed } from './read-body';
import { Refusal } from './refusal';

interface FastifyRequest {
  readonly raw: IncomingMessage;
  readonly server: { readonly version?: string };
  readonly routeOptions: { readonly config?: unknown };
  /** Early versions of Fastify 4 have it only here. */
  readonly routeConfig?: unknown;
  /** What the getter `headers` lays over those of `raw`. */
  additionalHeaders?: object | undefined;
  body?: unknown;
  rawBody?: Buffer;
}

interface FastifyReply {
  readonly raw: ServerResponse;
}

type Hook = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

interface RouteOptions {
  readonly handler: object;
  config?: object;
  bodyLimit?: number;
  onRequest?: Hook | Hook[];
  preValidation?: Hook | Hook[];
}

export interface FastifyApp {
  addHook(name: 'onRoute', hook: (route: RouteOptions) => void): void;
}

/** With these, Fastify looks for no parser. */
const withoutBody = {
  'content-type': undefined,
  'content-encoding': undefined,
  'transfer-encoding': undefined,
  'content-length': '0',
};

/** Restores a request that was hidden from the parsers. */
const restores = new WeakMap<FastifyRequest, () => void>();

/** Reads the bodies of marked routes before Fastify parses them. Call it before the routes are added. */
export function readFastifyBodies(app: FastifyApp): void {
  // `addHook` would put it behind the application's middleware, which may consume the stream.
  internal(app, 'fastify.hooks')?.onRequest?.unshift(readFirst);
  app.addHook('onRoute', (options) => {
    // Early versions of NestJS 10 don't copy the handler's mark to `config`.
    const route = routeIn(options.config) ?? routeOf(options.handler);
    if (!route) return;
    options.config = withRoute(options.config, route);
    options.bodyLimit = route.limit;
    const read: Hook = (request, reply) => readOrHide(request, reply, route);
    options.onRequest = [options.onRequest ?? [], read].flat();
    options.preValidation = [
      async (request: FastifyRequest) => restores.get(request)?.(),
      options.preValidation ?? [],
    ].flat();
  });
}

function readFirst(request: FastifyRequest, reply: FastifyReply, done: (error?: unknown) => void): void {
  const route = routeIn(request.routeOptions.config ?? request.routeConfig);
  if (route) callbackify(readOrEmpty)(request.raw, reply.raw, route, done);
  else done();
}

/**
 * Hooks get an empty body in place of a refused one. The request must agree with that, or their error would replace the
 * refusal.
 */
async function readOrEmpty(request: IncomingMessage, response: ServerResponse, route: EarlyRoute): Promise<void> {
  if (!((await readEarly(request, response, route)) instanceof Refusal)) return;
  request.headers['content-length'] = '0';
  delete request.headers['content-encoding'];
  delete request.headers['transfer-encoding'];
  Object.defineProperty(request, 'readable', { value: true, configurable: true, writable: true });
  response.once('finish', () => Reflect.deleteProperty(request, 'readable'));
}

async function readOrHide(request: FastifyRequest, reply: FastifyReply, route: EarlyRoute): Promise<void> {
  const body = await readEarly(request.raw, reply.raw, route);
  const forController = body instanceof Error || route.isOwn ? undefined : body;
  if (forController) request.rawBody = forController;
  if (forController && isParsable(request, forController)) return;
  const { additionalHeaders } = request;
  request.additionalHeaders = { ...additionalHeaders, ...withoutBody };
  restores.set(request, () => {
    request.additionalHeaders = additionalHeaders;
    request.body = forController && parsedBody(request.raw, forController);
  });
}

/** Whether the application has a parser that accepts the body. After a refusal, Fastify can't go on with the request. */
function isParsable({ raw, server }: FastifyRequest, body: Buffer): boolean {
  const type = raw.headers['content-type'] ?? '';
  if (body.length === 0 || isCompressed(raw) || !/^[\w.+-]+\/[\w.+-]+\s*(;|$)/.test(type)) return false;
  // Fastify 4 counts characters instead of bytes after a middleware has called `setEncoding`.
  if (raw.readableEncoding && server.version?.startsWith('4.')) return false;
  return hasParser(server, type) && (!isJsonType(raw) || (isJson(body) && !mayPoison(body)));
}

/** `hasContentTypeParser` doesn't see parsers that were added with a pattern. */
function hasParser(server: object, type: string): boolean {
  const parsers = internal(server, 'fastify.contentTypeParser');
  return !parsers?.getParser || parsers.getParser(type) !== undefined;
}

/** What Fastify keeps under symbols, by their descriptions. */
interface Internals {
  readonly 'fastify.hooks': { readonly onRequest?: unknown[] };
  readonly 'fastify.contentTypeParser': { getParser?(type: string): unknown };
}

function internal<Name extends keyof Internals>(server: object, name: Name): Internals[Name] | undefined {
  const key = Object.getOwnPropertySymbols(server).find(({ description }) => description === name);
  return key && (Reflect.get(server, key) as Internals[Name]);
}
