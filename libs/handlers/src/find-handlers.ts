import type { DiscoveryService } from '@nestjs/core';
import { OptionPath, formatForError } from '../../options/src';
import {
  adviceForJobOption,
  type DeclaredLane,
  type DeliveryEvent,
  eventDestination,
  inboxDestination,
  type Isolation,
  builtInEventKey,
  laneSettingNames,
  moduleNameToken,
  reactionType,
  type ResolvedOptions,
  type Schedule,
  scheduleDestination,
  tickType,
} from '../../queue/src';
import type { InboxSelection } from './delivery-event';
import { HandlerDefinitionError } from './errors';
import {
  type HandlerDeclaration,
  type DeliveryHandlerOptions,
  deliveryHandlerKind,
  type HandlerKind,
  handlerOptions,
  declaredHandlers,
} from './handler.decorator';
import { callerOf, type HandlerProvider, isSingleton, type MethodCall, type ProviderWrapper } from './handler-instance';
import { ReactionEvent, readReactionEvent } from './reaction-event';
import { readSchedule, Scheduled } from './scheduled';

/** An event, or messages of the inbox, that a handler listens to. */
export interface Source {
  readonly type: string | undefined;
  readonly messages: InboxSelection | undefined;
  /**
   * The destination of the handler's deliveries from this source. It names the source, so a payload can't reach a
   * handler that now expects another one.
   */
  readonly destination: string;
  /** The destination whose deliveries the handler reacts to, if the source is a `gaveUp` or an `emailSent`. */
  readonly reactsTo?: string;
  /** Set if the source is an event of the package, and not the application's own event of that type. */
  readonly isBuiltInEvent?: true;
  /** The function that `deliveryEvent` has returned, if the source is such an event. */
  readonly createEvent?: ((payload: unknown) => DeliveryEvent) | undefined;
}

/** A decorated method with its validated options. All of its sources have either a `type` or `messages`. */
export interface Handler {
  readonly name: string;
  /** The method as `Class.method`, for error messages. */
  readonly place: string;
  readonly sources: readonly Source[];
  /** The schedule of a scheduled handler, whose only source is its ticks. */
  readonly schedule: Schedule | undefined;
  /** Whether the application has named its schedule's time zone. */
  readonly hasTimeZone: boolean | undefined;
  /** The option `disabled` of its schedule. */
  readonly isDisabled: boolean | undefined;
  readonly lane: DeclaredLane;
  readonly transactional: boolean;
  readonly isolation: Isolation | undefined;
  readonly orderingKey: ((payload: unknown) => unknown) | undefined;
  readonly latestOnly: ((payload: unknown) => unknown) | undefined;
  readonly dedupeKey: ((payload: unknown) => unknown) | undefined;
  readonly dedupeUntil: DeliveryHandlerOptions['dedupeUntil'];
  /** Whether tenants share the keys of `dedupeKey` and `latestOnly`. */
  readonly keys: DeliveryHandlerOptions['keys'];
  /** How long after the event the handler runs, in ms. */
  readonly delay: number | undefined;
  readonly notBefore: ((payload: unknown) => unknown) | undefined;
  readonly tenant: ((payload: unknown) => unknown) | undefined;
  /** Whether the option `tenant` is `'all'`, which lets customers share a call. Nothing is stored for it. */
  readonly mixesTenants: boolean;
  readonly priority: ((payload: unknown) => unknown) | undefined;
  readonly perSecond: number | undefined;
  readonly perSecondPerTenant: number | undefined;
  readonly globalConcurrency: number | undefined;
  /** The most payloads per call. If it is set, `call` takes a list. */
  readonly batchSize: number | undefined;
  /** Whether several retries may share a call. It is set if `batchSize` is. */
  readonly batchRetries: boolean | undefined;
  /** How long after its event or scheduled time a delivery counts as late, in ms. */
  readonly lateAfter: number | undefined;
  readonly recipient: ((payload: unknown) => unknown) | undefined;
  /** Returns a delivery's own subject, beside that of its event. Only a built-in handler can have it. */
  readonly subject?: ((payload: any) => string | undefined) | undefined;
  readonly module: string | undefined;
  readonly call: MethodCall;
}

/** A handler that a library brings. It is no provider, so it exists as soon as the library has registered it. */
export interface BuiltInHandler extends HandlerDeclaration, Pick<Handler, 'subject'> {
  readonly instance: object;
}

/**
 * Finds and validates the handlers of one kind that belong to a `DeliveriesModule`, and returns them by name.
 *
 * @throws HandlerDefinitionError
 */
