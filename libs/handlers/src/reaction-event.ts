import { recognizeAcrossCopies, formatForError } from '../../options/src';
import {
  emailHandlersChannel,
  handlerNameOf,
  type LocalHandler,
  parseReactionType,
  queuedEmailHandler,
  type ReactionTrigger,
} from '../../queue/src';
import type { Handled, InboxSelection } from './delivery-event';
import { HandlerDefinitionError } from './errors';

/** The arguments of {@link gaveUp} or `emailSent`. They are checked at startup, where an error can name the handler. */
export class ReactionEvent {
  /** This member only makes the class fit `Handled`, and is never set. */
  declare readonly handledPayload?: () => never;

  constructor(
    readonly event: unknown,
    readonly handler: unknown,
    readonly trigger: ReactionTrigger,
  ) {}
}
recognizeAcrossCopies(ReactionEvent, 'GaveUp');

/**
 * The event that is recorded together with a handler's final failure. Pass it to `@DeliveryHandler` or `@EmailHandler`.
 *
 * @example
 *   const exportFailed = gaveUp(exportAsked, 'export');
 *
 * @param event the event or schedule that the failing handler listens to
 * @param handler its `name`. It must belong to the same application and `DeliveriesModule`
 */
export function gaveUp<Payload>(
  event: Handled<Payload>,
  handler: string,
): Handled<{
  /** The payload that the failed handler got. */
  readonly payload: Payload;
  /** The stored error code, such as `timeout`, `expired` or the class of a thrown error. */
  readonly error: string;
  /** The id of the failed delivery. */
  readonly deliveryId: string;
}> {
  return new ReactionEvent(event, handler, 'gaveUp');
}

/**
 * Checks the arguments of `gaveUp` or `emailSent`, and returns the destination whose deliveries it stands for.
 *
 * @param sourcesOf reads an event as the first argument of a handler's decorator
 */
export function readReactionEvent(
  { event, handler, trigger }: ReactionEvent,
  sourcesOf: (event: unknown, handler: string) => { destination: string; messages: InboxSelection | undefined }[],
  refuse: (problem: string) => never,
): string {
  if (typeof handler !== 'string' || !/^\S+$/.test(handler)) {
    refuse(
      `${trigger} needs the name of a handler; got ${formatForError(handler)}. Write, for example, ${trigger}(orderPaid, 'invoice')`,
    );
  }
  const call = `${trigger}(…, ${formatForError(handler)})`;
  if (Array.isArray(event)) refuse(`${call} takes one event. Give the handler a list with one ${trigger} for each`);
  if (event instanceof ReactionEvent) {
    const advice =
      trigger === 'gaveUp'
        ? 'Remove it: a failed reaction alerts like any other failure'
        : 'Let a @DeliveryHandler record an event, and send the email for that event';
    const inner = event.trigger;
    refuse(`${call} cannot react to ${inner === trigger ? `another ${inner}` : inner}. ${advice}`);
  }
  const { destination, messages } = sourcesOf(event, handler)[0]!;
  if (messages) {
    refuse(
      `${call} does not take received(…), because its event would store the message unencrypted. ` +
        'Let that handler record an event, and do the work in a handler of that event',
    );
  }
  return destination;
}

/**
 * Checks that each `gaveUp` and `emailSent` names an existing handler and one of its events. Call it when all providers
 * exist.
 *
 * @throws HandlerDefinitionError if a reaction could never run
 */
export function checkReactions(handlers: readonly LocalHandler[]): void {
  for (const { name, sources } of handlers) {
    for (const { reactsTo, type } of sources) {
      const problem = reactsTo && findProblem(parseReactionType(type!)!.trigger, reactsTo, handlers);
      if (problem) throw new HandlerDefinitionError(`Handler ${formatForError(name)}: ${problem}.`);
    }
  }
}

/**
 * Checks that no handler listens to the application's own event while another one listens to the package's event of the
 * same type. Subscriptions and replays know only the type, so each would get the other's payloads.
 *
 * @throws HandlerDefinitionError
 */
export function checkBuiltInEvents(handlers: readonly LocalHandler[]): void {
  const listeners = handlers.flatMap(({ name, sources }) => sources.map((source) => ({ name, ...source })));
  for (const { name, type } of listeners.filter(({ isBuiltInEvent }) => isBuiltInEvent)) {
    const other = listeners.find((listener) => listener.type === type && !listener.isBuiltInEvent);
    if (!other) continue;
    throw new HandlerDefinitionError(
      `Handler ${formatForError(name)} listens to the package's event ${formatForError(type)}, and ${formatForError(other.name)} to your own ` +
        'event of that type. Give your event another type, or let both handlers use the same event.',
    );
  }
}

/**
 * Describes the mistake if a reaction names a handler that doesn't exist or sends no email, or an event that the
 * handler doesn't listen to.
 */
function findProblem(
  trigger: ReactionTrigger,
  destination: string,
  handlers: readonly LocalHandler[],
): string | undefined {
  const name = handlerNameOf(destination);
  const named = handlers.filter((handler) => handler.name === name);
  const eligible = named.filter(({ channel }) => trigger === 'gaveUp' || channel === emailHandlersChannel);
  const known = eligible.flatMap(({ sources }) => sources);
  if (known.some((source) => source.destination === destination)) return undefined;
  if (known.length > 0) {
    const listed = known.map((source) => formatForError(source.destination)).join(', ');
    return `${trigger} names ${formatForError(destination)}, but that handler only has ${listed}. Pass ${trigger} the event that it handles`;
  }
  if (named.length > 0) {
    return `emailSent needs an @EmailHandler, but ${formatForError(name)} is a @DeliveryHandler. Let it record the next event itself`;
  }
  if (name === queuedEmailHandler) {
    return `${trigger} names the handler of EmailQueue, which exists only with the option encryptionKeys. Set it in EmailModule`;
  }
  return (
    `${trigger} names the handler ${formatForError(name)}, which this application's DeliveriesModule does not have. Correct the name, or ` +
    `provide both handlers in one application. Known handlers: ${handlers.map((handler) => handler.name).join(', ')}`
  );
}
