// A reaction is a handler of `gaveUp` or `emailSent`. It runs when a delivery of another handler, its cause, has failed
// for good or has sent an email. This file finds the reactions to an outcome, and records their event together with it.
//
// A new statement that sets the status `failed` for handlers must call `Reactions` in its transaction, as the settler
// and the preparation do. Only a replaced tick gets its reaction later; see `failed-ticks.ts`.
//
// Only a success with a receipt causes `emailSent`. The email library attaches the receipt to the outcome of a
// transport's acceptance, and its channel notes it on the claim, because the queue rebuilds every outcome. The settler
// then writes that success like a failure with reactions, and not with the cheaper statement for plain successes. If a
// late answer turns `no_answer` into a success, `AttemptSeam.correctFailure` calls `runAndRecord`.
//
// - Reactions are stored as incoming deliveries. The transaction then runs no code of the application, takes no
//   connection from its pool, and locks no ordering key. So it needs no fallback like that of `onFailed`, which is
//   dropped after three errors. If an option of the reaction throws, its own delivery fails, and can be retried.
// - A reaction always has `may_have_backlog`, so a later event of the same handler and key can't overtake a failure
//   that isn't prepared yet.
// - Failures stay in their batch. A batch with such a failure becomes a transaction, so an expired backlog doesn't need
//   one for each delivery.
// - A handler's stored settings list its reactions to `gaveUp`, because a process of another application may be the one
//   that expires its deliveries. They don't list those to `emailSent`, which never run for a failure.
// - There is no trigger. Every settle of every application would evaluate its condition.
// - `payload` is null only if the tables can't store it inside the event, as with 200 levels of nesting, or huge
//   numbers that fill 512 KiB when written out.
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import type { BuiltInEventSource } from '../../core/delivery/built-in-event';
import { KnownHandlers, type LocalSource, type Reaction } from '../../channels/registry/known-handlers';
import { WorkerDatabase } from '../../database/connections/worker-database';
import type { Delivery, DeliveryStatus } from '../../core/delivery/delivery';
import { DueWorkSum } from '../../core/delivery/due-work';
import {
  emailHandlersChannel,
  eventDestination,
  handlerChannels,
  incomingOf,
  reactionType,
} from '../../core/delivery/handler-rows';
import type { Receipt } from '../../core/delivery/outcome';
import { Queue } from '../../database/queue';
import { jsonText, maxRecipientBytes } from '../record/check-draft';
import { WakeUps } from '../../database/wake-up/wake-ups';
import type { Sql, SqlRunner, SqlValues } from '../../database/connections/named-sql';
import { BuiltInEvents } from './built-in-events';
import { configureTransactionSql, type CauseRow, linkCausesSql, recordReactionsSql } from './reactions.sql';

/** The timeout of each statement in a transaction that stores outcomes with their reactions, in ms. */
const statementTimeoutMs = 10_000;

/** A failed delivery, or a sent email, to which at least one handler reacts. */
export interface ReactionCause {
  readonly id: string;
  /** The type of the event to record. */
  readonly type: string;
  readonly reactions: readonly Reaction[];
  /** Set for a sent email. */
  readonly receipt?: Receipt;
  /** Set if the delivery's channel describes the event. */
  readonly source?: BuiltInEventSource;
}

/** Records the events of `gaveUp` and `emailSent`, in the transaction that stores the outcome. */
@Injectable()
export class Reactions {
  constructor(
    private readonly database: WorkerDatabase,
    private readonly handlers: KnownHandlers,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly builtIn: BuiltInEvents,
  ) {}

  /** Looks up the handlers that react to the status in which an attempt leaves its delivery. */
  findForOutcome(delivery: Delivery, status: DeliveryStatus, receipt: Receipt | undefined): ReactionCause | undefined {
    if (status === 'failed') return this.findForFailure(delivery);
    return status === 'succeeded' ? this.findForSuccess(delivery, receipt) : undefined;
  }

