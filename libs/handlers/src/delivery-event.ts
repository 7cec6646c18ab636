import { isObject, formatForError } from '../../options/src';
import { adviceForJobOption, declareEventType, type DeliveryEvent, jobOptionError } from '../../queue/src';
import { HandlerDefinitionError } from './errors';

/** A value after it was stored as JSON. A `Date`, for example, has become a string. */
export type Stored<T> = unknown extends T
  ? T
  : T extends { toJSON(): infer Json }
    ? Json
    : T extends object
      ? { [K in keyof T]: Stored<T[K]> }
      : T;

/** What a handler can listen to: an event from {@link deliveryEvent}, or messages of the inbox. */
export interface Handled<Payload = unknown> {
  /** This member only carries the payload's type, and is never set. */
  readonly handledPayload?: () => Payload;
}

/** The payload that handlers of an event receive. */
export type PayloadOf<Event> = Event extends Handled<infer Payload> ? Payload : never;

/** {@link PayloadOf} for an event or a list of events. */
export type PayloadOfAny<Events> = PayloadOf<Events extends readonly unknown[] ? Events[number] : Events>;

/**
 * The type of a decorator's first argument: an event or a list of events, as passed. `Parameters<>` passes none, and
 * gets a list.
 */
export type EventOrList<Events> = Handled | readonly Handled[] extends Events ? readonly Handled[] : Events;

/** An event as a handler receives it. */
export type StoredEvent = { readonly type: string; readonly payload: unknown; readonly isStored: true };

/** Creates the events of one type. See {@link deliveryEvent}. */
export interface TypedEvent<Payload> extends Handled<Stored<Payload>> {
  /** Returns the event to pass to `recorder.record`. A `subject` replaces the declared one. */
  (payload: Payload, options?: Pick<DeliveryEvent, 'actor' | 'subject'>): DeliveryEvent & { readonly payload: Payload };
  readonly type: string;
  /** Whether an event has this type. Use it in a channel's `deliveries`, and in a handler of several events. */
  // One signature, because `filter` can't infer from overloads. With `StoredEvent` as the condition, a type parameter
  // would get both payloads.
  readonly is: <Event extends DeliveryEvent>(
    event: Event | undefined,
  ) => event is Event &
    (Event extends { readonly isStored: true } ? { readonly payload: Stored<Payload> } : { readonly payload: Payload });
}

/** Matches the wildcards of `@OnEvent`, and those of brokers as whole words. */
const wildcardPattern = /\*|(^|\.)[#>](\.|$)/;

/**
 * Declares an event and the type of its payload.
 *
 * @example
 *   export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: (event) => event.orderId });
 *   await recorder.record(tx, orderPaid({ orderId }));
 *
 * @param type stored with each event: 1 to 200 characters, without wildcards
 * @param options a number is ignored: it is the index in `names.map(deliveryEvent)`
 * @param options.subject returns what an event is about, or a list of up to five subjects. Each has its story
 *   (timeline), and is a filter for operators
 * @throws HandlerDefinitionError
 */
export function deliveryEvent<Payload = void>(
  type: string,
  options: { readonly subject?: (payload: Payload) => DeliveryEvent['subject'] } | number = {},
): TypedEvent<Payload> {
  if (typeof type !== 'string' || type.length < 1 || type.length > 200) {
    throw new HandlerDefinitionError(
      `deliveryEvent: the type must have 1 to 200 characters; got ${formatForError(type)}. Write, for example, deliveryEvent('order_paid').`,
    );
  }
  if (wildcardPattern.test(type)) {
    throw new HandlerDefinitionError(
      `deliveryEvent: the type ${formatForError(type)} has a wildcard, but a handler gets only the exact type. Declare each event, and give the handler a list of events.`,
    );
  }
  const declared = typeof options === 'number' ? {} : options;
  checkOptions(type, declared);
  declareEventType(type);
  const place = `The event ${formatForError(type)}`;
  const create = (payload: Payload, eventOptions: Pick<DeliveryEvent, 'actor' | 'subject'> = {}): DeliveryEvent => {
    const jobOption = Object.keys(eventOptions).find(adviceForJobOption);
    if (jobOption !== undefined) throw jobOptionError(place, jobOption);
    const { actor, subject = declared.subject?.(payload) } = eventOptions;
    return { type, payload, ...(actor !== undefined && { actor }), ...(subject !== undefined && { subject }) };
  };
  return Object.assign(create, { type, is: (event?: DeliveryEvent) => event?.type === type }) as TypedEvent<Payload>;
}

/**
 * Validates the options of `deliveryEvent`.
 *
 * @throws HandlerDefinitionError
 */
function checkOptions(type: string, options: unknown): void {
  const refuse = (problem: string): never => {
    throw new HandlerDefinitionError(
      `deliveryEvent(${formatForError(type)}): ${problem}. Write, for example, { subject: (event) => event.orderId }.`,
    );
  };
  if (!isObject(options)) refuse(`the options must be an object; got ${formatForError(options)}`);
  const { subject, ...others } = options as Record<string, unknown>;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) refuse(`the option ${formatForError(unknown)} is unknown`);
  if (subject !== undefined && typeof subject !== 'function') {
    refuse(`subject must be a function; got ${formatForError(subject)}`);
  }
}

/** The inbox messages that a handler listens to, as `received(…)` selects them. */
export interface InboxSelection {
  readonly sender: string;
  /** The kind of message, or undefined for all of the sender's messages. */
  readonly kind: string | undefined;
  readonly parse: (body: Buffer, format?: BodyFormat) => unknown;
}

/** What the content type of an inbox message says about its body. */
export interface BodyFormat {
  readonly isForm: boolean;
  /** A name that `TextDecoder` knows. */
  readonly charset: string;
}
