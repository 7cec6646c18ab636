import { ContextIdFactory, type DiscoveryService, ModuleRef } from '@nestjs/core';
import { REQUEST_CONTEXT_ID } from '@nestjs/core/router/request/request-constants';
import type { Handling } from './handler.decorator';

/** Nest's wrapper of a provider or controller, as `DiscoveryService` returns it. */
export type ProviderWrapper = ReturnType<DiscoveryService['getProviders']>[number];

/** Calls the method of a handler. */
export type MethodCall = (payload: unknown, handling: Handling<unknown>) => unknown;

/** An instance of a class with handlers. */
type Methods = Record<string | symbol, MethodCall>;

/**
 * The fields of an HTTP request that say who is asking, and for what. Reading one from the `REQUEST` of an attempt
 * throws, because `request.user?.tenantId` would otherwise drop the filter of a query in silence.
 */
const refusedFields: PropertyDescriptorMap = Object.fromEntries(
  ['user', 'headers', 'params', 'query', 'body', 'cookies', 'session'].map((field) => [
    field,
    {
      get(): never {
        throw new TypeError(
          `REQUEST has no "${field}" in a handler, because it is the Handling of the attempt and no HTTP request. ` +
            "Put the value into the event's payload, and read it from REQUEST.delivery.payload.",
        );
      },
    },
  ]),
);

/** Whether Nest creates one instance of a provider for the whole application. */
export const isSingleton = (provider: ProviderWrapper): boolean =>
  !provider.isTransient && provider.isDependencyTreeStatic();

/**
 * Returns the function that calls a method of a handler's class. It looks the method up for each call, so that spies
 * and decorators that wrap it later take effect.
 *
 * @param provider undefined for a handler that a library brings
 */
export function callerOf(instance: object, method: string | symbol, provider?: ProviderWrapper): MethodCall {
  // Nest knows a provider's dependencies only once it has resolved them, and handlers can be discovered before that.
  return (payload, handling) =>
    !provider || isSingleton(provider)
      ? (instance as Methods)[method]!(payload, handling)
      : resolveForAttempt(provider, handling).then((created) => created[method]!(payload, handling));
}

/** Creates a provider and its request-scoped dependencies in a new context, whose `REQUEST` is `handling`. */
function resolveForAttempt({ host, token }: ProviderWrapper, handling: Handling<unknown>): Promise<Methods> {
  const contextId = ContextIdFactory.create();
  // `ContextIdFactory.getByRequest` finds the context under this key, as it does for an HTTP request.
  Object.defineProperties(handling, { ...refusedFields, [REQUEST_CONTEXT_ID]: { value: contextId } });
  const moduleRef = host!.getProviderByKey<ModuleRef>(ModuleRef).instance;
  moduleRef.registerRequestByContextId(handling, contextId);
  return moduleRef.resolve(token, contextId, { strict: true });
}
