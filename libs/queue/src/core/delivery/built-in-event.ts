import type { Delivery } from './delivery';

/**
 * The key that marks the declaration of an event that the package records itself. An application may have its own event
 * of the same type, whose handlers must not get the package's.
 */
export const builtInEventKey: unique symbol = Symbol.for('nest-deliveries built-in event');

/** An event that the package records for handlers. */
export interface BuiltInEvent {
  readonly id: string;
  readonly payload: object;
  /** What operators search for to find the event. */
  readonly subject: string;
  /** Whose data the event has. It is erased by this name. */
  readonly owner: string;
  readonly cause: Pick<Delivery, 'id' | 'eventId'> | undefined;
  readonly traceparent: string | null | undefined;
}

/** Describes the built-in events about a channel's ended deliveries. */
export interface BuiltInEventSource {
  readonly type: string;
  /** Returns the events about these deliveries, which the transaction of `run` has ended. Some may have none. */
  describe(
    run: <Row extends object>(text: string, values?: unknown[]) => Promise<Row[]>,
    schema: string,
    deliveryIds: readonly string[],
  ): Promise<BuiltInEvent[]>;
}