export function findHandlers(
  discovery: DiscoveryService,
  { name: module, handlers }: Partial<Pick<ResolvedOptions, 'name' | 'handlers'>>,
  kind = deliveryHandlerKind,
  builtIn?: BuiltInHandler,
): Map<string, Handler> {
  const providers = [...discovery.getProviders(), ...discovery.getControllers()];
  const modules = providers.filter(({ token }) => token === moduleNameToken).map(({ instance }) => instance as unknown);
  const found = new Map<string, Handler>();
  if (builtIn) {
    const handler = buildHandler(builtIn, builtIn.instance.constructor.name, builtIn.instance, kind);
    found.set(handler.name, { ...handler, subject: builtIn.subject });
  }
  // `useExisting` and factories can provide one instance under several tokens.
  const seen = new Set<unknown>();
  for (const provider of providers) {
    const prototype = decoratedPrototypeOf(provider, kind);
    if (!prototype || provider.isAlias || (provider.instance && seen.has(provider.instance))) continue;
    seen.add(provider.instance);
    const className = prototype.constructor.name;
    for (const declared of declaredHandlers(prototype, kind)) {
      const handler = buildHandler(declared, className, (provider.instance as object | null) ?? prototype, kind, {
        provider,
        request: handlers?.request,
      });
      if (!modules.includes(handler.module)) throw unknownModuleError(handler, kind);
      if (handler.module !== module) continue;
      const other = found.get(handler.name);
      if (other) throw duplicateNameError(handler, other, kind);
      found.set(handler.name, handler);
    }
  }
  return found;
}

/**
 * Returns the prototype on which a provider declares handlers: that of its instance, of the class that Nest
 * instantiates later, or of the token for which a factory runs in each request. A mock has none of these, and so has no
 * handlers.
 */
export function decoratedPrototypeOf(provider: ProviderWrapper, kind: HandlerKind): object | undefined {
  const { instance, metatype, token } = provider;
  const isDecorated = (candidate: unknown): candidate is object =>
    typeof candidate === 'object' && !!candidate && declaredHandlers(candidate, kind).length > 0;
  const candidates: unknown[] = [instance && Object.getPrototypeOf(instance), metatype?.prototype];
  const ofToken: unknown = provider.isFactory && typeof token === 'function' && token.prototype;
  return candidates.find(isDecorated) ?? (isDecorated(ofToken) && !isSingleton(provider) ? ofToken : undefined);
}

/** Pairs of options that contradict each other, with the reason and what to do. */
const contradictions = [
  ['delay', 'notBefore', 'both say when it runs. Add the delay to the date that notBefore returns'],
  ['latestOnly', 'orderingKey', 'orderingKey runs every event of a key, and latestOnly only the newest. Remove one'],
  ['dedupeKey', 'latestOnly', 'dedupeKey keeps the first event of a key, and latestOnly the newest. Remove one'],
  ['delay', 'orderingKey', 'a scheduled event would block its key. Remove one, or use latestOnly'],
  ['notBefore', 'orderingKey', 'a scheduled event would block its key. Remove one, or use latestOnly'],
  ['priority', 'tenant', 'tenants take turns, and priorities do not. Remove one, or give urgent work its own handler'],
  ['batchSize', 'orderingKey', 'each event of a key must succeed before the next one starts. Remove one'],
  ['batchSize', 'latestOnly', 'the events of each key run one at a time. Remove one'],
] as const;

/**
 * Validates one use of a handler decorator, and builds the handler from it.
 *
 * @throws HandlerDefinitionError
 */
