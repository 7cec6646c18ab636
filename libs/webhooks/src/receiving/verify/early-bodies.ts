// A webhook's body is read before the application's middleware and parsers, and put back for them, so that `@Body()`
// gets their result. The module's own routes skip the parsers. A reader that finds the stream consumed gets a copy,
// because it would wait forever. If a parser refuses the body, Express and `@nestjs/platform-node` start the request
// over without it, and middleware in front of that parser runs twice. Fastify can't start over, so bodies that it would
// refuse are hidden from it. All three depend on internals of the routers; a route that isn't recognized falls back on
// `rawBody`. Behind a middleware of `forRoutes` on Express, nothing is read early, because that middleware may answer
// or time the upload. The module then copies what a parser reads, and starts the request over with that
// copy if the parser refuses it.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { findBody } from './host-request';
import { parseForm } from './parse-form';
import { replayBody } from './replay-body';

/** A route whose bodies are read before the application's parsers get them. */
export interface EarlyRoute {
  readonly source: string;
  /** The maximum size of a body, in bytes. */
  readonly limit: number;
  /** Whether the module serves the route, which then needs only the bytes. A controller may use `@Body()` too. */
  readonly isOwn: boolean;
}

/**
 * The metadata key of `@RouteConfig`. Nest copies its value from a method to the route's handler, and on Fastify to the
 * route's `config`.
 */
const routeConfigKey = '__fastify_route_config__';
/** The field of a route's config that marks it as a webhook route. */
const routeMarkField = 'nestDeliveriesWebhook';

/** Returns a copy of a route's config that marks it for early body reading. */
export const withRouteMark = (config: object | undefined, route: EarlyRoute | undefined): object => ({
  ...config,
  [routeMarkField]: route,
});

/** Marks a route's handler, so that its bodies are read before the application's parsers run. */
export function markRoute(handler: object, route: EarlyRoute | undefined): void {
  const config = Reflect.getMetadata(routeConfigKey, handler) as object | undefined;
  Reflect.defineMetadata(routeConfigKey, withRouteMark(config, route), handler);
}

/** Returns the webhook mark in a route's config, if it has one. */
export const routeMarkFromConfig = (config: unknown): EarlyRoute | undefined =>
  Object(config)[routeMarkField] as EarlyRoute | undefined;
/** Returns the webhook mark on a route's handler, if it has one. */
export const routeMarkFromHandler = (handler: object): EarlyRoute | undefined =>
  routeMarkFromConfig(Reflect.getMetadata(routeConfigKey, handler));

/** The body of each request that was read before the application's parsers, or the error that prevented it. */
export const earlyBodies = new WeakMap<IncomingMessage, Buffer | Error>();

/** Reads the body once, and leaves it readable for the application's middleware. */
export async function readBodyEarly(
  request: IncomingMessage,
  response: ServerResponse,
  { limit }: EarlyRoute,
): Promise<Buffer | Error> {
  const cached = earlyBodies.get(request);
  if (cached) return cached;
  response.once('close', () => request.resume());
  const found = await findBody(request, limit);
  const body = found instanceof Error ? found : found.bytes;
  earlyBodies.set(request, body);
  replayBody(request, response, found instanceof Error ? undefined : found.wire);
  return body;
}

/** Whether the request's content type is `application/json` or ends in `+json`. */
export const isJsonType = ({ headers }: IncomingMessage): boolean =>
  /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(headers['content-type'] ?? '');

/** Whether a JSON body may cause prototype pollution when it is merged into another object. Fastify refuses those. */
export const mayPollutePrototype = (body: Buffer): boolean =>
  body.includes('"__proto__"') || body.includes('"prototype"');

/** A reviver for `JSON.parse` that drops the keys that can cause prototype pollution. */
const dropPrototypeKeys = (key: string, value: unknown): unknown =>
  key === '__proto__' || (key === 'constructor' && Object.hasOwn(Object(value) as object, 'prototype'))
    ? undefined
    : value;

/**
 * Parses a body for `@Body()` when the application's parser can't. It returns JSON or the fields of a form, and
 * undefined for anything else.
 *
 * @param toFields parses a form as the platform does
 */
export function parseBodyFallback(
  request: IncomingMessage,
  body: Buffer,
  toFields: (form: string) => object = parseForm,
): unknown {
  const isForm = /^application\/x-www-form-urlencoded/i.test(request.headers['content-type'] ?? '');
  if (!isForm && !isJsonType(request)) return undefined;
  try {
    if (isForm) return toFields(body.toString());
    return JSON.parse(body.toString() || '{}', mayPollutePrototype(body) ? dropPrototypeKeys : undefined);
  } catch {
    return undefined;
  }
}
