import type { IncomingMessage, ServerResponse } from 'node:http';
import { finished } from 'node:stream';
import { findCopy, startCopy } from './copied-bodies';
import { earlyBodies, type EarlyRoute, parseBodyFallback, readBodyEarly, routeMarkFromHandler } from './early-bodies';
import { readBody } from './read-body';
import { Refusal } from './refusal';
import { replayBody } from './replay-body';

/** The `next` callback of a middleware. */
type Next = (error?: unknown) => void;
/** A middleware or route handler. */
export type Handler = (request: RoutedRequest, response: ServerResponse, next: Next) => unknown;

/** A request of Express or of `@nestjs/platform-node`. */
export interface RoutedRequest extends IncomingMessage {
  readonly method: string;
  readonly path: string;
  body?: unknown;
  rawBody?: Buffer;
}

/** An application that passes each request through a stack of middleware. Calling it starts at the first one. */
export interface MiddlewareApp extends Handler {
  use(middleware: Handler | ((error: unknown, ...rest: Parameters<Handler>) => unknown)): void;
}

/** What early body reading needs from the router of an HTTP adapter. */
export interface MiddlewareRouter {
  readonly app: MiddlewareApp;
  /** Adds a middleware in front of those of the application. */
  useFirst(middleware: Handler): void;
  /** Replaces each middleware whose function has a matching name. */
  wrapMiddleware(namePattern: RegExp, wrap: (middleware: Handler) => Handler): void;
  /** Returns the handler of the route that will serve a request, if that is a webhook route. */
  findWebhookHandler(request: RoutedRequest, response: ServerResponse): Handler | undefined;
  /** Whether a middleware that is registered as a route comes before a request's webhook route. */
  isBehindRouteMiddleware?(request: RoutedRequest): boolean;
}

/** Matches the `type` of the body-parser errors that must not reject a webhook with a valid signature. */
const tolerableParserErrors =
  /^(entity\.(too\.large|parse\.failed)|parameters\.too\.many|(charset|encoding)\.unsupported|querystring\.|stream\.not\.readable)/;

/** Matches the `type` of the body-parser errors for a body that is only too large for the parser. */
const sizeErrors = /^(entity\.too\.large|parameters\.too\.many)$/;

/** Matches the names of body-parser's middleware functions. Nest recognises them by these names too. */
const parserNamePattern = /^(json|urlencoded|raw|text)Parser$/;
/** Matches the names of the parsers whose result is an object, and not the bytes or their text. */
const objectParserNamePattern = /^(json|urlencoded)Parser$/;

/** Reads the bodies of webhook routes on Express and `@nestjs/platform-node`, before any other middleware runs. */
export class MiddlewareBodies {
  /** The requests whose body was put back into the stream for the application's parsers. */
  private readonly awaitingParsers = new WeakSet<IncomingMessage>();
  /** Requests for the module's own routes, which need no parser. */
  private readonly moduleRouteRequests = new WeakSet<IncomingMessage>();
  /**
   * The route of each request that passes a route's middleware first. Such a middleware may answer instead, time the
   * upload, or set `rawBody`. So the body isn't read early, but copied if a parser reads it.
   */
  private readonly routesBehindMiddleware = new WeakMap<IncomingMessage, EarlyRoute>();
  /**
   * Those of these requests whose body a parser of JSON or forms has refused. The refusal of another parser stands,
   * because a middleware can rely on its bytes or text for every content type.
   */
  private readonly refusedBehindMiddleware = new WeakSet<IncomingMessage>();

  /** @param refuse records the refusal of a controller's request, and returns the error for it */
  constructor(
    private readonly router: MiddlewareRouter,
    private readonly refuse: (source: string, refusal: Refusal) => unknown,
  ) {}

  /**
   * Adds the middleware that reads webhook bodies, and wraps the application's parsers. Call it when all routes exist,
   * and before Nest adds its error handler.
   */
  install(): void {
    const { router } = this;
    router.wrapMiddleware(parserNamePattern, (parser) => this.skippable(parser));
    router.useFirst((request: RoutedRequest, response: ServerResponse, next: Next) => {
      const handler = earlyBodies.has(request) ? undefined : router.findWebhookHandler(request, response);
      const route = handler && routeMarkFromHandler(handler);
      if (!handler || !route) return next();
      if (router.isBehindRouteMiddleware?.(request)) {
        this.routesBehindMiddleware.set(request, route);
        return next();
      }
      // Express 4 doesn't pass a rejection to its error handlers.
      // oxlint-disable-next-line promise/no-callback-in-promise
      return this.read(handler, route, request, response, next).catch(next);
    });
    router.app.use((error: unknown, request: RoutedRequest, response: ServerResponse, next: Next) =>
      this.afterParserError(error, request, response, next),
    );
  }

