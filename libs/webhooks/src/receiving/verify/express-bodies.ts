import type { IncomingMessage, ServerResponse } from 'node:http';
import { finished } from 'node:stream';
import { earlyBodies, type EarlyRoute, parseBodyFallback, readBodyEarly, routeMarkFromHandler } from './early-bodies';
import { Refusal } from './refusal';

/** The `next` callback of an Express middleware. */
type Next = (error?: unknown) => void;
/** An Express middleware or route handler. */
type Handler = (request: ExpressRequest, response: ServerResponse, next: Next) => unknown;

interface ExpressRequest extends IncomingMessage {
  readonly method: string;
  readonly path: string;
  body?: unknown;
  rawBody?: Buffer;
}

/** An entry in the stack of Express's router: a middleware or a route. */
interface Layer {
  readonly name: string;
  handle: Handler;
  readonly route?: { readonly methods: Record<string, boolean>; readonly stack: readonly { handle: Handler }[] };
  match(path: string): unknown;
}

/** The parts of an Express application that early body reading uses. */
export interface ExpressApp extends Handler {
  readonly router: { readonly stack: Layer[] };
  /** The router of Express 4, where reading `router` throws. */
  readonly _router?: { readonly stack: Layer[] };
  use(middleware: Handler | ((error: unknown, ...rest: Parameters<Handler>) => unknown)): void;
}

/** Matches the `type` of the body-parser errors that must not reject a webhook with a valid signature. */
const tolerableParserErrors =
  /^(entity\.(too\.large|parse\.failed)|parameters\.too\.many|(charset|encoding)\.unsupported|querystring\.|stream\.not\.readable)/;

/** Matches the names of body-parser's middleware functions. Nest recognises them by these names too. */
const parserNamePattern = /^(json|urlencoded|raw|text)Parser$/;

/** Reads the bodies of webhook routes on Express, before any other middleware runs. */
export class ExpressBodies {
  /** The router's layers for the routes that are marked as webhook routes. */
  private webhookLayers: readonly Layer[] = [];
  /** The requests whose body was put back into the stream for the application's parsers. */
  private readonly awaitingParsers = new WeakSet<IncomingMessage>();
  /** Requests for the module's own routes, which need no parser. */
  private readonly moduleRouteRequests = new WeakSet<IncomingMessage>();

  /** @param refuse records the refusal of a controller's request, and returns the error for it */
  constructor(
    private readonly app: ExpressApp,
    private readonly refuse: (source: string, refusal: Refusal) => unknown,
  ) {}

  /**
   * Adds the middleware that reads webhook bodies, and wraps the application's parsers. Call it when all routes exist,
   * and before Nest adds its error handler.
   */
  install(): void {
    const { stack } = this;
    this.webhookLayers = stack.filter((layer) => layer.route && routeMarkFromHandler(lastRouteHandler(layer)));
    for (const layer of stack.filter(({ name }) => parserNamePattern.test(name))) {
      layer.handle = new Proxy(layer.handle, {
        apply: (parse, _, [request, response, next]: Parameters<Handler>) => {
          if (request.readableEnded && earlyBodies.has(request)) markAsRead(request);
          return this.moduleRouteRequests.has(request) ? next() : parse(request, response, next);
        },
      });
    }
    this.app.use((request: ExpressRequest, response: ServerResponse, next: Next) => {
      const handler = this.findWebhookHandler(request);
      const route = handler && routeMarkFromHandler(handler);
      if (!handler || !route) return next();
      // Express 4 doesn't pass a rejection to its error handlers.
      // oxlint-disable-next-line promise/no-callback-in-promise
      return this.read(handler, route, request, response, next).catch(next);
    });
    // Move the new middleware to the front, but behind `expressInit`, which adds the methods of requests and responses
    // in Express 4.
    const front = stack.findIndex(({ name }) => name === 'expressInit') + 1;
    stack.splice(front, 0, ...stack.splice(-1));
    this.app.use((error: unknown, request: ExpressRequest, response: ServerResponse, next: Next) =>
      this.afterParserError(error, request, response, next),
    );
  }

  /** The middleware and routes of the application's router, in the order in which they run. */
  private get stack(): Layer[] {
    return (this.app['_router'] ?? this.app.router).stack;
  }

  /** Returns the handler of the webhook route that will serve a request, unless its body has already been read. */
  private findWebhookHandler(request: ExpressRequest): Handler | undefined {
    const matchesRequest = (layer: Layer): boolean => {
      const { methods } = layer.route ?? {};
      return Boolean(
        methods && (methods['_all'] || methods[request.method.toLowerCase()]) && layer.match(request.path),
      );
    };
    if (!this.webhookLayers.some(matchesRequest) || earlyBodies.has(request)) return undefined;
    const first = this.stack.find(matchesRequest);
    return first && this.webhookLayers.includes(first) ? lastRouteHandler(first) : undefined;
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
    if (!isParserError || !this.awaitingParsers.delete(request)) return next(error);
    parseWithoutMiddleware(request);
    finished(request.resume(), () => this.app(request, response, next));
  }
}

/** Returns the last handler of an Express route, which is the one that responds. */
const lastRouteHandler = ({ route }: Layer): Handler => route!.stack.at(-1)!.handle;

/** Sets `request.body` from the bytes that were read early, so that the application's parsers skip the request. */
function parseWithoutMiddleware(request: ExpressRequest): void {
  request.body = parseBodyFallback(request, earlyBodies.get(request) as Buffer);
  markAsRead(request);
}

/** Makes body-parser 1 skip a request, because it fails on a stream that has ended. Version 2 checks the stream. */
const markAsRead = (request: ExpressRequest): ExpressRequest => Object.assign(request, { _body: true });
