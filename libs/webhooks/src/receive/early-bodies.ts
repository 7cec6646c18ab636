import type { IncomingMessage, ServerResponse } from 'node:http';
import { parse } from 'node:querystring';
import { findBody } from './host-request';
import { replayBody } from './replay-body';

/** A route whose bodies are read before the application's parsers get them. */
export interface EarlyRoute {
  readonly source: string;
  /** In bytes. */
  readonly limit: number;
  /** The module's own route needs only the bytes. A controller may use `@Body()` too. */
  readonly isOwn: boolean;
}

/**
 * The key of `@RouteConfig`. Nest copies it from a method to the route's handler, and on Fastify to the route's
 * `config`.
 */
const configKey = '__fastify_route_config__';
const field = 'nestDeliveriesWebhook';

export const withRoute = (config: object | undefined, route: EarlyRoute | undefined): object => ({
  ...config,
  [field]: route,
});

export function markRoute(handler: object, route: EarlyRoute | undefined): void {
  const config = Reflect.getMetadata(configKey, handler) as object | undefined;
  Reflect.defineMetadata(configKey, withRoute(config, route), handler);
}

export const routeIn = (config: unknown): EarlyRoute | undefined => Object(config)[field] as EarlyRoute | undefined;
export const routeOf = (handler: object): EarlyRoute | undefined => routeIn(Reflect.getMetadata(configKey, handler));

/** The bytes of each request, or why it has none. */
export const earlyBodies = new WeakMap<IncomingMessage, Buffer | Error>();

/** Reads the body once, and leaves it readable for the application's middleware. */
export async function readEarly(
  request: IncomingMessage,
  response: ServerResponse,
  { limit }: EarlyRoute,
): Promise<Buffer | Error> {
  if (!earlyBodies.has(request)) {
    response.once('close', () => request.resume());
    const found = await findBody(request, limit);
    earlyBodies.set(request, found instanceof Error ? found : found.bytes);
    replayBody(request, response, found instanceof Error ? undefined : found.wire);
  }
  return earlyBodies.get(request)!;
}

export const isJsonType = ({ headers }: IncomingMessage): boolean =>
  /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(headers['content-type'] ?? '');

/** Whether JSON may have keys that change prototypes when it is merged into another object. Fastify refuses those. */
export const mayPoison = (body: Buffer): boolean => body.includes('"__proto__"') || body.includes('"prototype"');

const withoutPoison = (key: string, value: unknown): unknown =>
  key === '__proto__' || (key === 'constructor' && Object.hasOwn(Object(value) as object, 'prototype'))
    ? undefined
    : value;

/** What `@Body()` gets if the application's parser refuses a body: JSON or the fields of a form. Otherwise undefined. */
export function parsedBody(request: IncomingMessage, body: Buffer): unknown {
  if (/^application\/x-www-form-urlencoded/i.test(request.headers['content-type'] ?? '')) {
    const { __proto__: _, ...fields } = parse(body.toString(), '&', '=', { maxKeys: 0 });
    return fields;
  }
  if (!isJsonType(request)) return undefined;
  try {
    return JSON.parse(body.toString() || '{}', mayPoison(body) ? withoutPoison : undefined);
  } catch {
    return undefined;
  }
}
