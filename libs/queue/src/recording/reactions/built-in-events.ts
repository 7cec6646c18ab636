// `BuiltInEvents` records the events of other libraries in the same way, such as `webhook_message_failed`. A channel
// describes those for its failures in `Tuning.failureEvents`.
//
// - Only handlers of the package's declaration get one. An application may have its own event of the same type, so the
//   declaration has a mark, which is also stored with the handler's settings.
// - This process adds the deliveries of its handlers, and `fan_out` those of subscribers. A failure becomes a
//   transaction only if the process knows of a handler. The statement then checks the subscriptions again.
// - Each event has an owner in `delivery_subjects`, by which it is erased. An index on `events` would have to be built
//   in every database, also where no handler exists.
// - Their handlers have no `may_have_backlog` without a subscription. An ordinary event of the same handler and key can
//   overtake one that isn't prepared yet.
import { Injectable } from '@nestjs/common';
import { NIL, v7 as uuidv7 } from 'uuid';
import { KnownHandlers, type Reaction } from '../../channels/registry/known-handlers';
import type { BuiltInEvent, BuiltInEventSource } from '../../core/delivery/built-in-event';
import { DueWorkSum } from '../../core/delivery/due-work';
import { eventDestination, incomingOf, parseReactionType } from '../../core/delivery/handler-rows';
import { Queue } from '../../database/queue';
import { WakeUps } from '../../database/wake-up/wake-ups';
import type { WorkerStatement } from '../../database/connections/worker-database';
import { storedName } from '../story/names';
import { wholeEvent } from '../story/story.sql';
import {
  causedEventsSql,
  deleteDeliveriesSql,
  deleteEventsSql,
  eraseBatchSize,
  insertEventsSql,
  isWantedSql,
  mayReadSubscriptionsSql,
  ownedEventsSql,
  recordStoriesSql,
} from './built-in-events.sql';

/** Records the package's own events, in transactions on its own connections, and only for handlers. */
@Injectable()
export class BuiltInEvents {
  /** Whether {@link mayReadSubscriptions} has found the rights. A refusal isn't kept, so that a later grant counts. */
  private hasFunctionRights = false;

  constructor(
    private readonly handlers: KnownHandlers,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /** Returns the handlers of an event type, as far as this process knows them. It sends no statement. */
  handlersOf(type: string): Reaction[] {
    return [...this.handlers.localHandlersOfBuiltIn(type), ...this.handlers.subscribersOfBuiltIn(type)];
  }

  /** Whether the role may ask for subscriptions. It can send and manage webhooks without `EXECUTE` on any function. */
  async mayReadSubscriptions(run: WorkerStatement): Promise<boolean> {
    if (this.hasFunctionRights) return true;
    const [role] = await run<{ may_read: boolean }>(mayReadSubscriptionsSql(this.queue.schema));
    this.hasFunctionRights = role!.may_read;
    return this.hasFunctionRights;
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
    if (local.length === 0 && !(await this.mayReadSubscriptions(run))) return;
    const [check] = await run<{ is_wanted: boolean }>(isWantedSql(schema), [type, local.length > 0]);
    if (!check!.is_wanted) return;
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

  /**
   * Deletes an owner's events with their deliveries, and the reactions to those, which have a copy of the payload.
   *
   * @param transaction runs each batch
   */
  async erase(
    owner: string,
    transaction: <T>(work: (run: WorkerStatement) => Promise<T>) => Promise<T>,
  ): Promise<void> {
    for (let after: string | undefined = NIL; after !== undefined;) {
      const start: string = after;
      after = await transaction((run) => this.eraseBatch(run, owner, start));
    }
  }

  /** Erases the next events of an owner. Returns the id of the last one, or undefined if no more are left. */
  private async eraseBatch(run: WorkerStatement, owner: string, after: string): Promise<string | undefined> {
    const { schema } = this.queue;
    const owned = await run<{ id: string }>(ownedEventsSql(schema), [ownerName(owner), after]);
    if (owned.length === 0) return undefined;
    const ids = owned.map(({ id }) => id);
    // The deliveries go first, so that none of them can cause another reaction.
    await run(deleteDeliveriesSql(schema), [ids]);
    const caused = await run<{ id: string; type: string }>(causedEventsSql(schema), [ids]);
    const reactionIds = caused.filter(({ type }) => parseReactionType(type)).map(({ id }) => id);
    await run(deleteDeliveriesSql(schema), [reactionIds]);
    await run(deleteEventsSql(schema), [[...ids, ...reactionIds]]);
    return ids[eraseBatchSize - 1];
  }
}

/** The name in `delivery_subjects` by which the events of an owner are found. */
const ownerName = (owner: string): string => storedName(`events of ${owner}`);

/**
 * Builds an event's cause and its rows of `delivery_subjects`. The owner's row has the event's id instead of a
 * delivery's. That distinguishes it from the application's names, and keeps it off the operators' pages.
 */
const toStory = ({ id, owner, subject, cause }: BuiltInEvent): object => ({
  id,
  cause,
  names: [
    { event_id: id, delivery_id: id, kind: 'account', name: ownerName(owner) },
    { event_id: id, delivery_id: wholeEvent, kind: 'subject', name: storedName(subject) },
  ],
});
