import {
  byDefault,
  count,
  type Duration,
  duration,
  flag,
  like,
  oneOf,
  required,
  type Rule,
  text,
} from '../../options/src';
import { type ChannelSettings, type Delivery, handlerLimits, handlersChannel, type Isolation } from '../../queue/src';
import type { EventOrList, Handled, PayloadOf, PayloadOfAny, StoredEvent } from './delivery-event';
import { HandlerDefinitionError } from './errors';

/** The second parameter of a handler. `Tx` is the transaction type of your database client. */
export interface Handling<Tx = undefined> {
  /** The transaction that commits together with the delivery's success, if the handler has `transactional: true`. */
  readonly tx: Tx;
  /**
   * Aborts after `sendTimeout`, at a cancel, and at the end of the grace period when the application shuts down. A
   * handler that may have stopped because of this runs again, unless it returns an outcome such as `succeeded()`.
   */
  readonly signal: AbortSignal;
  /** The delivery being handled. Its `id` is the same on every attempt, so it can serve as an idempotency key. */
  readonly delivery: Delivery;
  /** Number of the attempt, from 1. Early retries after an outage don't count, but a retry never has 1. */
  readonly attempt: number;
  /** The recorded event, if the handler runs for one. `orderPaid.is(event)` gives its payload a type. */
  readonly event?: StoredEvent | undefined;
  /**
   * The inbox message, if the handler runs for one: the sender's id of it, its kind, and the headers of a broker's
   * message or those from `verify`.
   */
  readonly message?:
    | { readonly id: string; readonly kind: string | undefined; readonly headers?: Readonly<Record<string, string>> }
    | undefined;
}

/**
 * The second parameter of a handler with `batchSize`. Its `delivery` and `event` are those of the first payload, and
 * all payloads of a call have the same event type. `attempt` is the lowest among them.
 */
export interface BatchHandling<Tx = undefined> extends Handling<Tx> {
  /**
   * The delivery of each payload, in the same order. Use their ids as idempotency keys, since a retry is in another
   * batch.
   */
  readonly deliveries: readonly Delivery[];
}

