import { Injectable, type Type } from '@nestjs/common';
import { DiscoveryService } from '@nestjs/core';
import { OptionPath, formatForError } from '../../../../options/src';
import { requireLeaseOverTimeout, type ResolvedSettings } from '../../core/options/channel-settings';
import { handlersChannel } from '../../core/delivery/handler-rows';
import { retry } from '../../core/delivery/outcome';
import { ChannelDefinitionError, DeliveriesOptionsError, UnknownChannelError } from '../../core/errors';
import {
  adminPathToken,
  moduleNameToken,
  requireUniqueModuleName,
  requireUniqueAdminPaths,
} from '../../core/options/module-name';
import { Queue } from '../../database/queue';
import type { ResolvedOptions } from '../../core/options/resolved-options';
import { type DecoratedClass, findChannelClass } from './channel-classes';
import { requireNameAndMethods, resolveSettings } from './channel-definition';
import type { ChannelDescriber } from './channel-describer';
import { type DeclaredLane, serializeKnownWork, resolveLaneSettings } from './declared-lanes';
import { EarlyEvents, isCreated, type ProviderWrapper } from './early-events';
import { tuning } from './tuning';
import { type ChannelHandler, channelOptionsOf, type DeliveryChannelOptions } from './channel.decorator';

/** A channel of this application with its resolved settings. */
export interface Channel extends ResolvedSettings {
  readonly name: string;
  /** How long a delivery is worth sending, in ms. */
  readonly maxAge: number;
  /** The object with the channel's methods, such as `send`. */
  readonly instance: ChannelHandler;
  readonly className: string;
  /** Whether the channel was opened at run time, instead of declared by a class. */
  readonly opened: boolean;
  /** The lanes that the channel declares, by name. Each value is this channel with the lane's settings. */
  readonly lanes?: ReadonlyMap<string, Channel & { readonly declared: DeclaredLane }>;
  /** The concurrency limit in this process of each declared lane that has one. `setConcurrency` changes it. */
  readonly caps?: Map<string, number>;
  /** The declared lanes and destinations that the channel's claims may take, as JSON for their statements. */
  readonly knownWork?: string;
  /** Called when a claim has left out a destination that no declared lane has. */
  readonly onUnknown?: (destination: string) => void;
  /** The lane's declaration. Only the values of `lanes` have it. */
  readonly declared?: DeclaredLane;
}

/** Describes a module in an error message. */
const describeModule = (name: string | undefined): string =>
  name === undefined ? 'the DeliveriesModule without a name' : `the DeliveriesModule named ${formatForError(name)}`;

/** A placeholder for a channel that Nest has not created yet, so that its name and settings are already known. */
const placeholderHandler: ChannelHandler = { deliveries: () => [], send: () => Promise.resolve(retry('not_started')) };

/** A channel that a library adds without a decorated class. */
interface ChannelDeclaration extends Pick<Channel, 'instance' | 'onUnknown'> {
  readonly options: DeliveryChannelOptions;
  readonly lanes?: readonly DeclaredLane[];
}

/** Returns a library's channel, or undefined if the application doesn't need it. */
type DeclareChannel = () => ChannelDeclaration | undefined;

/** The members of a channel that describe its deliveries and receivers to operators. */
export type OperatorHooks = Pick<ChannelHandler, 'forOperators' | 'receiverNames'>;

/** The handlers that Nest has created after startup, for example with `LazyModuleLoader`. */
interface LateHandlers {
  classNames(): string[];
  /** Throws if one of them would miss an event of this type. */
  refuse(field: 'type', type: string): void;
}

/**
 * Finds all channels of the application among its providers, and looks them up. A factory may use the queue while Nest
 * is still creating providers, so the list stays provisional until {@link complete}.
 */
