import { ContextIdFactory, type ContextId, type ModuleRef } from '@nestjs/core';
import { REQUEST_CONTEXT_ID } from '@nestjs/core/router/request/request-constants';
import { isObject } from '../../options/src';
import type { Handling } from './handler.decorator';

/** The properties that `await` and `JSON.stringify` look for in any object. */
const languageLookups = new Set(['then', 'toJSON']);

/**
 * Creates the `REQUEST` of an attempt. Reading a field that it lacks throws, because `request.user?.tenantId` would
 * otherwise drop the filter of a query in silence.
 *
 * @param supplied the result of `handlers.request`
 */
export function createRequest(handling: Handling<unknown>, supplied: unknown = {}): object {
  if (!isObject(supplied)) {
    const found = supplied === null ? 'null' : typeof supplied;
    throw new TypeError(`handlers.request must return an object such as { user, headers }; got ${found}.`);
  }
  // The signal stays a getter, because a handler that has taken it runs again after an abort.
  const fields = Object.defineProperty({ ...handling, ...supplied }, 'signal', { get: () => handling.signal });
  return new Proxy(fields, {
    get(target, key) {
      if (typeof key === 'symbol' || key in target || languageLookups.has(key)) return Reflect.get(target, key);
      throw new TypeError(
        `REQUEST has no "${key}", because a handler runs outside an HTTP request. Return it from the option ` +
          `handlers.request, as in ({ payload }) => ({ ${key}: … }). If there is none, return ${key}: undefined.`,
      );
    },
  });
}

/**
 * Opens the context of an attempt's `REQUEST` as Nest's router does, so that the application's `ContextIdStrategy`
 * chooses its durable providers.
 *
 * @param isTreeDurable whether the handler's class outlives the attempt
 */
export function openContext(moduleRef: ModuleRef, request: object, isTreeDurable: boolean): ContextId {
  // By default, Nest would look for Fastify's `raw`. Later calls find the context before that.
  const contextId = ContextIdFactory.getByRequest(request, []);
  Object.defineProperty(request, REQUEST_CONTEXT_ID, { value: contextId });
  const isShared = isTreeDurable && contextId.getParent !== undefined;
  moduleRef.registerRequestByContextId(
    isShared ? contextId.payload : Object.assign(request, contextId.payload),
    contextId,
  );
  return contextId;
}
