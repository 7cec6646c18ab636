import { Get, Post } from '@nestjs/common';
import type { IncomingRequest, RouteRequest } from './request';

/** The method of a page's route. It takes only the request. */
type PageHandler = (request: RouteRequest<string>) => unknown;
type PageDecorator = <Handler extends PageHandler>(
  target: object,
  name: string,
  descriptor: TypedPropertyDescriptor<Handler>,
) => void;

const depths = new WeakMap<IncomingRequest, number>();

/**
 * Declares a route, and notes its depth for each request. A parameter decorator could do that too, but its value would
 * pass through the application's global pipes.
 */
function pageRoute(route: typeof Get, path: string): PageDecorator {
  const depth = path.split('/').length;
  return (target, name, descriptor) => {
    const handler = descriptor.value!;
    function withDepth(this: unknown, request: RouteRequest<string>): unknown {
      depths.set(request, depth);
      return handler.call(this, request);
    }
    // The application's guards may read the handler's name.
    descriptor.value = Object.defineProperty(withDepth, 'name', { value: name }) as typeof handler;
    route(path)(target, name, descriptor);
  };
}

/** Like `@Get`, for a route that needs {@link pageDepth}. It replaces the method, so put other decorators above it. */
export const GetPage = (path: string): PageDecorator => pageRoute(Get, path);

/** Like {@link GetPage}, for the target of a form. */
export const PostForm = (path: string): PageDecorator => pageRoute(Post, path);

/** Returns the number of path segments of a request's route below its controller: 2 for `messages/:id`. */
export function pageDepth(request: IncomingRequest): number {
  const depth = depths.get(request);
  if (depth === undefined) throw new Error('The route of a page must be declared with @GetPage or @PostForm.');
  return depth;
}