function buildHandler(
  { method, event, options: declaredOptions }: HandlerDeclaration,
  className: string,
  instance: object,
  kind: HandlerKind,
  provided?: HandlerProvider,
): Handler {
  const options: Partial<DeliveryHandlerOptions<never>> = declaredOptions ?? {};
  const place = `${className}.${String(method)}`;
  const subject =
    typeof options.name === 'string'
      ? `Handler ${formatForError(options.name)} (${place})`
      : `@${kind.decorator} on ${place}`;
  const optionPath = new OptionPath(subject, HandlerDefinitionError);
  refuseJobOptions(options, subject);
  const { tenant, ...others } = optionPath.read(handlerOptions, options, undefined, laneSettingNames);
  const read = { ...others, tenant: tenant === 'all' ? undefined : tenant, mixesTenants: tenant === 'all' };
  const sources = parseSources(event, read.name, subject);
  const { schedule, hasTimeZone, isDisabled } =
    event instanceof Scheduled ? readSchedule(event, options, definitionErrorThrower(subject)) : {};
  if (read.recipient && sources.some(({ messages }) => messages)) {
    throw new HandlerDefinitionError(
      `${subject}: recipient is only for recorded events, not for received(…). Remove it.`,
    );
  }
  if (read.batchSize && sources.some(({ messages }) => messages)) {
    throw new HandlerDefinitionError(
      `${subject}: batchSize is only for recorded events, not for received(…). Remove it, or record an event for each message.`,
    );
  }
  if (read.batchRetries && !read.batchSize) {
    throw new HandlerDefinitionError(
      `${subject}: batchRetries is only for a @DeliveryHandler with batchSize. Add that, or remove it.`,
    );
  }
  if (read.dedupeKey) checkDedupedSources(sources, event instanceof Scheduled, subject);
  if (read.perSecondPerTenant && !read.tenant) {
    throw new HandlerDefinitionError(
      `${subject}: perSecondPerTenant needs a tenant function, such as tenant: (event) => event.shopId. Add one, or write perSecond for a single rate.`,
    );
  }
  if (read.dedupeUntil && !read.dedupeKey) {
    throw new HandlerDefinitionError(
      `${subject}: dedupeUntil is only for a handler with dedupeKey. Add that, or remove it.`,
    );
  }
  if (read.isolation && !read.transactional) {
    throw new HandlerDefinitionError(
      `${subject}: isolation is only for a @DeliveryHandler with transactional: true. Add that, or remove it.`,
    );
  }
  if (schedule && read.priority) {
    throw new HandlerDefinitionError(
      `${subject}: priority cannot be combined with scheduled(…), because only one tick waits at a time. Remove it.`,
    );
  }
  for (const [one, other, reason] of contradictions) {
    if (read[one] !== undefined && read[other] !== undefined) {
      throw new HandlerDefinitionError(`${subject}: ${one} cannot be combined with ${other}, because ${reason}.`);
    }
  }
  checkKeys(read, subject);
  if (kind === deliveryHandlerKind) requireBatchRetries(read, subject);
  if (typeof Reflect.get(instance, method) !== 'function') {
    throw new HandlerDefinitionError(`${subject}: this is not a method. Move the decorator to one.`);
  }
  // With one call at a time, the deliveries that arrive during a call form the next batch.
  const laneDefaults = read.batchSize ? { concurrency: options.concurrency ?? 1 } : {};
  return {
    ...read,
    ...(schedule && !read.orderingKey && { latestOnly: () => read.name }),
    place,
    sources,
    schedule,
    hasTimeZone,
    isDisabled,
    lane: {
      name: read.name,
      destinations: sources.map(({ destination }) => destination),
      title: `Handler "${read.name}"`,
      where: 'its @DeliveryHandler',
      endsAtTimeout: read.transactional,
      place: optionPath,
      settings: { ...Object.fromEntries(laneSettingNames.map((name) => [name, options[name]])), ...laneDefaults },
    },
    call: callerOf(read.name, instance, method, provided),
  };
}

/**
 * Throws unless a handler says whether its tenants share keys, exactly if that matters. There is no default, because a
 * tenant may be a customer with its own ids, or only a provider.
 */
function checkKeys(options: Pick<Handler, 'keys' | 'tenant' | 'dedupeKey' | 'latestOnly'>, subject: string): void {
  const refuse = definitionErrorThrower(subject);
  const keyOption = options.tenant && (['dedupeKey', 'latestOnly'] as const).find((name) => options[name]);
  if (keyOption && !options.keys) {
    refuse(
      `tenant with ${keyOption} needs keys. Write keys: 'perTenant' if two tenants can have the same key, such as an ` +
        "order number. Write keys: 'shared' if a key means the same for all tenants, or to match the keys that are already stored",
    );
  }
  if (!keyOption && options.keys) {
    refuse(
      'keys is only for a handler with a tenant function and dedupeKey or latestOnly. Ordering keys are always shared. Remove it',
    );
  }
}

/** Throws if a handler with `batchSize` doesn't say whether retries share calls. Either default could harm it. */
function requireBatchRetries(
  { batchSize, batchRetries }: Pick<Handler, 'batchSize' | 'batchRetries'>,
  subject: string,
): void {
  if (batchSize === undefined || batchRetries !== undefined) return;
  definitionErrorThrower(subject)(
    'batchSize needs batchRetries. Write batchRetries: true, so that retries share calls too. If the method expects one ' +
      `payload in a retry, write batchRetries: false. A failed batch then takes up to ${batchSize} calls`,
  );
}

/** Throws if a handler with `dedupeKey` listens to anything but the events that the application records. */
function checkDedupedSources(sources: readonly Source[], isScheduled: boolean, subject: string): void {
  const refuse = (source: string, reason: string): never =>
    definitionErrorThrower(subject)(`dedupeKey cannot be combined with ${source}, because ${reason}`);
  const advice = 'Remove it, or let this handler record an event for another one that has the key';
  if (isScheduled) refuse('scheduled(…)', 'each tick is recorded only once. Remove it');
  if (sources.some(({ messages }) => messages)) refuse('received(…)', `the inbox drops repeats by their id. ${advice}`);
  if (sources.some(({ reactsTo }) => reactsTo)) {
    refuse('gaveUp(…) or emailSent(…)', `a worker records those events without the handler's options. ${advice}`);
  }
}

