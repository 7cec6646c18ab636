import { Injectable } from '@nestjs/common';
import { DeliveryRecorder, type DeliveryEvent } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import type { Notification } from './notification';

/** A notification and the account whose inbox contains it. */
export interface WrittenNotification {
  readonly id: string;
  readonly accountId: string;
}

/** An event with notifications. Contains only their ids; channels read the text in the same transaction. */
export type NotifyingEvent = DeliveryEvent<string, { readonly notifications: readonly WrittenNotification[] }>;

/** The notifications of an event; an empty list for other events. */
export const notificationsOf = (event: DeliveryEvent): readonly WrittenNotification[] =>
  (event.payload as Partial<NotifyingEvent['payload']> | undefined)?.notifications ?? [];

@Injectable()
export class Notifier {
  constructor(private readonly recorder: DeliveryRecorder) {}

  /**
   * Writes notifications to the inboxes and records the event in the same transaction, so that inboxes and emails
   * always match. All notifications must be created here.
   */
  async record(
    tx: EntityManager,
    event: DeliveryEvent<string, object>,
    notifications: readonly (Notification & { readonly accountId: string })[],
  ): Promise<void> {
    const written: WrittenNotification[] = [];
    for (const { accountId, kind, data } of notifications) {
      const [{ id }] = await tx.query<[{ id: string }]>(
        'INSERT INTO notifications (account_id, kind, data) VALUES ($1, $2, $3) RETURNING id',
        [accountId, kind, JSON.stringify(data)],
      );
      written.push({ id, accountId });
    }
    await this.recorder.record(tx, { ...event, payload: { ...event.payload, notifications: written } });
  }
}
