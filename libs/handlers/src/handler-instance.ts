import { type DiscoveryService, ModuleRef } from '@nestjs/core';
import type { RequestOfHandler } from '../../queue/src';
import type { Handling } from './handler.decorator';
import { createRequest, openContext } from './handler-request';

/** Nest's wrapper of a provider or controller, as `DiscoveryService` returns it. */
export type ProviderWrapper = ReturnType<DiscoveryService['getProviders']>[number];

/** Calls the method of a handler. */
export type MethodCall = (payload: unknown, handling: Handling<unknown>) => unknown;

/** An instance of a class with handlers. */
type Methods = Record<string | symbol, MethodCall>;

/** What Nest needs to create a handler's class for an attempt. */
export interface HandlerProvider {
  readonly provider: ProviderWrapper;
  /** The option `handlers.request`. */
  readonly request: RequestOfHandler | undefined;
}

/** Whether Nest creates one instance of a provider for the whole application. */
export const isSingleton = (provider: ProviderWrapper): boolean =>
  !provider.isTransient && provider.isDependencyTreeStatic();

/**
 * Returns the function that calls a method of a handler's class. It looks the method up for each call, so that spies
 * and decorators that wrap it later take effect.
 *
 * @param provided undefined for a handler that a library brings
 */
export function callerOf(
  name: string,
  instance: object,
  method: string | symbol,
  provided?: HandlerProvider,
): MethodCall {
  // Nest knows a provider's dependencies only once it has resolved them, and handlers can be discovered before that.
  return (payload, handling) =>
    !provided || isSingleton(provided.provider)
      ? (instance as Methods)[method]!(payload, handling)
      : resolveForAttempt(name, provided, payload, handling).then((created) => created[method]!(payload, handling));
}

/** Creates a provider and its request-scoped dependencies for one attempt. */
async function resolveForAttempt(
  handler: string,
  { provider, request }: HandlerProvider,
  argument: unknown,
  handling: Handling<unknown>,
): Promise<Methods> {
  const moduleRef = provider.host!.getProviderByKey<ModuleRef>(ModuleRef).instance;
  // A class that is only transient has no `REQUEST`.
  if (provider.isDependencyTreeStatic()) return moduleRef.resolve(provider.token, undefined, { strict: true });
  const { delivery, attempt, event, message } = handling;
  // A batch's argument is a list, but its event has the first payload.
  const payload = event ? event.payload : argument;
  const supplied = await request?.({ handler, payload, delivery, attempt, event, message });
  const contextId = openContext(moduleRef, createRequest(handling, supplied), provider.isDependencyTreeDurable());
  return moduleRef.resolve(provider.token, contextId, { strict: true });
}