/**
 * Throws with specific advice if a handler has an option of another job queue. The usual "did you mean" would rarely
 * suggest the right one.
 */
function refuseJobOptions(options: object, subject: string): void {
  for (const name of Object.keys(options)) {
    const advice = Object.hasOwn(handlerOptions, name) ? undefined : adviceForJobOption(name);
    if (advice) definitionErrorThrower(subject)(`there is no option "${name}". ${advice}`);
  }
}

/** Returns a function that throws a `HandlerDefinitionError` whose message begins with `subject`. */
const definitionErrorThrower =
  (subject: string) =>
  (problem: string): never => {
    throw new HandlerDefinitionError(`${subject}: ${problem}.`);
  };

/** Validates the first argument of a handler's decorator, and returns the events, schedule or messages in it. */
function parseSources(argument: unknown, name: string, subject: string): Source[] {
  if (argument instanceof Scheduled) {
    return [{ type: tickType, messages: undefined, destination: scheduleDestination(name) }];
  }
  const refuse = definitionErrorThrower(subject);
  const sources = (Array.isArray(argument) ? argument : [argument]).map((event: unknown): Source => {
    if (event instanceof Scheduled) {
      refuse('scheduled(…) cannot be in a list. Add a second decorator with another name to the method');
    }
    if (event instanceof ReactionEvent) {
      const { trigger } = event;
      const reactsTo = readReactionEvent(
        event,
        (...inner) => parseSources(...inner, `${subject}, in ${trigger}`),
        refuse,
      );
      const type = reactionType(trigger, reactsTo);
      return { type, messages: undefined, destination: eventDestination(name, type), reactsTo };
    }
    if (typeof event === 'string' && /^@|\* /.test(event)) {
      refuse(`the cron expression ${formatForError(event)} needs scheduled(…) around it`);
    }
    const { type, sender } = Object(event) as { type?: unknown; sender?: unknown };
    if (typeof event === 'function' && typeof type === 'string') {
      const createEvent = event as Source['createEvent'];
      const source = { type, messages: undefined, destination: eventDestination(name, type), createEvent };
      return builtInEventKey in event ? { ...source, isBuiltInEvent: true } : source;
    }
    if (typeof sender === 'string') {
      return { type: undefined, messages: event as InboxSelection, destination: inboxDestination(name, sender) };
    }
    const advice =
      event === undefined ? 'Check for a circular import' : "Write, for example, deliveryEvent('order_paid')";
    return refuse(
      `the first argument must come from deliveryEvent(…) or received(…); got ${formatForError(event)}. ${advice}`,
    );
  });
  if (sources.length === 0) refuse('the list of events is empty. Add one');
  // The ordering keys of the inbox are stored as digests, so they would never equal those of events.
  if (new Set(sources.map(({ messages }) => !messages)).size > 1) {
    refuse(
      'a list can have either recorded events or received(…). Let another handler record an event for the message',
    );
  }
  const names = sources.map(({ type, messages }) =>
    messages ? `${messages.kind ?? 'everything'} from ${messages.sender}` : type,
  );
  const twice = names.find((candidate, index) => names.indexOf(candidate) < index);
  if (twice !== undefined) refuse(`the list has ${formatForError(twice)} twice. Remove one`);
  return sources;
}

/** The senders whose messages a handler gets. */
export const sendersOf = ({ sources }: Handler): string[] => [
  ...new Set(sources.flatMap(({ messages }) => messages?.sender ?? [])),
];

/** Creates the error for a handler whose option `module` names no `DeliveriesModule`. */
const unknownModuleError = ({ place, module }: Handler, { decorator }: HandlerKind): Error =>
  new HandlerDefinitionError(
    `${place} is a handler of the DeliveriesModule ${module === undefined ? 'without a name' : `named ${formatForError(module)}`}, which does not ` +
      `exist. Correct the option module in @${decorator}.`,
  );

/** Creates the error for two handlers with the same name. */
const duplicateNameError = ({ name, place }: Handler, other: Handler, { decorator }: HandlerKind): Error =>
  new HandlerDefinitionError(
    place === other.place
      ? `${place} is declared twice as the handler "${name}". Provide its class in one module only, and give each @${decorator} its own name.`
      : `${place} and ${other.place} are both handlers named "${name}". Rename one, because each would get the deliveries of the other. To handle several events in one order, give one method a list of them.`,
  );