/** The options of `@DeliveryHandler`. */
export interface DeliveryHandlerOptions<Payload = unknown> {
  /**
   * The handler's permanent id, which the dashboard, commands and metrics show: 1 to 100 of `A-Z a-z 0-9 . _ : -`. Keep
   * it when you rename or move the method. A new name is a second handler: it gets none of the waiting deliveries, and
   * with `subscribe`, both get each new event.
   */
  readonly name: string;
  /**
   * Runs the handler in a transaction that commits together with its success, so that its writes happen exactly once.
   * Default: false.
   */
  readonly transactional?: boolean;
  /**
   * Isolation level of a transactional handler's transaction. Default: `READ COMMITTED`, or that of the option
   * `transaction` or your `TransactionHost`.
   */
  readonly isolation?: Isolation;
  /** The handler gets events with the same key one at a time, in commit order. Return null for no order. */
  readonly orderingKey?: (payload: Payload) => string | number | null | undefined;
  /**
   * A newer event with the same key replaces one that still waits or has failed. The last one always runs, and never
   * beside or before an older one. With `delay`, it debounces. Return null for an event that replaces nothing. Not with
   * `orderingKey`, or for received webhooks.
   */
  readonly latestOnly?: (payload: Payload) => string | number | null | undefined;
  /**
   * Runs the handler only for the first event with this key, until that delivery is deleted. Return null for an event
   * that always runs. Not with `latestOnly`, `gaveUp` or `emailSent`.
   */
  readonly dedupeKey?: (payload: Payload) => string | number | null | undefined;
  /**
   * How long the first delivery keeps its `dedupeKey`. With `'ended'`, the key is free again when that delivery has
   * succeeded, failed or been cancelled. Default: `'deleted'`.
   */
  readonly dedupeUntil?: 'ended' | 'deleted';
  /**
   * Required if a `tenant` function meets `dedupeKey` or `latestOnly`. With `'perTenant'`, each tenant has its own
   * keys. With `'shared'`, a key means the same for all tenants. Ordering keys are always shared.
   */
  readonly keys?: 'perTenant' | 'shared';
  /** Runs the handler this long after the event, such as `'1h'`. Not with `notBefore` or `orderingKey`. */
  readonly delay?: Duration;
  /** Runs the handler at this time. Return null or a past time to run it now. Not with `delay` or `orderingKey`. */
  readonly notBefore?: (payload: Payload) => Date | null | undefined;
  /**
   * The customer that an event belongs to, in up to 150 characters. Tenants share the handler's slots, and operators
   * search for them. With `batchSize` and `handlers.around` or `handlers.request`, it is required, and `'all'` lets
   * customers share a call.
   */
  readonly tenant?: ((payload: Payload) => string | number | null | undefined) | 'all';
  /**
   * Orders the handler's due deliveries: a whole number from 1 (first) to 10, or null for 5. Later levels wait for as
   * long as earlier ones have work. Not with a `tenant` function or `scheduled`.
   */
  readonly priority?: (payload: Payload) => number | null | undefined;
  /** Maximum number of attempts that begin per second, over all processes and tenants. Waiting uses up no attempt. */
  readonly perSecond?: number;
  /**
   * Maximum number of attempts that begin per second for each tenant, over all processes. It needs a `tenant` function,
   * and events without a tenant share one rate. Waiting uses up no attempt, and delays no other tenant. A `Retry-After`
   * then holds only its tenant. Default: no limit.
   */
  readonly perSecondPerTenant?: number;
  /**
   * A delivery that is not done this long after its event or scheduled time is late, which raises a warning and an
   * alert. It still runs. Default: 30 minutes, not counting an attempt that is running.
   */
  readonly lateAfter?: Duration;
  /** Who an event is about, such as `{ accountId }`, so that `purge` finds its delivery. Not for received webhooks. */
  readonly recipient?: (payload: Payload) => unknown;
  /** Time limit for one attempt, up to a day. Default: the module's, normally `'10s'`. */
  readonly sendTimeout?: ChannelSettings['sendTimeout'];
  /** Maximum number of attempts. Then the delivery fails. Default: the module's, normally no limit. */
  readonly maxAttempts?: ChannelSettings['maxAttempts'];
  /**
   * The waits between attempts: limits such as `{ first: '10s', max: '1h' }`, or a list such as `['5s', '5m', '2h']`.
   * Default: the module's, normally from 10 seconds up to an hour.
   */
  readonly retry?: ChannelSettings['retry'];
  /**
   * How long after the event, or after its scheduled time, the handler is still retried. Default: the module's,
   * normally `'3d'`.
   */
  readonly maxAge?: ChannelSettings['maxAge'];
  /** The most attempts of it that one process runs at once. Default: its fair share of what all handlers may use. */
  readonly concurrency?: number;
  /**
   * Maximum number of its attempts that run at once, over all processes and tenants: 1 to 100. Waiting uses up no
   * attempt.
   */
  readonly globalConcurrency?: number;
  /** Name of the `DeliveriesModule` that the handler belongs to. Default: the unnamed module. */
  readonly module?: string;
}

/** The options of a `@DeliveryHandler` whose method takes a list of payloads. */
export interface BatchHandlerOptions<Payload = unknown> extends DeliveryHandlerOptions<Payload> {
  /**
   * Calls the method with a list of up to this many payloads that are due: 2 to 1,000. Limits then count calls, and
   * `concurrency` defaults to 1. Not with `orderingKey` or `latestOnly`.
   */
  readonly batchSize: number;
  /**
   * Required with `batchSize`. With true, retries share calls too, so the method must handle all payloads in every
   * attempt. With false, each retry has its own call.
   */
  readonly batchRetries?: boolean;
}

/** The options of a handler whose method takes one payload. */
type SinglePayloadOptions<Payload> = DeliveryHandlerOptions<Payload> & { readonly batchSize?: undefined };

/** Creates the validation rule for an option that must be a function of the payload. */
const payloadFunctionRule = (example: string): Rule<(payload: unknown) => unknown, (payload: unknown) => unknown> =>
  like((value) => typeof value === 'function', 'must be a function', `Write, for example, ${example}`);

