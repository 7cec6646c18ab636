import type { ServerResponse } from 'node:http';
import { routeMarkFromHandler } from './early-bodies';
import type { Handler, MiddlewareApp, MiddlewareRouter, RoutedRequest } from './middleware-bodies';

/** The parts of a `NodeRouter` that early body reading uses. The package is optional, so its types can't be imported. */
interface NodeRouter extends MiddlewareApp {
  /**
   * The only private member: the middleware, and between them the tables of consecutive routes, which have no
   * `handler`.
   */
  readonly stack: { handler?: Handler }[];
  route(method: string | null, path: string, handler: Handler): unknown;
}

type NodeRouterClass = new (finalHandler: () => void, options: object | undefined) => NodeRouter;

/** The parts of a `NodeAdapter` that early body reading uses. */
interface NodeAdapter {
  getInstance(): unknown;
  /** Returns the longest parameter that a route matches, among other things. */
  getRouteMatchingOptions?(): object | undefined;
}

/** A stand-in for a request, on which a lookup leaves its result. */
interface Lookup extends RoutedRequest {
  webhookHandler?: Handler;
}

/**
 * The router of `@nestjs/platform-node`. It can't tell which route will serve a request, so a second router gets the
 * same routes without their handlers and middleware. Create it before the routes are added.
 */
export class PlatformNodeRouter implements MiddlewareRouter {
  readonly app: NodeRouter;
  /** The second router, whose routes only note their handler on a {@link Lookup}. */
  private readonly lookupRouter: NodeRouter;

  constructor(adapter: NodeAdapter) {
    const app = adapter.getInstance() as NodeRouter;
    const Router = app.constructor as NodeRouterClass;
    this.app = app;
    this.lookupRouter = new Router(() => undefined, adapter.getRouteMatchingOptions?.());
    const addRoute = app.route.bind(app);
    app.route = (method, path, handler) => {
      this.copyRoute(method, path, handler);
      return addRoute(method, path, handler);
    };
  }

  useFirst(middleware: Handler): void {
    const { stack } = this.app;
    this.app.use(middleware);
    stack.unshift(...stack.splice(-1));
  }

  wrapMiddleware(namePattern: RegExp, wrap: (middleware: Handler) => Handler): void {
    for (const layer of this.app.stack) {
      if (layer.handler && namePattern.test(layer.handler.name)) layer.handler = wrap(layer.handler);
    }
  }

  findWebhookHandler(request: RoutedRequest, response: ServerResponse): Handler | undefined {
    // The router writes parameters to a request, so it gets a stand-in of the same class.
    const lookup = Object.create(Object.getPrototypeOf(request) as object) as Lookup;
    Object.assign(lookup, { method: request.method, url: request.url });
    this.lookupRouter(lookup, response, () => undefined);
    return lookup.webhookHandler;
  }

  /** Adds a route to the second router. */
  private copyRoute(method: string | null, path: string, handler: Handler): void {
    // A middleware ends a table of routes, and an earlier table wins over a more specific route in a later one.
    if (this.app.stack.at(-1)?.handler) this.lookupRouter.use(passOn);
    const isWebhook = routeMarkFromHandler(handler) !== undefined;
    this.lookupRouter.route(method, path, (lookup: Lookup) => {
      if (isWebhook) lookup.webhookHandler = handler;
    });
  }
}

/** A middleware that does nothing. */
const passOn: Handler = (_request, _response, next) => next();
