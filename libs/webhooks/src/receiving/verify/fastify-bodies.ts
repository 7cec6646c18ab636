import type { IncomingMessage, ServerResponse } from 'node:http';
import { parse } from 'node:querystring';
import { callbackify } from 'node:util';
import { isJson } from '../../core/sign/values';
import {
  type EarlyRoute,
  isJsonType,
  mayPollutePrototype,
  parseBodyFallback,
  readBodyEarly,
  routeMarkFromConfig,
  routeMarkFromHandler,
  withRouteMark,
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
const emptyBodyHeaders = {
  'content-type': undefined,
  'content-encoding': undefined,
  'transfer-encoding': undefined,
  'content-length': '0',
};

/** The function that restores the headers and body of each request that was hidden from Fastify's parsers. */
const restoreCallbacks = new WeakMap<FastifyRequest, () => void>();

/** Reads the bodies of marked routes before Fastify parses them. Call it before the routes are added. */
export function readFastifyBodies(app: FastifyApp): void {
  // `addHook` would put this hook behind the application's middleware, which may consume the stream.
  getFastifyInternal(app, 'fastify.hooks')?.onRequest?.unshift(readBodyFirstHook);
  app.addHook('onRoute', (options) => {
    // Early versions of NestJS 10 don't copy the handler's mark to `config`.
    const route = routeMarkFromConfig(options.config) ?? routeMarkFromHandler(options.handler);
    if (!route) return;
    options.config = withRouteMark(options.config, route);
    options.bodyLimit = route.limit;
    const read: Hook = (request, reply) => readBodyOrHideFromParsers(request, reply, route);
    options.onRequest = [options.onRequest ?? [], read].flat();
    options.preValidation = [
      async (request: FastifyRequest) => restoreCallbacks.get(request)?.(),
      options.preValidation ?? [],
    ].flat();
  });
}

/** The first `onRequest` hook of the Fastify application. It reads the body if the route is a webhook route. */
function readBodyFirstHook(request: FastifyRequest, reply: FastifyReply, done: (error?: unknown) => void): void {
  const route = routeMarkFromConfig(request.routeOptions.config ?? request.routeConfig);
  if (route) callbackify(readBodyOrSimulateEmpty)(request.raw, reply.raw, route, done);
  else done();
}

/**
 * Reads a webhook's body. If it is refused, later hooks get an empty one, and the headers are changed to match.
 * Otherwise an error of those hooks would replace the refusal.
 */
async function readBodyOrSimulateEmpty(
  request: IncomingMessage,
  response: ServerResponse,
  route: EarlyRoute,
): Promise<void> {
  if (!((await readBodyEarly(request, response, route)) instanceof Refusal)) return;
  request.headers['content-length'] = '0';
  delete request.headers['content-encoding'];
  delete request.headers['transfer-encoding'];
  Object.defineProperty(request, 'readable', { value: true, configurable: true, writable: true });
  response.once('finish', () => Reflect.deleteProperty(request, 'readable'));
}

/** Reads a webhook's body, and hides it from Fastify's parsers unless a controller needs it and they accept it. */
async function readBodyOrHideFromParsers(
  request: FastifyRequest,
  reply: FastifyReply,
  route: EarlyRoute,
): Promise<void> {
  const body = await readBodyEarly(request.raw, reply.raw, route);
  const controllerBody = body instanceof Error || route.isOwn ? undefined : body;
  if (controllerBody) request.rawBody = controllerBody;
  if (controllerBody && isParsable(request, controllerBody)) return;
  const { additionalHeaders } = request;
  request.additionalHeaders = { ...additionalHeaders, ...emptyBodyHeaders };
  restoreCallbacks.set(request, () => {
    request.additionalHeaders = additionalHeaders;
    request.body = controllerBody && parseBodyFallback(request.raw, controllerBody, parseFlatForm);
  });
}

/** Whether the application has a parser that accepts the body. Fastify can't continue after a parser fails. */
function isParsable({ raw, server }: FastifyRequest, body: Buffer): boolean {
  const type = raw.headers['content-type'] ?? '';
  if (body.length === 0 || isCompressed(raw) || !/^[\w.+-]+\/[\w.+-]+\s*(;|$)/.test(type)) return false;
  // Fastify 4 counts characters instead of bytes after a middleware has called `setEncoding`.
  if (raw.readableEncoding && server.version?.startsWith('4.')) return false;
  return hasParser(server, type) && (!isJsonType(raw) || (isJson(body) && !mayPollutePrototype(body)));
}

/** Whether Fastify has a parser for a content type. `hasContentTypeParser` misses those added with a pattern. */
function hasParser(server: object, type: string): boolean {
  const parsers = getFastifyInternal(server, 'fastify.contentTypeParser');
  return !parsers?.getParser || parsers.getParser(type) !== undefined;
}

/** The private state that Fastify keeps under symbols, by the symbols' descriptions. */
interface FastifyInternals {
  readonly 'fastify.hooks': { readonly onRequest?: unknown[] };
  readonly 'fastify.contentTypeParser': { getParser?(type: string): unknown };
}

/** Returns private state of a Fastify instance, by the description of its symbol. */
function getFastifyInternal<Name extends keyof FastifyInternals>(
  server: object,
  name: Name,
): FastifyInternals[Name] | undefined {
  const key = Object.getOwnPropertySymbols(server).find(({ description }) => description === name);
  return key && (Reflect.get(server, key) as FastifyInternals[Name]);
}

/** Parses a form as Nest does on Fastify, where `data[email]` stays one name. */
function parseFlatForm(form: string): object {
  const { __proto__: _, ...fields } = parse(form, '&', '=', { maxKeys: 0 });
  return fields;
}