@Injectable()
export class ChannelRegistry {
  /** Set by the library of handlers. */
  lateHandlers: LateHandlers | undefined;
  private readonly options: ResolvedOptions;
  private readonly byName = new Map<string, Channel>();
  private readonly byClass = new Map<unknown, Channel>();
  /** The functions with which libraries declare their channels. Each discovery calls them again. */
  private readonly declarations: DeclareChannel[] = [];
  /** The names of the channels that were opened at run time and then closed. */
  private readonly closedNames = new Set<string>();
  /** The operator hooks of channels that this process doesn't have, by name. */
  private readonly absentChannelHooks = new Map<string, OperatorHooks>();
  /** The callbacks that run in {@link complete}. */
  private readonly onCompleteCallbacks: (() => void)[] = [];
  /** Whether all providers exist, so that the list of declared channels is final. */
  private isComplete = false;
  /** How many providers and controllers Nest had created at the last discovery. */
  private discoveredProviderCount: number | undefined;
  /** The names of the channel classes that Nest had not created at the last discovery. */
  private uncreatedClassNames: string[] = [];
  /** Guards against losing the deliveries of events that are recorded before all channels exist. */
  private readonly earlyEvents = new EarlyEvents();
  /** The cached result of {@link lateClasses}, with the number of providers for which it was computed. */
  private lateClassCache: { readonly providerCount: number; readonly names: readonly string[] } = {
    providerCount: 0,
    names: [],
  };

  constructor(
    private readonly discovery: DiscoveryService,
    { options }: Queue,
  ) {
    this.options = options;
    this.earlyEvents.require(() => this.uncreatedClassNames[0]);
  }

  /**
   * Adds a channel without a decorated class. A provider that calls this must set the static property
   * `declaresChannels` to true.
   *
   * @param channel may be called again while Nest creates providers; the last result counts
   * @param findMissing see {@link EarlyEvents.require}
   */
  declare(channel: DeclareChannel, findMissing?: () => string | undefined): void {
    this.declarations.push(channel);
    this.discoveredProviderCount = undefined;
    if (findMissing) this.earlyEvents.require(findMissing);
  }

  /**
   * Makes the list of channels final, and checks the options that name channels. Call it when all providers exist.
   *
   * @throws DeliveriesOptionsError for a configured channel that doesn't exist, and the errors of {@link discover}
   */
  complete(): void {
    this.discover();
    this.isComplete = true;
    // Nest will never create the classes that are still missing. Another search throws the error that says why.
    if (this.uncreatedClassNames.length > 0) this.scanProviders(this.discovery.getProviders());
    this.requireKnownChannels('run', this.options.run ?? []);
    this.requireKnownChannels('channels', Object.keys(this.options.channels));
    this.earlyEvents.refuseMissedEvents((type) => this.eventReceiverNames(type));
    for (const work of this.onCompleteCallbacks.splice(0)) work();
  }

  /** Runs `work` once the list of channels is final: now, or in {@link complete}, where an error stops startup. */
  whenComplete(work: () => void): void {
    if (this.isComplete) work();
    else this.onCompleteCallbacks.push(work);
  }

  /**
   * Checks that no channel or handler would miss an event of this type, because Nest has not created it yet, or has
   * created it after startup.
   *
   * @throws ChannelDefinitionError, HandlerDefinitionError
   */
  checkReceiversOf(type: string): void {
    if (this.isComplete) this.lateHandlers?.refuse('type', type);
    else this.earlyEvents.admit(type, this.eventReceiverNames(type));
  }

  /**
   * Finds and checks the channels, unless no provider was created since the last call.
   *
   * @throws ChannelDefinitionError that names the class
   * @throws DeliveriesOptionsError for invalid settings, and for two modules with the same name or conflicting routes
   */
  discover(): void {
    if (this.isComplete) return;
    const providers = this.discovery.getProviders();
    const created = [...providers, ...this.discovery.getControllers()].filter(isCreated).length;
    if (created === this.discoveredProviderCount) return;
    // This is set before the search, because declarations ask for the channels found so far.
    this.discoveredProviderCount = created;
    try {
      this.scanProviders(providers);
    } catch (error) {
      // The caller may catch the error, so the next call must throw it again and stop the start.
      this.discoveredProviderCount = undefined;
      throw error;
    }
  }