/** The validation rules for the options of `@DeliveryHandler`, except those that override channel settings. */
export const handlerOptions = {
  name: required(
    text(
      /^[A-Za-z0-9._:-]{1,100}$/,
      'must be 1 to 100 of A-Z a-z 0-9 . _ : -',
      "It is stored with each delivery. Write, for example, { name: 'loyalty' }",
    ),
  ),
  transactional: byDefault(false, flag),
  isolation: oneOf<Isolation>('READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE'),
  orderingKey: payloadFunctionRule('orderingKey: (payload) => payload.accountId'),
  latestOnly: payloadFunctionRule('latestOnly: (payload) => payload.productId'),
  dedupeKey: payloadFunctionRule('dedupeKey: (payload) => payload.orderId'),
  dedupeUntil: oneOf<'ended' | 'deleted'>('ended', 'deleted'),
  keys: oneOf<'perTenant' | 'shared'>('perTenant', 'shared'),
  delay: duration(0, '3650d'),
  notBefore: payloadFunctionRule('notBefore: (payload) => new Date(payload.startsAt)'),
  tenant: like<((payload: unknown) => unknown) | 'all'>(
    (value) => typeof value === 'function' || value === 'all',
    "must be a function, or 'all'",
    'Write, for example, tenant: (payload) => payload.shopId',
  ),
  priority: payloadFunctionRule('priority: (payload) => (payload.isUrgent ? 1 : 5)'),
  ...handlerLimits,
  batchSize: count(2, 1_000),
  batchRetries: flag,
  recipient: payloadFunctionRule('recipient: ({ accountId }) => ({ accountId })'),
  module: text(/./, 'must be the name of a DeliveriesModule', 'Leave it out for the one without a name'),
};

/** A decorator that accepts only methods of the type `Accepted`. It can be passed to `applyDecorators`. */
export type CheckedMethodDecorator<Accepted> = {
  // Nothing can call this signature. TypeScript ignores the type parameters of an overloaded function when it compares
  // types, which makes the decorator a `MethodDecorator`.
  (target: never, method: never, descriptor: never, unused: never): void;
  <Method extends Accepted>(target: object, method: string | symbol, descriptor: TypedPropertyDescriptor<Method>): void;
};

/** The method decorator that `DeliveryHandler` returns. It accepts only methods whose parameters fit. */
export type HandlerDecorator<Payload, Tx> = CheckedMethodDecorator<
  (payload: Payload, handling: Handling<Tx>) => unknown
>;

/** The method decorator that `DeliveryHandler` returns with `batchSize`. It accepts only methods that take a list. */
export type BatchHandlerDecorator<Payload, Tx> = CheckedMethodDecorator<
  (payloads: Payload[], handling: BatchHandling<Tx>) => unknown
>;

/** The unvalidated arguments of one use of a handler decorator. They are checked at startup. */
export interface HandlerDeclaration {
  readonly method: string | symbol;
  readonly event: unknown;
  readonly options: DeliveryHandlerOptions<never> | undefined;
}

/** A decorator of handlers. The methods of each kind are found separately, and run in their own channel. */
export interface HandlerKind {
  /** The decorator's name, without `@`. */
  readonly decorator: string;
  /** The name of the Nest module that must be imported to run these handlers. */
  readonly needs: string;
  /** The channel of their deliveries. */
  readonly channel: string;
}

/** The kind of the methods with `@DeliveryHandler`. */
export const deliveryHandlerKind: HandlerKind = {
  decorator: 'DeliveryHandler',
  needs: 'DeliveriesModule',
  channel: handlersChannel,
};

/** The kinds of handlers whose decorator the application has used so far. */
export const handlerKinds = new Set<HandlerKind>();

/** Returns the `reflect-metadata` key under which a prototype lists its handlers of this kind. */
const metadataKeyFor = (kind: HandlerKind): string =>
  `nest-deliveries:${kind === deliveryHandlerKind ? 'handlers' : kind.decorator}`;

/**
 * Runs a method of a provider after each commit that recorded the event, at least once. Returning succeeds and throwing
 * retries. It can also return an outcome, such as `failed('no_account')`. With a list of events, one `orderingKey` puts
 * all of them in order. With `batchSize`, the method gets a list of payloads.
 */
