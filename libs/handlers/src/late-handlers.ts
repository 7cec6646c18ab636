import type { ModulesContainer } from '@nestjs/core';
import type { KnownHandlers } from '../../queue/src';
import { HandlerDefinitionError } from './errors';
import { decoratedPrototypeOf } from './find-handlers';
import { declaredHandlers, handlerKinds } from './handler.decorator';

/** A handler whose module was loaded after the start. */
interface LateHandler {
  readonly channel: string;
  readonly name: string;
  readonly className: string;
  readonly method: string;
  /** What the handler listens to: events with a `type`, or messages with a `sender`. */
  readonly sources: readonly Partial<Record<'type' | 'sender', unknown>>[];
}

/**
 * Finds the handlers in modules that `LazyModuleLoader` has loaded after the start, and which therefore never run here.
 * Nest calls no hook for such a module, so the first chance to refuse one is the recording of its event. A handler that
 * a worker runs through a subscription misses nothing, so an API may load its module late.
 */
export class LateHandlers {
  /** The ids of the modules that the start has searched. Undefined until then. */
  private searchedModules: ReadonlySet<string> | undefined;
  /** The result of the last search, and how many providers and controllers it has covered. */
  private cache: { readonly providerCount: number; readonly handlers: readonly LateHandler[] } | undefined;

  /** @param moduleName the name of the `DeliveriesModule` */
  constructor(
    private readonly modules: ModulesContainer,
    private readonly known: KnownHandlers,
    private readonly moduleName: string | undefined,
  ) {}

  /** Notes that the list of handlers is final. */
  start(): void {
    this.searchedModules = new Set(this.modules.keys());
  }

  classNames(): string[] {
    return this.all().map(({ className }) => className);
  }

  /**
   * Throws if a late handler would miss an event of this `type`, or a message of this `sender`.
   *
   * @throws HandlerDefinitionError
   */
  refuse(field: 'type' | 'sender', value: string): void {
    const late = this.all().find(({ sources }) => sources.some((source) => source[field] === value));
    if (!late) return;
    throw new HandlerDefinitionError(
      `Handler "${late.name}" (${late.className}.${late.method}) was loaded after startup, so it would never run. ` +
        'Import its module in the root module, not with LazyModuleLoader.',
    );
  }

  /** Returns the late handlers, each with the sources that it would miss. */
  private all(): LateHandler[] {
    return this.search().flatMap((handler) => {
      const sources = handler.sources.filter(({ type }) => !this.known.getsEventsElsewhere(handler, type));
      return sources.length > 0 ? { ...handler, sources } : [];
    });
  }

  private search(): readonly LateHandler[] {
    const { modules, searchedModules } = this;
    if (!searchedModules || modules.size === searchedModules.size) return [];
    // Nest adds a module before its providers, so the number of modules doesn't show that the last search still holds.
    const providers = [...modules]
      .filter(([id]) => !searchedModules.has(id))
      .flatMap(([, module]) => [...module.providers.values(), ...module.controllers.values()]);
    if (this.cache?.providerCount !== providers.length) {
      this.cache = { providerCount: providers.length, handlers: providers.flatMap((one) => this.handlersOf(one)) };
    }
    return this.cache.handlers;
  }

  /** Returns a provider's handlers, except those that the start has found in another module. */
  private handlersOf(provider: Parameters<typeof decoratedPrototypeOf>[0]): LateHandler[] {
    return [...handlerKinds].flatMap((kind) => {
      const prototype = decoratedPrototypeOf(provider, kind);
      if (!prototype) return [];
      return declaredHandlers(prototype, kind).flatMap(({ method, event, options }) => {
        const { name = '', module } = options ?? {};
        if (module !== this.moduleName || this.known.find(kind.channel, name)) return [];
        const sources = [event].flat().map((source): LateHandler['sources'][number] => Object(source));
        return { channel: kind.channel, name, className: prototype.constructor.name, method: String(method), sources };
      });
    });
  }
}
