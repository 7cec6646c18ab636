import { type DeliveryEvent, deliveryEvent } from 'nest-deliveries';

export interface Reminder {
  readonly id: string;
  /** In ms since 1970. Null calls the reminder off. */
  readonly at: number | null;
  readonly person?: string;
}

export const reminderSet = deliveryEvent<Reminder>('reminder_set');
/** Only the second version of the handler has it. */
export const reminderMoved = deliveryEvent<Reminder>('reminder_moved');

export const reminderOptions = {
  name: 'reminder',
  latestOnly: ({ id }: Reminder): string => id,
  notBefore: ({ at }: Reminder): Date => new Date(at ?? Date.now()),
  recipient: ({ person }: Reminder): object | null => (person ? { person } : null),
};

const inHours = (hours: number): number => Date.now() + hours * 3_600_000;

export const remind = (id: string, person?: string): DeliveryEvent => reminderSet({ id, at: inHours(1), person });
export const callOff = (id: string): DeliveryEvent => reminderSet({ id, at: null });

/** Reminders that never fall due in a test. A worker prepares 100 at a time. */
export const backlog = (count = 250, event: (reminder: Reminder) => DeliveryEvent = reminderSet): DeliveryEvent[] =>
  Array.from({ length: count }, (_, n) => event({ id: `later-${n}`, at: inHours(10_000) }));
