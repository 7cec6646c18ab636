import { Injectable } from '@nestjs/common';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import { orderValues } from '../../database/connections/named-sql';
import type { DueWork } from '../../core/delivery/due-work';
import { DeliveriesError, InvalidDraftError } from '../../core/errors';
import { Queue } from '../../database/queue';
import { maxDestinationLength, maxLaneLength, maxPayloadBytes, maxRecipientBytes } from './check-draft';
import { insertQuery, insertQueryParameters, deleteEvents } from './insert-query.sql';
import { toArrayLiteral } from '../../core/delivery/row';
import { currentTraceparent } from '../../core/process/tracing';
import type { EventQuery, RecordPlan } from './plan';

/** The rule that an InvalidDraftError states for each column that a channel's query can get wrong. */
const rulesByColumn: Readonly<Record<string, string>> = {
  destination: `must have 1 to ${maxDestinationLength} characters in each row`,
  payload: `is required, with at most ${maxPayloadBytes} bytes of JSON in 200 levels, in each row`,
  recipient: `must be at most ${maxRecipientBytes} bytes of JSON in 200 levels, in each row`,
  lane: `must have at most ${maxLaneLength} characters in each row`,
  tenant: `must have at most ${maxLaneLength} characters in each row, and requires a lane`,
  not_before: 'must be before the year 10000 in each row',
  deadline: 'must be between the years 1970 and 9999, or infinite for none, in each row',
};

/** The result row of {@link insertQuery}: the first invalid column if there is one, and counts of deliveries. */
interface InsertQueryRow {
  readonly refused: string | null;
  readonly inserted: number;
  readonly due: number;
  readonly due_in_lanes: number;
}

/** Inserts the deliveries that queries produce, on the caller's connection. */
@Injectable()
export class QueryInserter {
  /** The statement that deletes the events of a failed call, and their deliveries. */
  private readonly deleteEventsStatement: GuardedStatement;

  constructor(private readonly queue: Queue) {
    this.deleteEventsStatement = deleteEvents(queue.schema);
  }

  /**
   * Inserts the deliveries that a plan's queries produce. The rows of a query can only be checked when it runs, which
   * is after its event was written. If a row is invalid, all events of the plan are deleted again.
   *
   * @returns the number of deliveries by event id, and those that are due
   * @throws InvalidDraftError
   */
  async insertAll(
    tx: CallerTransaction,
    { events, queries }: RecordPlan,
  ): Promise<{ counts: Map<string, number>; due: DueWork[] }> {
    const counts = new Map<string, number>();
    const due: DueWork[] = [];
    try {
      for (const query of queries) {
        const inserted = await this.insert(tx, query);
        counts.set(query.eventId, inserted.count + (counts.get(query.eventId) ?? 0));
        due.push(...inserted.due);
      }
    } catch (error) {
      const eventIds = events.map(({ id }) => id);
      // Any other error has aborted the transaction, including the inserts.
      if (error instanceof DeliveriesError) await this.deleteRecorded(tx, eventIds);
      throw error;
    }
    return { counts, due };
  }

  /**
   * Runs a channel's query, and inserts a delivery for each of its rows.
   *
   * @throws InvalidDraftError if a row is invalid; nothing is inserted then
   */
  private async insert(
    tx: CallerTransaction,
    { eventId, channel, query, hasAccounts }: EventQuery,
  ): Promise<{ count: number; due: DueWork[] }> {
    const { sql, parameters } = query;
    const ownValues = orderValues(insertQueryParameters, {
      token: tx.token,
      eventId,
      channel,
      maxDestinationLength: String(maxDestinationLength),
      maxPayloadBytes: String(maxPayloadBytes),
      maxRecipientBytes: String(maxRecipientBytes),
      maxLaneLength: String(maxLaneLength),
      traceparent: currentTraceparent(),
    });
    const statement = insertQuery(this.queue.schema, sql, parameters.length, hasAccounts);
    const [row] = await tx.query<InsertQueryRow>(statement, [...parameters, ...ownValues]);
    const { refused, inserted, due: plain, due_in_lanes: inLanes } = row!;
    if (refused !== null) {
      throw new InvalidDraftError(refused, rulesByColumn[refused]!, `Query of channel "${channel}"`);
    }
    const due: DueWork[] = [
      { channel, path: 'plain', count: plain },
      { channel, path: 'lane', count: inLanes },
    ];
    return { count: inserted, due: due.filter(({ count }) => count > 0) };
  }

  /** Deletes events and their deliveries. */
  async deleteRecorded(tx: CallerTransaction, eventIds: readonly string[]): Promise<void> {
    await tx.query(this.deleteEventsStatement, [tx.token, toArrayLiteral(eventIds)]);
  }
}