  /** Returns the names of the handlers of an event type, and of the other channels that get events. */
  private eventReceiverNames(type: string): string[] {
    const declared = [...this.byName.values()].filter(
      ({ opened, instance }) => !opened && !instance[tuning]?.ignoresEvents,
    );
    return declared.flatMap(({ name, instance }) => {
      const handlers = instance[tuning]?.handlers?.rules;
      if (!handlers) return name;
      return [...handlers].filter(([, { eventTypes }]) => eventTypes.includes(type)).map(([handler]) => handler);
    });
  }

  /** Rebuilds the list of declared channels from Nest's providers. Channels that were opened at run time stay. */
  private scanProviders(providers: readonly ProviderWrapper[]): void {
    this.byClass.clear();
    for (const { name, opened } of this.byName.values()) if (!opened) this.byName.delete(name);
    this.uncreatedClassNames = providers
      .filter((wrapper) => Object(wrapper.metatype).declaresChannels && !isCreated(wrapper))
      .filter(({ host }) => host?.providers.get(moduleNameToken)?.instance === this.options.name)
      .flatMap(({ metatype }) => metatype?.name ?? []);

    const modules = providers
      .filter(({ token }) => token === moduleNameToken)
      .map(({ instance }) => instance as string | undefined);
    requireUniqueModuleName(modules, this.options.name);
    const paths = providers.filter(({ token }) => token === adminPathToken).map(({ instance }) => instance as string);
    requireUniqueAdminPaths(paths);

    for (const wrapper of providers) this.addProvider(wrapper, modules);
    for (const declaration of this.declarations.flatMap((declare) => declare() ?? [])) this.addDeclared(declaration);
  }

  /** Registers a provider, if it is a channel of this module that is not registered yet. */
  private addProvider(wrapper: ProviderWrapper, modules: readonly (string | undefined)[]): void {
    const decorated = findChannelClass(wrapper);
    if (!decorated || this.byClass.has(decorated.target) || !this.belongsToThisModule(decorated, modules)) return;
    const { target } = decorated;
    if (!this.isComplete && !isCreated(wrapper)) {
      this.uncreatedClassNames.push(target.name);
      this.addDecorated(decorated, placeholderHandler);
      return;
    }
    if (wrapper.isTransient || !wrapper.isDependencyTreeStatic()) {
      throw new ChannelDefinitionError(
        `${target.name} is ${wrapper.isTransient ? 'transient' : 'request-scoped (or depends on something that is)'}, but a channel ` +
          'lives as long as the application. Make it and its dependencies singletons, and put data of a request into the draft.',
      );
    }
    this.addDecorated(decorated, wrapper.instance as ChannelHandler);
  }

  /** Returns all channels of this process, including those that were opened at run time. */
  all(): Channel[] {
    // A startup hook of the application may record deliveries before the hook of this module has run.
    this.discover();
    return [...this.byName.values()];
  }

  /** Returns the channel with this name, if this process has it. */
  get(name: string): Channel | undefined {
    this.discover();
    return this.byName.get(name);
  }

  /** Returns the names of all channels of this process. */
  names(): string[] {
    return this.all().map(({ name }) => name);
  }

  /**
   * Registers the operator hooks of a channel that this process doesn't have, so that it can still describe its
   * deliveries.
   */
  describeAbsent(name: string, hooks: OperatorHooks): void {
    this.absentChannelHooks.set(name, hooks);
  }

  /** Returns the hooks that describe a channel to operators, even if this process doesn't have the channel. */
  getOperatorHooks(name: string): OperatorHooks | undefined {
    return this.get(name)?.instance ?? this.absentChannelHooks.get(name);
  }

  /** Returns the object that describes and finds a channel's messages for operators, if the channel has one. */
  getDescriber(name: string): ChannelDescriber | undefined {
    return this.getOperatorHooks(name)?.forOperators;
  }

  /** Names of the channels that describe their deliveries or name their receivers. */
  describedNames(): string[] {
    return [...new Set([...this.names(), ...this.absentChannelHooks.keys()])].filter(
      (name) => this.getDescriber(name) !== undefined || this.getOperatorHooks(name)?.receiverNames !== undefined,
    );
  }

