import type { IncomingMessage, ServerResponse } from 'node:http';
import { finished } from 'node:stream';
import { earlyBodies, type EarlyRoute, parsedBody, readEarly, routeOf } from './early-bodies';
import { Refusal } from './refusal';

type Next = (error?: unknown) => void;
type Handler = (request: ExpressRequest, response: ServerResponse, next: Next) => unknown;

interface ExpressRequest extends IncomingMessage {
  readonly path: string;
  body?: unknown;
  rawBody?: Buffer;
}

interface Layer {
  readonly name: string;
  handle: Handler;
  readonly route?: { readonly methods: Record<string, boolean>; readonly stack: readonly { handle: Handler }[] };
  match(path: string): unknown;
}

export interface ExpressApp extends Handler {
  readonly router: { readonly stack: Layer[] };
  /** Express 4, where reading `router` throws. */
  readonly _router?: { readonly stack: Layer[] };
  use(middleware: Handler | ((error: unknown, ...rest: Parameters<Handler>) => unknown)): void;
}

/** The `type` of body-parser's errors that say nothing against a request whose signature is right. */
const parserRefusals =
  /^(entity\.(too\.large|parse\.failed)|parameters\.too\.many|(charset|encoding)\.unsupported|querystring\.|stream\.not\.readable)/;

/** The functions of body-parser. Nest recognises them by these names too. */
const parserNames = /^(json|urlencoded|raw|text)Parser$/;

/** Reads the bodies of marked routes before any other middleware runs. */
export class ExpressBodies {
  private marked: readonly Layer[] = [];
  /** Requests that the application's parsers are about to read. */
  private readonly putBack = new WeakSet<IncomingMessage>();
  /** Requests for the module's own routes, which need no parser. */
  private readonly own = new WeakSet<IncomingMessage>();

  /** @param refuse notes the refusal of a controller's request, and returns the error for it */
  constructor(
    private readonly app: ExpressApp,
    private readonly refuse: (source: string, refusal: Refusal) => unknown,
  ) {}

  /** Call it when all routes exist, and before Nest adds its error handler. */
  install(): void {
    const { stack } = this;
    this.marked = stack.filter((layer) => layer.route && routeOf(handlerOf(layer)));
    for (const layer of stack.filter(({ name }) => parserNames.test(name))) {
      layer.handle = new Proxy(layer.handle, {
        apply: (parse, _, [request, response, next]: Parameters<Handler>) => {
          if (request.readableEnded && earlyBodies.has(request)) markAsRead(request);
          return this.own.has(request) ? next() : parse(request, response, next);
        },
      });
    }
    this.app.use((request: ExpressRequest, response: ServerResponse, next: Next) => {
      const handler = this.markedHandler(request);
      // Express 4 doesn't pass a rejection to its error handlers.
      // oxlint-disable-next-line promise/no-callback-in-promise
      return handler ? this.read(handler, routeOf(handler)!, request, response, next).catch(next) : next();
    });
    // In Express 4, a middleware adds the methods of requests and responses.
    stack.splice(stack.findIndex(({ name }) => name === 'expressInit') + 1, 0, stack.pop()!);
    this.app.use((error: unknown, request: ExpressRequest, response: ServerResponse, next: Next) =>
      this.afterParserError(error, request, response, next),
    );
  }

  private get stack(): Layer[] {
    return (this.app['_router'] ?? this.app.router).stack;
  }

  private markedHandler(request: ExpressRequest): Handler | undefined {
    const takes = (layer: Layer): boolean => {
      const { methods } = layer.route ?? {};
      return Boolean(
        methods && (methods['_all'] || methods[request.method!.toLowerCase()]) && layer.match(request.path),
      );
    };
    if (!this.marked.some(takes) || earlyBodies.has(request)) return undefined;
    const first = this.stack.find(takes)!;
    return this.marked.includes(first) ? handlerOf(first) : undefined;
  }

  private async read(handler: Handler, route: EarlyRoute, ...[request, response, next]: Parameters<Handler>) {
    const isParsedByHost = request.readableEnded && 'body' in request;
    const body = await readEarly(request, response, route);
    // Skips the parsers, which would wait for the rest of the body.
    if (body instanceof Refusal) {
      return route.isOwn ? handler(request, response, next) : next(this.refuse(route.source, body));
    }
    // The route reports that the bytes are gone.
    if (body instanceof Error) return next();
    request.rawBody = body;
    if (route.isOwn) this.own.add(markAsRead(request));
    if (!request.readableEnded) this.putBack.add(request);
    else if (!route.isOwn && !isParsedByHost) parseInstead(request);
    next();
  }

  /** Starts over without the parsers. Going on from here would skip the middleware behind them, which may check access. */
  private afterParserError(error: unknown, ...[request, response, next]: Parameters<Handler>): void {
    const type = String(Object(error).type);
    const isOfParser = parserRefusals.test(type) || (type === 'entity.verify.failed' && this.own.has(request));
    if (!isOfParser || !this.putBack.delete(request)) return next(error);
    parseInstead(request);
    finished(request.resume(), () => this.app(request, response, next));
  }
}

const handlerOf = ({ route }: Layer): Handler => route!.stack.at(-1)!.handle;

function parseInstead(request: ExpressRequest): void {
  request.body = parsedBody(request, earlyBodies.get(request) as Buffer);
  markAsRead(request);
}

/** For body-parser 1, which fails on a stream that has ended. Version 2 looks at the stream. */
const markAsRead = (request: ExpressRequest): ExpressRequest => Object.assign(request, { _body: true });