export function DeliveryHandler<Payload>(
  event: Handled<Payload>,
  options: SinglePayloadOptions<NoInfer<Payload>> & { readonly transactional: true },
): HandlerDecorator<Payload, any>;
export function DeliveryHandler<Payload>(
  event: Handled<Payload>,
  options: SinglePayloadOptions<NoInfer<Payload>>,
): HandlerDecorator<Payload, undefined>;
export function DeliveryHandler<const Events extends readonly Handled[]>(
  events: Events,
  options: SinglePayloadOptions<NoInfer<PayloadOf<Events[number]>>> & { readonly transactional: true },
): HandlerDecorator<PayloadOf<Events[number]>, any>;
export function DeliveryHandler<const Events extends readonly Handled[]>(
  events: Events,
  options: SinglePayloadOptions<NoInfer<PayloadOf<Events[number]>>>,
): HandlerDecorator<PayloadOf<Events[number]>, undefined>;
export function DeliveryHandler<const Events extends Handled | readonly Handled[]>(
  events: EventOrList<Events>,
  options: BatchHandlerOptions<NoInfer<PayloadOfAny<Events>>> & { readonly transactional: true },
): BatchHandlerDecorator<PayloadOfAny<Events>, any>;
export function DeliveryHandler<const Events extends Handled | readonly Handled[]>(
  events: EventOrList<Events>,
  options: BatchHandlerOptions<NoInfer<PayloadOfAny<Events>>>,
): BatchHandlerDecorator<PayloadOfAny<Events>, undefined>;
// The next two are for a call that names the payload, as in `DeliveryHandler<View>(…)`.
export function DeliveryHandler<Payload>(
  event: Handled<Payload>,
  options: BatchHandlerOptions<NoInfer<Payload>> & { readonly transactional: true },
): BatchHandlerDecorator<Payload, any>;
export function DeliveryHandler<Payload>(
  event: Handled<Payload>,
  options: BatchHandlerOptions<NoInfer<Payload>>,
): BatchHandlerDecorator<Payload, undefined>;
// If no signature fits, the compiler explains the last one. This one takes any events, so that the error names the
// option.
export function DeliveryHandler<const Events extends Handled | readonly Handled[]>(
  events: EventOrList<Events>,
  options: DeliveryHandlerOptions<NoInfer<PayloadOfAny<Events>>> & {
    readonly batchSize?: number;
    readonly batchRetries?: boolean;
  },
): HandlerDecorator<PayloadOfAny<Events>, undefined>;
export function DeliveryHandler(
  event: unknown,
  options: DeliveryHandlerOptions<never>,
): ReturnType<typeof declareHandler> {
  return declareHandler(deliveryHandlerKind, event, options);
}

/** Returns the decorator that declares a method as a handler of this kind. */
export function declareHandler(kind: HandlerKind, event: unknown, options: DeliveryHandlerOptions<never>) {
  const metadataKey = metadataKeyFor(kind);
  handlerKinds.add(kind);
  return (target: object, method: string | symbol): void => {
    if (typeof target === 'function') {
      throw new HandlerDefinitionError(
        `@${kind.decorator} is on ${target.name}${method === undefined ? '' : `.${String(method)}`}, which is not a method of an instance. Move it to one.`,
      );
    }
    // The metadata is on the prototype, because other decorators may replace the method. A subclass can declare an
    // inherited handler again.
    const inherited = Reflect.hasOwnMetadata(metadataKey, target)
      ? []
      : declaredHandlers(target, kind).map((declaration) => ({ ...declaration, isInherited: true }));
    const declarations = (Reflect.getOwnMetadata(metadataKey, target) ?? inherited) as (HandlerDeclaration & {
      isInherited?: true;
    })[];
    const kept = declarations.filter((declaration) => !(declaration.isInherited && declaration.method === method));
    Reflect.defineMetadata(metadataKey, [...kept, { method, event, options }], target);
  };
}

/** The handlers that a prototype declares or inherits. */
export const declaredHandlers = (prototype: object, kind: HandlerKind): readonly HandlerDeclaration[] =>
  (Reflect.getMetadata(metadataKeyFor(kind), prototype) as HandlerDeclaration[] | undefined) ?? [];
