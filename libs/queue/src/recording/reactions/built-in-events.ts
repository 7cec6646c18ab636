// A built-in event tells the application's handlers what has happened in a library, such as `webhook_message_failed`.
// A channel describes those for its failures in `Tuning.failureEvents`. Like reactions, they get incoming deliveries.
//
// - Only handlers of the package's declaration get one. An application may have its own event of the same type, so the
//   declaration has a mark, which is also stored with the handler's settings.
// - This process adds the deliveries of its handlers, and `fan_out` those of subscribers. A failure becomes a
//   transaction only if the process knows of a handler. The statement then checks the subscriptions again.
// - Their handlers have no `may_have_backlog` without a subscription. An ordinary event of the same handler and key can
//   overtake one that isn't prepared yet.
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { KnownHandlers, type Reaction } from '../../channels/registry/known-handlers';
import type { BuiltInEvent, BuiltInEventSource } from '../../core/delivery/built-in-event';
import { DueWorkSum } from '../../core/delivery/due-work';
import { eventDestination, incomingOf } from '../../core/delivery/handler-rows';
import { Queue } from '../../database/queue';
import { WakeUps } from '../../database/wake-up/wake-ups';
import type { WorkerStatement } from '../../database/connections/worker-database';
import { storedName } from '../story/names';
import { wholeEvent } from '../story/story.sql';
import { insertEventsSql, isSubscribedSql, recordStoriesSql } from './built-in-events.sql';
import { ownerRow } from './owned-events';

/** Records the package's own events, in transactions on its own connections, and only for handlers. */
@Injectable()
export class BuiltInEvents {
  constructor(
    private readonly handlers: KnownHandlers,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /** Returns the handlers of an event type, as far as this process knows them. It sends no statement. */
  handlersOf(type: string): Reaction[] {
    return [...this.handlers.localHandlersOfBuiltIn(type), ...this.handlers.subscribersOfBuiltIn(type)];
  }

  /** Reads the subscriptions again, if the database has one for this type that this process doesn't know yet. */
  async learnSubscribers(type: string): Promise<void> {
    if (!this.handlers.knowsFanOutOf(type)) await this.handlers.refresh();
  }

  /**
   * Records events in the transaction of `run`, if a handler wants them. Call {@link announce} after the commit.
   *
   * @param describe returns the events. It is only called if they are wanted
   */
  async record(
    run: WorkerStatement,
    type: string,
    describe: () => Promise<readonly BuiltInEvent[]> | readonly BuiltInEvent[],
  ): Promise<void> {
    const { schema } = this.queue;
    const local = this.handlers.localHandlersOfBuiltIn(type);
    if (local.length === 0) {
      const [row] = await run<{ is_subscribed: boolean }>(isSubscribedSql(schema), [type]);
      if (!row!.is_subscribed) return;
    }
    const events = await describe();
    if (events.length === 0) return;
    const rows = events.map(({ id, payload, traceparent }) => ({
      id,
      payload,
      traceparent,
      deliveries: local.map(({ channel, name }) => ({
        id: uuidv7(),
        channel,
        name,
        destination: eventDestination(name, type),
      })),
    }));
    await run(insertEventsSql(schema), [type, JSON.stringify(rows)]);
    await run(recordStoriesSql(schema), [JSON.stringify(events.map(toStory))]);
  }

  /** Records the events about deliveries that the transaction of `run` has ended, if a handler wants them. */
  recordForDeliveries(run: WorkerStatement, source: BuiltInEventSource, ids: readonly string[]): Promise<void> {
    return this.record(run, source.type, () => source.describe(run, this.queue.schema, ids));
  }

  /** Wakes the processes that prepare the deliveries of this event type. */
  announce(type: string): void {
    const due = this.handlersOf(type).map(({ channel }) => ({
      channel: incomingOf(channel),
      path: 'ordered' as const,
      count: 1,
    }));
    if (due.length > 0) this.wakeUps.committed(new DueWorkSum().add(due).take());
  }
}

/** Builds an event's cause and its rows of `delivery_subjects`. */
const toStory = ({ id, owner, subject, cause }: BuiltInEvent): object => ({
  id,
  cause,
  names: [ownerRow(id, owner), { event_id: id, delivery_id: wholeEvent, kind: 'subject', name: storedName(subject) }],
});
