/** The name of the Nest lifecycle hook that is postponed. */
const hook = 'onApplicationShutdown';

/** A module in Nest's container. */
interface ModuleEntry {
  readonly instance: unknown;
  readonly providers: ReadonlyMap<unknown, { readonly instance: unknown; readonly isAlias: boolean }>;
}

/** An `onApplicationShutdown` hook, bound to its instance. */
type Shutdown = (signal?: string) => Promise<void>;

/**
 * Hides a module's `onApplicationShutdown` hooks from Nest. The returned function calls them as Nest would: the
 * providers' first.
 */
export function postponeShutdown({ instance: module, providers }: ModuleEntry): Shutdown {
  const instances = [...providers.values()].filter(({ isAlias }) => !isAlias).map(({ instance }) => instance);
  const ofProviders = instances.filter((instance) => instance !== module).map(hide);
  const ofModule = hide(module);
  return async (signal) => {
    await Promise.all(ofProviders.map(async (call) => call?.(signal)));
    await ofModule?.(signal);
  };
}

/** Removes `onApplicationShutdown` from an instance, and returns a function that restores and calls it. */
function hide(instance: unknown): Shutdown | undefined {
  const method: unknown = Object(instance)[hook];
  if (typeof method !== 'function' || !Reflect.set(instance as object, hook, undefined)) return undefined;
  return async (signal) => {
    Reflect.set(instance as object, hook, method);
    await method.call(instance, signal);
  };
}
