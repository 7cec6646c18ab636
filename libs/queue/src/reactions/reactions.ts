import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { KnownHandlers, type LocalSource, type Reaction } from '../channel/known-handlers';
import { WorkerDatabase, type WorkerStatement } from '../database/worker-database';
import type { Delivery } from '../delivery/delivery';
import { DueWorkSum } from '../delivery/due-work';
import { eventDestination, gaveUpType, handlerChannels, incomingOf } from '../delivery/handler-rows';
import { Queue } from '../queue';
import { jsonText, maxRecipientBytes } from '../record/check-draft';
import { WakeUps } from '../wake-up/wake-ups';
import { configureTransactionSql, type FailureRow, linkCausesSql, recordReactionsSql } from './reactions.sql';

/** The timeout of each statement in a transaction that stores failures with their reactions, in ms. */
const statementTimeoutMs = 10_000;

/** A failed delivery to which at least one handler reacts. */
export interface FinalFailure {
  readonly id: string;
  /** The type of the `gaveUp` event to record. */
  readonly type: string;
  readonly reactions: readonly Reaction[];
}

/** Records the events of `gaveUp`, in the transaction that stores the failure. See README.md. */
@Injectable()
export class Reactions {
  constructor(
    private readonly database: WorkerDatabase,
    private readonly handlers: KnownHandlers,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /**
   * Looks up the handlers that react if this delivery fails permanently. It sends no statement.
   *
   * @returns undefined if no handler reacts
   */
  findForFailure({
    id,
    channel,
    destination,
  }: Pick<Delivery, 'id' | 'channel' | 'destination'>): FinalFailure | undefined {
    const reactions = handlerChannels.includes(channel) ? this.handlers.reactionsTo(channel, destination) : [];
    return reactions.length > 0 ? { id, type: gaveUpType(destination), reactions } : undefined;
  }

  /**
   * Runs a statement that may fail deliveries, and records their `gaveUp` events in the same transaction.
   *
   * @param getFailures returns the failures that the statement has stored
   */
  async runAndRecord<Row extends object>(
    text: string,
    values: unknown[],
    getFailures: (rows: Row[]) => FinalFailure[],
  ): Promise<Row[]> {
    const work = async (run: WorkerStatement): Promise<Row[]> => {
      await run(configureTransactionSql);
      const rows = await run<Row>(text, values);
      await this.record(run, getFailures(rows));
      return rows;
    };
    const committed = await this.database.transaction(work, {
      deadline: statementTimeoutMs,
      signal: new AbortController().signal,
    });
    this.announce(getFailures(committed));
    return committed;
  }

  /**
   * Records the `gaveUp` event and the reactions of each failure. Call it after the statement that fails the
   * deliveries, and call {@link announce} after the commit.
   */
  async record(run: WorkerStatement, failures: readonly FinalFailure[]): Promise<void> {
    if (failures.length === 0) return;
    const { schema } = this.queue;
    const values = [JSON.stringify(failures.map(toFailureRow))];
    const [row] = await run<{ reads_subjects: boolean }>(recordReactionsSql(schema), values);
    await run(linkCausesSql(schema, row!.reads_subjects), values);
  }

  /** Wakes the processes that prepare the reactions. */
  announce(failures: readonly FinalFailure[]): void {
    const due = failures
      .flatMap(({ reactions }) => reactions)
      .map(({ channel }) => ({ channel: incomingOf(channel), path: 'ordered' as const, count: 1 }));
    if (due.length > 0) this.wakeUps.committed(new DueWorkSum().add(due).take());
  }

  /**
   * Returns the recipient that a reaction inherits from the failed delivery. It is computed again, because a replay may
   * come after that delivery was deleted.
   */
  recipientFor({ reactsTo }: LocalSource, event: unknown): unknown {
    if (reactsTo === undefined) return undefined;
    const failed = this.handlers.local.find(
      ({ recipient, sources }) => recipient && sources.some(({ destination }) => destination === reactsTo),
    );
    try {
      const recipient = failed?.recipient?.((event as { payload: unknown }).payload);
      if (recipient !== undefined) jsonText(recipient, 'recipient', maxRecipientBytes, '', { mayLeaveOut: false });
      return recipient;
    } catch {
      // The handler's `recipient` may be the reason why the delivery failed, and its reaction must still run.
      return undefined;
    }
  }
}

/** Converts a failure into a row for the statements, with new ids for its event and its reactions. */
const toFailureRow = ({ id, type, reactions }: FinalFailure): FailureRow => ({
  id,
  event_id: uuidv7(),
  type,
  reactions: reactions.map(({ channel, name }) => ({
    id: uuidv7(),
    channel,
    name,
    destination: eventDestination(name, type),
  })),
});