  /**
   * Looks up the handlers that react if this delivery fails permanently. It sends no statement.
   *
   * @returns undefined if no handler reacts
   */
  findForFailure({
    id,
    channel,
    destination,
  }: Pick<Delivery, 'id' | 'channel' | 'destination'>): ReactionCause | undefined {
    const source = this.channels.get(channel)?.instance[tuning]?.failureEvents;
    if (source) {
      const handlers = this.builtIn.handlersOf(source.type);
      return handlers.length > 0 ? { id, type: source.type, reactions: handlers, source } : undefined;
    }
    const reactions = handlerChannels.includes(channel)
      ? this.handlers.reactionsTo(channel, destination, 'gaveUp')
      : [];
    return reactions.length > 0 ? { id, type: reactionType('gaveUp', destination), reactions } : undefined;
  }

  /**
   * Looks up the handlers that react to a delivery's success. It sends no statement.
   *
   * @param receipt undefined unless a transport has accepted an email
   * @returns undefined if no handler reacts
   */
  findForSuccess(
    { id, channel, destination }: Pick<Delivery, 'id' | 'channel' | 'destination'>,
    receipt: Receipt | undefined,
  ): ReactionCause | undefined {
    if (!receipt || channel !== emailHandlersChannel) return undefined;
    const reactions = this.handlers.reactionsTo(channel, destination, 'emailSent');
    return reactions.length > 0 ? { id, type: reactionType('emailSent', destination), reactions, receipt } : undefined;
  }

  /**
   * Runs a statement that may end deliveries, and records the events of their reactions in the same transaction.
   *
   * @param getCauses returns the deliveries with reactions whose outcome the statement has stored
   */
  async runAndRecord<Row extends object, Name extends string = never>(
    sql: Sql<Name>,
    values: SqlValues<Name>,
    getCauses: (rows: Row[]) => ReactionCause[],
  ): Promise<Row[]> {
    const work = async (run: SqlRunner): Promise<Row[]> => {
      await run(configureTransactionSql);
      const rows = await run<Row, Name>(sql, values);
      await this.record(run, getCauses(rows));
      return rows;
    };
    const committed = await this.database.transaction(work, {
      deadline: statementTimeoutMs,
      signal: new AbortController().signal,
    });
    this.announce(getCauses(committed));
    return committed;
  }

  /**
   * Records the event and the reactions of each delivery. Call it after the statement that ends the deliveries, and
   * call {@link announce} after the commit.
   */
  async record(run: SqlRunner, causes: readonly ReactionCause[]): Promise<void> {
    for (const source of new Set(causes.flatMap((cause) => cause.source ?? []))) {
      const ids = causes.filter((cause) => cause.source === source).map(({ id }) => id);
      await this.builtIn.recordForDeliveries(run, source, ids);
    }
    const ofHandlers = causes.filter(({ source }) => !source);
    if (ofHandlers.length === 0) return;
    const { schema } = this.queue;
    const values = [JSON.stringify(ofHandlers.map(toCauseRow))];
    await run(recordReactionsSql(schema), values);
    await run(linkCausesSql(schema), values);
  }

  /** Wakes the processes that prepare the reactions. */
  announce(causes: readonly ReactionCause[]): void {
    const due = causes
      .flatMap(({ reactions }) => reactions)
      .map(({ channel }) => ({ channel: incomingOf(channel), path: 'ordered' as const, count: 1 }));
    if (due.length > 0) this.wakeUps.committed(new DueWorkSum().add(due).take());
  }

  /**
   * Returns the recipient that a reaction inherits from the delivery that caused it. It is computed again, because a
   * replay may come after that delivery was deleted.
   */
  recipientFor({ reactsTo }: LocalSource, event: unknown): unknown {
    if (reactsTo === undefined) return undefined;
    const causing = this.handlers.local.find(
      ({ recipient, sources }) => recipient && sources.some(({ destination }) => destination === reactsTo),
    );
    try {
      const recipient = causing?.recipient?.((event as { payload: unknown }).payload);
      if (recipient !== undefined) jsonText(recipient, 'recipient', maxRecipientBytes, '', { mayLeaveOut: false });
      return recipient;
    } catch {
      // The handler's `recipient` may be the reason why the delivery failed, and its reaction must still run.
      return undefined;
    }
  }
}

/** Converts a cause into a row for the statements, with new ids for its event and its reactions. */
const toCauseRow = ({ id, type, reactions, receipt }: ReactionCause): CauseRow => ({
  id,
  receipt,
  event_id: uuidv7(),
  type,
  reactions: reactions.map(({ channel, name }) => ({
    id: uuidv7(),
    channel,
    name,
    destination: eventDestination(name, type),
  })),
});
