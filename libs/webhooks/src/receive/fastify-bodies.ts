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
  /** The route's config in early versions of Fastify 4, which have it only here. */
  readonly routeConfig?: unknown;
  /** The headers that Fastify's getter `headers` merges over those of `raw`. */
  additionalHeaders?: object | undefined;
  body?: unknown;
  rawBody?: Buffer;
}

interface FastifyReply {
  readonly raw: ServerResponse;
}

/** An async request hook of Fastify. */
type Hook = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

/** The options of a Fastify route, which an `onRoute` hook may change. */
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

/** Header overrides that make a request look empty, so that Fastify runs no body parser. */
const withoutBody = {
  'content-type': undefined,
  'content-encoding': undefined,
  'transfer-encoding': undefined,
  'content-length': '0',
};

/** The function that restores the headers and body of each request that was hidden from Fastify's parsers. */
const restores = new WeakMap<FastifyRequest, () => void>();

/** Reads the bodies of marked routes before Fastify parses them. Call it before the routes are added. */
export function readFastifyBodies(app: FastifyApp): void {
  // `addHook` would put this hook behind the application's middleware, which may consume the stream.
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

/** The first `onRequest` hook of the Fastify application. It reads the body if the route is a webhook route. */
function readFirst(request: FastifyRequest, reply: FastifyReply, done: (error?: unknown) => void): void {
  const route = routeIn(request.routeOptions.config ?? request.routeConfig);
  if (route) callbackify(readOrEmpty)(request.raw, reply.raw, route, done);
  else done();
}

/**
 * Reads a webhook's body. If it is refused, later hooks get an empty one, and the headers are changed to match.
 * Otherwise an error of those hooks would replace the refusal.
 */
async function readOrEmpty(request: IncomingMessage, response: ServerResponse, route: EarlyRoute): Promise<void> {
  if (!((await readEarly(request, response, route)) instanceof Refusal)) return;
  request.headers['content-length'] = '0';
  delete request.headers['content-encoding'];
  delete request.headers['transfer-encoding'];
  Object.defineProperty(request, 'readable', { value: true, configurable: true, writable: true });
  response.once('finish', () => Reflect.deleteProperty(request, 'readable'));
}

/** Reads a webhook's body, and hides it from Fastify's parsers unless a controller needs it and they accept it. */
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

/** Whether the application has a parser that accepts the body. Fastify can't continue a request after a parser fails. */
function isParsable({ raw, server }: FastifyRequest, body: Buffer): boolean {
  const type = raw.headers['content-type'] ?? '';
  if (body.length === 0 || isCompressed(raw) || !/^[\w.+-]+\/[\w.+-]+\s*(;|$)/.test(type)) return false;
  // Fastify 4 counts characters instead of bytes after a middleware has called `setEncoding`.
  if (raw.readableEncoding && server.version?.startsWith('4.')) return false;
  return hasParser(server, type) && (!isJsonType(raw) || (isJson(body) && !mayPoison(body)));
}

/** Whether Fastify has a parser for a content type. `hasContentTypeParser` misses those added with a pattern. */
function hasParser(server: object, type: string): boolean {
  const parsers = internal(server, 'fastify.contentTypeParser');
  return !parsers?.getParser || parsers.getParser(type) !== undefined;
}

/** The private state that Fastify keeps under symbols, by the symbols' descriptions. */
interface Internals {
  readonly 'fastify.hooks': { readonly onRequest?: unknown[] };
  readonly 'fastify.contentTypeParser': { getParser?(type: string): unknown };
}

/** Returns private state of a Fastify instance, by the description of its symbol. */
function internal<Name extends keyof Internals>(server: object, name: Name): Internals[Name] | undefined {
  const key = Object.getOwnPropertySymbols(server).find(({ description }) => description === name);
  return key && (Reflect.get(server, key) as Internals[Name]);
}
