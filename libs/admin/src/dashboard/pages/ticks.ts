import { handlerNameOf, scheduleDestination, tickType } from '../../../../queue/src';

interface Described {
  readonly destination: string | null;
  readonly title?: string | null;
  readonly subject?: string | null;
}

/** The title alone could also come from a sender of the inbox. */
export const isTick = ({ title, destination }: Described): boolean =>
  title === tickType && destination === scheduleDestination(handlerNameOf(destination ?? ''));

/** The event type of a tick is internal, and its subject only repeats the handler. */
export const withTickNamed = <T extends Described>(delivery: T): T =>
  isTick(delivery) ? { ...delivery, title: 'Scheduled run', subject: null } : delivery;
