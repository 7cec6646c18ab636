import {
  type CanActivate,
  type ExecutionContext,
  Inject,
  Injectable,
  type OnModuleInit,
  RequestMethod,
  type Type,
  UseGuards,
} from '@nestjs/common';
import { ApplicationConfig, MetadataScanner } from '@nestjs/core';
import { randomUUID } from 'node:crypto';
import { DeliveriesLogger } from '../../options/src';

/** A `CacheInterceptor` of `@nestjs/cache-manager`, or a subclass. It caches an answer if `trackBy` returns a key. */
interface CacheInterceptor {
  trackBy(context: ExecutionContext): unknown;
}

/** What a call of `trackBy` has led to. */
type Outcome = 'key' | 'none' | 'error';

/** The metadata key of `@CacheKey`. */
const cacheKeyMetadata = 'cache_module:cache_key';

/** The interceptors of each request that has passed a guard, until they ask {@link noKey} for the first time. */
const cachesByRequest = new WeakMap<object, readonly CacheInterceptor[]>();

/**
 * The interceptors that {@link noKey} can't turn off. They have made a key in spite of it after they had made none for a
 * guard, or their `trackBy` is asynchronous, so that `noKey` would learn too late whether it makes a key.
 */
const persistentCaches = new WeakSet<CacheInterceptor>();
const isPersistent = (cache: CacheInterceptor): boolean => persistentCaches.has(cache);

/** The interceptors that a warning has named. */
const reportedCaches = new WeakSet<CacheInterceptor>();

const isCache = (interceptor: unknown): interceptor is CacheInterceptor =>
  ['trackBy', 'isRequestCacheable'].every((method) => typeof Object(interceptor)[method] === 'function');

/** Whether an interceptor is of the package's own class, and so runs no code of the application. */
const isUnchanged = ({ constructor }: CacheInterceptor): boolean =>
  constructor.name === 'CacheInterceptor' && !isCache(Object.getPrototypeOf(constructor.prototype));

/** Whether an interceptor, or one of its classes, replaces the `intercept` that it inherits. */
function overridesIntercept(object: object): boolean {
  const parent: object = Object.getPrototypeOf(object);
  return isCache(parent) && (Object.hasOwn(object, 'intercept') || overridesIntercept(parent));
}

/**
 * As the value of `@CacheKey`, this turns the cache off from `@nestjs/cache-manager` 3.1 on.
 *
 * An earlier interceptor may have changed what `trackBy` does since the guard asked. So this asks once more, and
 * returns the usual key, which is the URL, if the answer would be cached anyway.
 */
function noKey(context: ExecutionContext): string | undefined {
  const request = context.switchToHttp().getRequest<{ url: string; originalUrl?: string }>();
  const caches = cachesByRequest.get(request) ?? [];
  cachesByRequest.delete(request);
  return caches.some((cache) => needsUsualKey(cache, context)) ? (request.originalUrl ?? request.url) : undefined;
}
// A `trackBy` that puts the metadata itself into its key must not get the same text for all routes.
noKey.toString = (): string => randomUUID();

/**
 * Whether an interceptor makes a key in spite of {@link noKey}, or fails with it. A failure counts only for its own
 * request, so that one caller can't turn the cache on for all.
 */
function needsUsualKey(cache: CacheInterceptor, context: ExecutionContext): boolean {
  const outcome = askForKey(cache, context);
  if (outcome === 'key') persistentCaches.add(cache);
  if (outcome !== 'none') warnOnce(cache);
  return outcome === 'error' || isPersistent(cache);
}

/**
 * Returns what `trackBy` does at once. A promise isn't awaited. It makes the interceptor persistent, and causes a
 * warning if it turns out to be a key.
 */
function askForKey(cache: CacheInterceptor, context: ExecutionContext): Outcome {
  // There is nothing left to learn, and `trackBy` may be expensive.
  if (isPersistent(cache) && reportedCaches.has(cache)) return 'none';
  try {
    const key = cache.trackBy(context);
    // `instanceof` would miss a native promise where zone.js has replaced the global `Promise`.
    if (typeof Object(key).then !== 'function') return key ? 'key' : 'none';
    persistentCaches.add(cache);
    Promise.resolve(key)
      .then((promised) => promised && warnOnce(cache))
      .catch(() => undefined);
    return 'none';
  } catch {
    return 'error';
  }
}

/**
 * Keeps the application's global `CacheInterceptor` from storing our answers. Its key is the URL, so one caller would
 * get the answer of another.
 *
 * Up to 3.0, {@link noKey} itself would become the key of all routes, and so would the text "undefined" in a subclass
 * that adds to the usual key. So the guard asks the interceptors before each request, and withdraws `noKey` if needed.
 */
