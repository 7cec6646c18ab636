import { recognizeAcrossCopies, formatForError } from '../../options/src';
import { handlerNameOf, type LocalHandler } from '../../queue/src';
import type { Handled, InboxSelection } from './delivery-event';
import { HandlerDefinitionError } from './errors';

/** The arguments of {@link gaveUp}. They are checked at startup, where an error can name the handler. */
export class GaveUp {
  /** This member only makes the class fit `Handled`, and is never set. */
  declare readonly handledPayload?: () => never;

  constructor(
    readonly event: unknown,
    readonly handler: unknown,
  ) {}
}
recognizeAcrossCopies(GaveUp, 'GaveUp');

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
  return new GaveUp(event, handler);
}

/**
 * Checks the arguments of `gaveUp`, and returns the destination whose failures it stands for.
 *
 * @param sourcesOf reads an event as the first argument of a handler's decorator
 */
export function readGaveUp(
  { event, handler }: GaveUp,
  sourcesOf: (event: unknown, handler: string) => { destination: string; messages: InboxSelection | undefined }[],
  refuse: (problem: string) => never,
): string {
  if (typeof handler !== 'string' || !/^\S+$/.test(handler)) {
    refuse(
      `gaveUp needs the name of a handler; got ${formatForError(handler)}. Write, for example, gaveUp(orderPaid, 'invoice')`,
    );
  }
  const call = `gaveUp(…, ${formatForError(handler)})`;
  if (Array.isArray(event)) refuse(`${call} takes one event. Give the handler a list with one gaveUp for each`);
  if (event instanceof GaveUp) {
    refuse(`${call} cannot react to another gaveUp. Remove it: a failed reaction alerts like any other failure`);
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
 * Checks that each `gaveUp` names an existing handler and one of its events. Call it when all providers exist.
 *
 * @throws HandlerDefinitionError if a reaction could never run
 */
export function checkReactions(handlers: readonly LocalHandler[]): void {
  for (const { name, sources } of handlers) {
    for (const { reactsTo } of sources) {
      const problem = reactsTo && findGaveUpProblem(reactsTo, handlers);
      if (problem) throw new HandlerDefinitionError(`Handler ${formatForError(name)}: ${problem}.`);
    }
  }
}

/**
 * Describes the mistake if a `gaveUp` names a handler that doesn't exist, or an event that the handler doesn't listen
 * to.
 */
function findGaveUpProblem(destination: string, handlers: readonly LocalHandler[]): string | undefined {
  const name = handlerNameOf(destination);
  const known = handlers.filter((handler) => handler.name === name).flatMap(({ sources }) => sources);
  if (known.some((source) => source.destination === destination)) return undefined;
  if (known.length > 0) {
    const listed = known.map((source) => formatForError(source.destination)).join(', ');
    return `gaveUp names ${formatForError(destination)}, but that handler only has ${listed}. Pass gaveUp the event that it handles`;
  }
  return (
    `gaveUp names the handler ${formatForError(name)}, which this application's DeliveriesModule does not have. Correct the name, or ` +
    `provide both handlers in one application. Known handlers: ${handlers.map((handler) => handler.name).join(', ')}`
  );
}
