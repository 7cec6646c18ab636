import { handlerNameOf, scheduleDestination, tickType } from '../../../../queue/src';

/** The fields of a delivery or table row that tell whether it is a scheduled run. */
interface TickFields {
  readonly destination: string | null;
  readonly title?: string | null;
  readonly subject?: string | null;
}

/**
 * Whether a delivery is a tick: a run of a handler's schedule. The destination is checked too, because a sender of the
 * inbox could use the same title.
 */
export const isTick = ({ title, destination }: TickFields): boolean =>
  title === tickType && destination === scheduleDestination(handlerNameOf(destination ?? ''));

/**
 * Gives a scheduled run a readable title and no subject. Its event type is internal, and its subject only repeats the
 * handler.
 */
export const withTickNamed = <T extends TickFields>(delivery: T): T =>
  isTick(delivery) ? { ...delivery, title: 'Scheduled run', subject: null } : delivery;
