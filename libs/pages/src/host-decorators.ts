import { applyDecorators, type Type } from '@nestjs/common';
import { MetadataScanner } from '@nestjs/core';
import { ApiParam } from './open-api';
import { OwnAnswer, type RouteSettings } from './route.interceptor';

/** A method of a controller that handles a route. */
type RouteHandler = (this: unknown, ...args: unknown[]) => unknown;

/**
 * Matches the metadata keys that Nest and `@nestjs/swagger` merge from class and method. They are not copied to routes,
 * because a guard that is set on both would run twice.
 */
const mergedMetadataKeys = /^__(guards|interceptors|pipes|exceptionFilters)__$|^swagger\//;

/**
 * Applies the application's decorators to a controller, and copies their metadata to each route, because some guards
 * read only one of them. It also keeps the routes' answers from the application's interceptors, so call it last.
 *
 * The controller gets its own route functions. The inherited ones are shared by all applications in the process, and
 * metadata is stored on the function.
 */
export function decorateRoutes(
  controller: Type,
  decorators: readonly ClassDecorator[],
  settings?: RouteSettings,
): void {
  const before = new Set(Reflect.getOwnMetadataKeys(controller));
  for (const decorate of decorators) decorate(controller);
  const added = Reflect.getOwnMetadataKeys(controller).filter(
    (key) => !before.has(key) && !mergedMetadataKeys.test(String(key)),
  );
  const prototype = controller.prototype as Record<string, RouteHandler>;
  for (const name of new MetadataScanner().getAllMethodNames(prototype)) {
    const route = prototype[name];
    if (!route || !Reflect.hasOwnMetadata('path', route)) continue;
    // Keeps the method name, which is part of the operation ids in OpenAPI.
    const routeCopy = {
      [name](this: unknown, ...args: unknown[]): unknown {
        return route.apply(this, args);
      },
    }[name]!;
    copyMetadata(Reflect.getOwnMetadataKeys(route), route, routeCopy);
    copyMetadata(added, controller, routeCopy);
    const descriptor = { value: routeCopy, writable: true, configurable: true };
    Object.defineProperty(prototype, name, descriptor);
    applyDecorators(...documentPathParameters(route), OwnAnswer(settings))(prototype, name, descriptor);
  }
}

/** Documents the parameters in a route's path. Swagger can't find them, because routes take only the request. */
function documentPathParameters(route: RouteHandler): MethodDecorator[] {
  const names = String(Reflect.getOwnMetadata('path', route)).match(/(?<=:)\w+/g) ?? [];
  return names.map((name) => ApiParam({ name, required: true, type: String }));
}

function copyMetadata(keys: readonly unknown[], from: object, to: object): void {
  for (const key of keys) Reflect.defineMetadata(key, Reflect.getOwnMetadata(key, from), to);
}