  /** Names of the channels whose cancelled deliveries may be retried. */
  revivableNames(): string[] {
    return this.all()
      .filter(({ revivesCancelled }) => revivesCancelled)
      .map(({ name }) => name);
  }

  /**
   * Returns a channel that was declared at startup. Channels that were opened later are left out, because they have
   * their own rules for deleting.
   *
   * @throws UnknownChannelError
   */
  getDeclared(name: string): Channel {
    const declared = this.all().filter(({ opened }) => !opened);
    const channel = declared.find((candidate) => candidate.name === name);
    if (channel) return channel;
    const known = declared.map((candidate) => candidate.name).join(', ') || 'none';
    throw new UnknownChannelError(
      `${formatForError(name)} is not a channel of this application. Known channels: ${known}.`,
    );
  }

  /**
   * The channel that a class declares.
   *
   * @throws UnknownChannelError
   */
  of(channelClass: Type): Channel {
    this.discover();
    const channel = this.byClass.get(channelClass);
    if (channel) return channel;
    const declared = typeof channelClass === 'function' ? channelOptionsOf(channelClass) : undefined;
    if (declared && declared.module !== this.options.name) {
      throw new UnknownChannelError(
        `${channelClass.name} is a channel of ${describeModule(declared.module)}, and this recorder is that of ${describeModule(this.options.name)}. Inject the ` +
          "other one, with deliveriesToken(DeliveryRecorder, 'name'), and pass it a transaction of that database.",
      );
    }
    throw new UnknownChannelError(
      `${channelClass?.name ?? String(channelClass)} is not a channel of this application. Decorate it with @DeliveryChannel and ` +
        'add it to the providers of a module that is imported at startup. Modules loaded by LazyModuleLoader are too late.',
    );
  }

  /**
   * Names of the classes of channels and handlers that Nest created after startup, for example with `LazyModuleLoader`.
   * Nothing is recorded or sent for them.
   */
  lateClasses(): readonly string[] {
    const providers = this.discovery.getProviders();
    if (providers.length !== this.lateClassCache.providerCount) {
      const late = providers
        .flatMap((wrapper) => findChannelClass(wrapper) ?? [])
        .filter(({ target, options }) => !this.byClass.has(target) && options.module === this.options.name);
      this.lateClassCache = {
        providerCount: providers.length,
        names: [...new Set(late.map(({ target }) => target.name))],
      };
    }
    return [...new Set([...this.lateClassCache.names, ...(this.lateHandlers?.classNames() ?? [])])];
  }

  /**
   * Adds a channel at run time.
   *
   * @param className class of the sender, for error messages
   * @throws ChannelDefinitionError, DeliveriesOptionsError
   */
  open(declared: DeliveryChannelOptions, instance: ChannelHandler, className: string): Channel {
    this.discover();
    const { workers, module: home } = declared;
    if (home !== undefined && home !== this.options.name) {
      throw new ChannelDefinitionError(
        `${className} opens a channel of ${describeModule(home)} in ${describeModule(this.options.name)}. Open it in the other module.`,
      );
    }
    // The option `run` can't name a channel that is opened later. Such a channel only runs here if it sets `workers`
    // itself.
    const runsElsewhere = this.options.passive || (this.options.run !== undefined && workers === undefined);
    return this.define(runsElsewhere ? { ...declared, workers: 0 } : declared, instance, className, { opened: true });
  }

  /** Sets a channel's `workers` to 0, so that this process no longer counts as running it. */
  removeWorkers(name: string): void {
    Object.assign(this.get(name)!, { workers: 0 });
  }

  /** Removes a channel that was opened at run time. */
  close(name: string): void {
    if (!this.byName.get(name)?.opened) return;
    this.byName.delete(name);
    this.closedNames.add(name);
  }

  /** Whether this process has closed the channel, and not opened it again. */
  isClosed(name: string): boolean {
    return this.closedNames.has(name) && !this.byName.has(name);
  }

