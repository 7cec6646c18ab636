import { DeliveriesLogger } from '../../options/src';
import { type CanActivate, type Type } from '@nestjs/common';
import { MetadataScanner } from '@nestjs/core';
import { bypassCache } from './response-cache';

/** A method of a controller that handles a route. */
type RouteHandler = (this: unknown, ...args: unknown[]) => unknown;

/**
 * Matches the metadata keys that Nest and `@nestjs/swagger` merge from class and method. They are not copied to routes,
 * because a guard that is set on both would run twice.
 */
const mergedMetadataKeys = /^__(guards|interceptors|pipes|exceptionFilters)__$|^swagger\//;

/**
 * Applies the application's decorators to a controller, and copies their metadata to each route, because some guards
 * read only one of them. It also keeps the routes out of the application's cache.
 *
 * The controller gets its own route functions. The inherited ones are shared by all applications in the process, and
 * metadata is stored on the function.
 */
export function decorateRoutes(controller: Type, decorators: readonly ClassDecorator[]): void {
  const before = new Set(Reflect.getOwnMetadataKeys(controller));
  for (const decorate of decorators) decorate(controller);
  const added = Reflect.getOwnMetadataKeys(controller).filter(
    (key) => !before.has(key) && !mergedMetadataKeys.test(String(key)),
  );
  const inherited = Object.getPrototypeOf(controller.prototype) as Record<string, RouteHandler>;
  for (const name of new MetadataScanner().getAllMethodNames(inherited)) {
    const route = inherited[name];
    if (!route || !Reflect.hasOwnMetadata('path', route)) continue;
    // Keeps the method name, which is part of the operation ids in OpenAPI.
    const routeCopy = {
      [name](this: unknown, ...args: unknown[]): unknown {
        return route.apply(this, args);
      },
    }[name]!;
    copyMetadata(Reflect.getOwnMetadataKeys(route), route, routeCopy);
    copyMetadata(added, controller, routeCopy);
    Object.defineProperty(controller.prototype, name, { value: routeCopy, writable: true, configurable: true });
  }
  bypassCache(controller);
}

function copyMetadata(keys: readonly unknown[], from: object, to: object): void {
  for (const key of keys) Reflect.defineMetadata(key, Reflect.getOwnMetadata(key, from), to);
}

/**
 * Whether a guard injects Nest's `Reflector`, which reads decorators. A guard that creates a `Reflector` itself is not
 * detected.
 */
export function injectsReflector(guard: Type<CanActivate> | CanActivate): boolean {
  const type = typeof guard === 'function' ? guard : guard.constructor;
  const parameters = (Reflect.getMetadata('design:paramtypes', type) ?? []) as unknown[];
  const tokens = (Reflect.getMetadata('self:paramtypes', type) ?? []) as { readonly param: unknown }[];
  const properties = (Reflect.getMetadata('self:properties_metadata', type) ?? []) as { readonly type: unknown }[];
  const fieldClasses =
    typeof guard === 'function' ? [] : Object.values(guard).map((value) => Object(value).constructor);
  const injected = [
    ...parameters,
    ...tokens.map(({ param }) => param),
    ...properties.map(({ type: token }) => token),
    ...fieldClasses,
  ];
  if (injected.some(isReflector)) return true;
  // Earlier releases didn't notice it in a minified bundle, and such an application must still start.
  if (injected.some(isRenamedReflector)) {
    new DeliveriesLogger().warn(
      `The guard ${type.name} injects Reflector, but the option decorators is not set, so the guard may allow everyone. Pass the ` +
        'decorators of your own routes, or [] if your guards need none.',
    );
  }
  return false;
}

/**
 * Whether an injection token is Nest's `Reflector`. It compares names, because an application may have a second copy of
 * `@nestjs/core`.
 */
function isReflector(token: unknown): boolean {
  const { forwardRef, name } = Object(token) as { forwardRef?: () => unknown; name?: unknown };
  return (
    token === 'Reflector' || name === 'Reflector' || (typeof forwardRef === 'function' && isReflector(forwardRef()))
  );
}

/** Recognizes Nest's `Reflector` by one of its methods, for bundles in which a minifier has renamed the class. */
const isRenamedReflector = (token: unknown): boolean =>
  typeof token === 'function' && Object.hasOwn(token.prototype ?? {}, 'getAllAndOverride');