  /** Wraps a parser, so that it skips the module's own routes and bodies that have been consumed. It keeps its name. */
  private skippable(parser: Handler): Handler {
    return new Proxy(parser, {
      apply: (parse, _, [request, response, next]: Parameters<Handler>) => {
        if (request.readableEnded && earlyBodies.has(request)) markAsRead(request);
        const route = this.routesBehindMiddleware.get(request);
        if (route && !request.readableDidRead) {
          return parseWithCopy(parse, route, request, response, (error) => {
            if (error && objectParserNamePattern.test(parse.name)) this.refusedBehindMiddleware.add(request);
            next(error);
          });
        }
        return this.moduleRouteRequests.has(request) ? next() : parse(request, response, next);
      },
    });
  }

  /** Reads the body of a webhook request, and then passes the request on or refuses it. */
  private async read(handler: Handler, route: EarlyRoute, ...[request, response, next]: Parameters<Handler>) {
    const isParsedByHost = request.readableEnded && 'body' in request;
    const body = await readBodyEarly(request, response, route);
    // A refused request skips the parsers, which would wait for the rest of the body.
    if (body instanceof Refusal) {
      return route.isOwn ? handler(request, response, next) : next(this.refuse(route.source, body));
    }
    // The route reports that the bytes are gone.
    if (body instanceof Error) return next();
    request.rawBody = body;
    if (route.isOwn) this.moduleRouteRequests.add(markAsRead(request));
    if (!request.readableEnded) this.awaitingParsers.add(request);
    else if (!route.isOwn && !isParsedByHost) parseWithoutMiddleware(request);
    next();
  }

  /**
   * Restarts a webhook request without the parsers after one has refused its body. Continuing from here would skip the
   * middleware behind them, which may check access.
   */
  private afterParserError(error: unknown, ...[request, response, next]: Parameters<Handler>): void {
    const type = String(Object(error).type);
    const isParserError =
      tolerableParserErrors.test(type) || (type === 'entity.verify.failed' && this.moduleRouteRequests.has(request));
    if (!isParserError) return next(error);
    if (this.refusedBehindMiddleware.delete(request)) {
      // oxlint-disable-next-line promise/no-callback-in-promise, promise/no-promise-in-callback
      return void this.restartWithCopy(error, request, response, next).catch(next);
    }
    if (!this.awaitingParsers.delete(request)) return next(error);
    parseWithoutMiddleware(request);
    this.restart(request, response, next);
  }

  /**
   * Restarts a request behind a route's middleware with its bytes in `rawBody`. `body` gets only an object, like that
   * of the parser.
   */
  private async restartWithCopy(error: unknown, ...[request, response, next]: Parameters<Handler>): Promise<void> {
    const { limit } = this.routesBehindMiddleware.get(request)!;
    // A parser refuses a charset or an encoding before it reads anything.
    const body = (await findCopy(request)) ?? (await readBody(request, limit));
    if (body instanceof Refusal) return next(error);
    const fields = parseBodyFallback(request, body.bytes);
    if (typeof fields === 'object' && fields !== null) {
      // The JSON is well-formed, so the application's reviver has refused it.
      if (Object(error).type === 'entity.parse.failed') return next(error);
      request.body = fields;
    }
    markAsRead(request).rawBody = body.bytes;
    replayBody(request, response, body.wire);
    this.restart(request, response, next);
  }

  private restart(...[request, response, next]: Parameters<Handler>): void {
    finished(request.resume(), () => this.router.app(request, response, next));
  }
}

/**
 * Runs a parser, and keeps a copy of what it reads. Well-formed JSON and forms within the sender's limit get past the
 * parser's limits. The next middleware relies on the type of `request.body`, so other bodies don't. The parser's other
 * errors go to the application's error handlers first.
 */
function parseWithCopy(parser: Handler, route: EarlyRoute, ...[request, response, next]: Parameters<Handler>): void {
  const endCopy = startCopy(request, route.limit);
  /** Parses the copy instead, and returns the parser's error if that is impossible. */
  const recoverFrom = async (error: unknown): Promise<unknown> => {
    const isAborted = await new Promise((resolve) => finished(request.resume(), resolve));
    const body = await endCopy();
    if (isAborted || body instanceof Refusal) return error;
    const fields = parseBodyFallback(request, body.bytes);
    if (typeof fields !== 'object' || fields === null) return error;
    Object.assign(markAsRead(request), { body: fields, rawBody: body.bytes });
    return undefined;
  };
  parser(request, response, (error) => {
    const isTooLarge = objectParserNamePattern.test(parser.name) && sizeErrors.test(String(Object(error).type));
    // oxlint-disable-next-line promise/no-callback-in-promise, promise/no-promise-in-callback
    if (isTooLarge) return void recoverFrom(error).then(next, next);
    // The next middleware may listen to the request's events, so it runs in the same tick.
    void endCopy();
    next(error);
  });
}

/** Sets `request.body` from the bytes that were read early, so that the application's parsers skip the request. */
function parseWithoutMiddleware(request: RoutedRequest): void {
  request.body = parseBodyFallback(request, earlyBodies.get(request) as Buffer);
  markAsRead(request);
}

/** Makes body-parser 1 skip a request, because it fails on a stream that has ended. Version 2 checks the stream. */
const markAsRead = (request: RoutedRequest): RoutedRequest => Object.assign(request, { _body: true });