  /**
   * Whether a channel class belongs to this `DeliveriesModule`, and not to another one of the application.
   *
   * @throws ChannelDefinitionError if the channel belongs to a module that doesn't exist, since its deliveries would
   *   never be sent
   */
  private belongsToThisModule({ target, options }: DecoratedClass, modules: readonly (string | undefined)[]): boolean {
    const { module: home } = options;
    if (modules.includes(home)) return home === this.options.name;
    throw new ChannelDefinitionError(
      `${target.name} is a channel of ${describeModule(home)}, which does not exist. Known modules: ` +
        `${modules.map(describeModule).join(', ')}. Correct the module in @DeliveryChannel, or give a DeliveriesModule that name.`,
    );
  }

  /** Registers the channel of a class that is decorated with `@DeliveryChannel`. */
  private addDecorated({ target, options }: DecoratedClass, instance: ChannelHandler): void {
    this.byClass.set(target, this.define(options, instance, target.name, { opened: false }));
  }

  /** Registers a channel that a library has declared, with the settings of its lanes. */
  private addDeclared({ options, instance, lanes, onUnknown }: ChannelDeclaration): void {
    const defined = this.define(options, instance, instance.constructor.name, {
      opened: false,
      renewsLease: lanes !== undefined,
    });
    if (!lanes) {
      this.byClass.set(instance.constructor, defined);
      return;
    }
    const resolved = lanes.map((declared) => ({ ...resolveLaneSettings(declared, defined, defined.name), declared }));
    const byName = new Map(resolved.map((lane) => [lane.declared.name, lane]));
    const caps = new Map<string, number>();
    for (const { declared, cap } of resolved) if (cap !== undefined) caps.set(declared.name, cap);
    const channel = { ...defined, lanes: byName, caps, knownWork: serializeKnownWork(defined, resolved), onUnknown };
    this.byName.set(channel.name, channel);
    this.byClass.set(instance.constructor, channel);
  }

  /**
   * Validates a channel's name, methods and settings, and registers it by name.
   *
   * @param options.renewsLease whether long attempts renew their lease, so that it needn't outlast `sendTimeout`
   */
  private define(
    declared: DeliveryChannelOptions,
    instance: ChannelHandler,
    className: string,
    { opened, renewsLease = false }: { readonly opened: boolean; readonly renewsLease?: boolean },
  ): Channel {
    const subject = `Channel class ${className}`;
    const { name, module: _home, ...settings } = declared;
    requireNameAndMethods(subject, name, instance);
    const other = this.byName.get(name);
    if (other) {
      throw new ChannelDefinitionError(
        `${className} and ${other.className} are both channels named "${name}". Rename one, because each would send the deliveries of the other.`,
      );
    }
    const channel = { ...resolveSettings(this.options, subject, name, settings), name, instance, className, opened };
    if (!renewsLease) requireLeaseOverTimeout(new OptionPath(subject, DeliveriesOptionsError), channel);
    this.byName.set(name, channel);
    return channel;
  }

  /** Throws a `DeliveriesOptionsError` if the option `run` or `channels` names a channel that doesn't exist. */
  private requireKnownChannels(option: string, names: readonly string[]): void {
    const unknown = names.find((name) => !this.byName.has(name));
    if (unknown === undefined) return;
    if (this.byName.get(handlersChannel)?.lanes?.has(unknown)) {
      const entries =
        option === 'run' ? `'*': { concurrency: 0 }, '${unknown}': { concurrency: 2 }` : `'${unknown}': { … }`;
      throw new DeliveriesOptionsError(
        `DeliveriesModule: ${option} takes channels, but "${unknown}" is a handler. To ${option === 'run' ? 'run only' : 'configure'} that ` +
          `handler, write handlers: { byName: { ${entries} } }.`,
      );
    }
    const known = [...this.byName.keys()].join(', ') || 'none';
    throw new DeliveriesOptionsError(
      `DeliveriesModule: ${option} names channel "${unknown}", which no class of this application declares. Known channels: ${known}. Correct the name.`,
    );
  }
}