abstract class CacheGuard implements CanActivate, OnModuleInit {
  protected abstract readonly controller: Type;
  private caches: readonly CacheInterceptor[] = [];
  /** Whether {@link noKey} has led to a key or caused an error. Requests share the metadata, so this is final. */
  private isWithdrawn = false;

  constructor(@Inject(ApplicationConfig) private readonly config: ApplicationConfig) {}

  /** Finds the interceptors, and warns if one of them would cache an anonymous request. */
  onModuleInit(): void {
    const ofRequests = this.config.getGlobalRequestInterceptors().map(({ metatype }): unknown => metatype?.prototype);
    const caches = [...this.config.getGlobalInterceptors(), ...ofRequests].filter(isCache);
    // The application's own `intercept` may expect a key for each GET request, and the guard can't ask it.
    const withOwnIntercept = caches.find(overridesIntercept);
    if (withOwnIntercept) return warnOnce(withOwnIntercept);
    this.caches = caches;
    // The application's own code may need a signed-in user or a finished start, so it waits for a real request.
    if (this.caches.length === 0 || !this.caches.every(isUnchanged)) return;
    this.optOut(anonymousRead(this.controller));
  }

  canActivate(context: ExecutionContext): boolean {
    if (this.caches.length === 0) return true;
    this.optOut(context);
    cachesByRequest.set(context.switchToHttp().getRequest<object>(), this.caches);
    return true;
  }

  /** Turns the cache off for a request's route, or else leaves the route as it was, and warns. */
  private optOut(context: ExecutionContext): void {
    const route = context.getHandler();
    const metadata: unknown = Reflect.getOwnMetadata(cacheKeyMetadata, route);
    const isSetByApplication = (metadata ?? noKey) !== noKey;
    if (isSetByApplication) return;
    const isNew = metadata !== noKey;
    // A `trackBy` without a key may need an earlier interceptor, and could then make one key of `noKey`.
    if (isNew && !this.isWithdrawn && !this.findCache(context, ['key', 'error'])) return;
    this.isWithdrawn ||= this.caches.some(isPersistent);
    if (!this.isWithdrawn) {
      Reflect.defineMetadata(cacheKeyMetadata, noKey, route);
      this.isWithdrawn = this.findCache(context, ['key']) !== undefined || this.caches.some(isPersistent);
      if (!this.isWithdrawn && !this.findCache(context, ['error'])) return;
    }
    Reflect.deleteMetadata(cacheKeyMetadata, route);
    // An error that remains without `noKey` may be one caller's fault, so it leaves the route as it was.
    this.isWithdrawn ||= !this.findCache(context, ['error']);
    if (!this.isWithdrawn && !isNew) return Reflect.defineMetadata(cacheKeyMetadata, noKey, route);
    const cache = this.findCache(context, ['key', 'error']);
    if (cache) warnOnce(cache);
  }

  private findCache(context: ExecutionContext, outcomes: readonly Outcome[]): CacheInterceptor | undefined {
    return this.caches.find((cache) => outcomes.includes(askForKey(cache, context)));
  }
}

function warnOnce(cache: CacheInterceptor): void {
  if (reportedCaches.has(cache)) return;
  reportedCaches.add(cache);
  new DeliveriesLogger().warn(
    `The global interceptor ${cache.constructor.name} caches the routes of nest-deliveries. Their answers are stale, and ` +
      "a customer or operator gets another's data unless the key names the caller. Use @nestjs/cache-manager 3.1 or " +
      "later, as a singleton, and don't override intercept. Your own trackBy must be synchronous, and return undefined " +
      'when super.trackBy does. Or bind the interceptor to your own controllers with @UseInterceptors.',
  );
}

/** Returns the context of a GET request without headers for one of the controller's routes. */
function anonymousRead(controller: Type): ExecutionContext {
  const routes = new MetadataScanner()
    .getAllMethodNames(controller.prototype)
    .map((name) => controller.prototype[name]);
  const route = routes.find((each) => Reflect.getMetadata('method', each) === RequestMethod.GET);
  const url = `/${Reflect.getMetadata('path', controller)}/${Reflect.getMetadata('path', route)}`;
  const request = { method: 'GET', url, originalUrl: url, path: url, headers: {}, query: {}, params: {} };
  const context = {
    getType: () => 'http',
    getClass: () => controller,
    getHandler: () => route,
    getArgs: () => [request],
    getArgByIndex: (index: number) => [request][index],
    switchToHttp: () => ({ getRequest: () => request }),
  };
  return context as unknown as ExecutionContext;
}

/** Keeps a controller's answers out of the application's cache. Call it last, when the controller has its guards. */
export function bypassCache(controller: Type): void {
  @Injectable()
  class ControllerCacheGuard extends CacheGuard {
    protected readonly controller = controller;
  }
  UseGuards(ControllerCacheGuard)(controller);
}
