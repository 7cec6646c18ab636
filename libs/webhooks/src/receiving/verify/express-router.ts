import { routeMarkFromHandler } from './early-bodies';
import type { Handler, MiddlewareApp, MiddlewareRouter, RoutedRequest } from './middleware-bodies';

/** An entry in the stack of Express's router: a middleware or a route. */
interface Layer {
  readonly name: string;
  handle: Handler;
  readonly route?: { readonly methods: Record<string, boolean>; readonly stack: readonly { handle: Handler }[] };
  match(path: string): unknown;
}

/** The parts of an Express application that early body reading uses. */
export interface ExpressApp extends MiddlewareApp {
  readonly router: { readonly stack: Layer[] };
  /** The router of Express 4, where reading `router` throws. */
  readonly _router?: { readonly stack: Layer[] };
  /** Only Express 4 has it. It creates `_router` for the first middleware or route. */
  readonly lazyrouter?: unknown;
}

/** Returns the middleware and routes of an application, in the order in which they run. */
export const stackOf = (app: ExpressApp): Layer[] => (app.lazyrouter ? app['_router']?.stack : app.router.stack) ?? [];

/** The router of Express 4 and 5. Create it when all routes exist. */
export class ExpressRouter implements MiddlewareRouter {
  /** The layers of the routes that are marked as webhook routes. */
  private readonly webhookLayers: readonly Layer[];

  /** @param earlierLayers those that the application had added to Express before Nest added any route */
  constructor(
    readonly app: ExpressApp,
    private readonly earlierLayers: ReadonlySet<unknown>,
  ) {
    this.webhookLayers = this.stack.filter((layer) => layer.route && routeMarkFromHandler(lastRouteHandler(layer)));
  }

  private get stack(): Layer[] {
    return stackOf(this.app);
  }

  useFirst(middleware: Handler): void {
    const { stack } = this;
    this.app.use(middleware);
    // `expressInit` stays in front, because it adds the methods of requests and responses in Express 4.
    const front = stack.findIndex(({ name }) => name === 'expressInit') + 1;
    stack.splice(front, 0, ...stack.splice(-1));
  }

  wrapMiddleware(namePattern: RegExp, wrap: (middleware: Handler) => Handler): void {
    for (const layer of this.stack) if (namePattern.test(layer.name)) layer.handle = wrap(layer.handle);
  }

  findWebhookHandler(request: RoutedRequest): Handler | undefined {
    if (!this.webhookLayers.some((layer) => routeMatches(layer, request))) return undefined;
    const routes = this.stack.filter((layer) => routeMatches(layer, request));
    const first = routes.find((layer) => this.earlierLayers.has(layer) || answersRequests(layer));
    return first && this.webhookLayers.includes(first) ? lastRouteHandler(first) : undefined;
  }

  isBehindRouteMiddleware(request: RoutedRequest): boolean {
    const first = this.stack.find((layer) => routeMatches(layer, request));
    return first !== undefined && !this.webhookLayers.includes(first);
  }
}

/** Whether a layer is a route with a request's method and path. */
function routeMatches(layer: Layer, request: RoutedRequest): boolean {
  const { methods } = layer.route ?? {};
  return Boolean(methods && (methods['_all'] || methods[request.method.toLowerCase()]) && layer.match(request.path));
}

/** Returns the last handler of an Express route, which is the one that responds. */
const lastRouteHandler = ({ route }: Layer): Handler => route!.stack.at(-1)!.handle;

/**
 * Whether a route responds, instead of passing requests on. Nest adds the middleware of `forRoutes` as routes too, but
 * only the handlers of controllers have the metadata `path`. A handler without the parameter `next` always responds.
 */
function answersRequests(layer: Layer): boolean {
  const handler = lastRouteHandler(layer);
  return routeMarkFromHandler(handler) !== undefined || Reflect.hasMetadata('path', handler) || handler.length < 3;
}
