import type { WorkerDatabase } from '../../database/connections/worker-database';
import { toArrayLiteral } from '../../core/delivery/row';
import { Loop } from '../../core/process/loop';
import { type ConfirmationRow, confirmSql } from './lease.sql';
import type { LeasedEvent } from './leased-event';

/** The longest time between two queries about the same open transaction. */
const maxConfirmIntervalMs = 1_000;

/**
 * Finds out whether leased events have committed, when their connection doesn't prove it. It queries PostgreSQL about
 * each event from its `confirmAt` on, until its transaction has ended.
 */
export class Confirmations {
  /** The leased events whose commit is not certain yet. */
  private readonly events = new Set<LeasedEvent>();
  private readonly loop = new Loop(() => this.confirmDue());

  /** @param onEnded called when an event's transaction has ended, with a row for each of its deliveries */
  constructor(
    private readonly database: WorkerDatabase,
    private readonly onEnded: (leased: LeasedEvent, rows: readonly ConfirmationRow[]) => void,
  ) {}

  /**
   * Plans a query about the event's transaction.
   *
   * @param at the time of the query, by `performance.now()`
   */
  add(leased: LeasedEvent, at = leased.confirmAt): void {
    leased.confirmAt = at;
    this.events.add(leased);
    this.loop.wake(at - performance.now());
  }

  /**
   * Stops querying about the event.
   *
   * @returns false if it has been confirmed already
   */
  delete(leased: LeasedEvent): boolean {
    return this.events.delete(leased);
  }

  /** Queries now about all events whose transaction id is known. */
  hurry(): void {
    for (const leased of this.events) if (leased.xid !== undefined) this.add(leased, 0);
  }

  /** Stops all queries, at the shutdown. */
  stop(): void {
    void this.loop.stop();
  }

  /** Queries about the events whose time has come, and plans the next query for those that remain. */
  private async confirmDue(): Promise<void> {
    const now = performance.now();
    // Timers can fire up to a millisecond early.
    const due = [...this.events].filter(({ confirmAt }) => confirmAt <= now + 1);
    // With this backoff, a confirmation is late by at most about half as long as the transaction went on.
    for (const leased of due) leased.confirmAt = now + Math.min(maxConfirmIntervalMs, (now - leased.askedAt) / 2);
    if (due.length > 0) await this.confirm(due, now);
    for (const leased of this.events) this.add(leased);
  }

  /** Reads the state of these events' transactions and leases in one statement, and reports those that have ended. */
  private async confirm(due: readonly LeasedEvent[], now: number): Promise<void> {
    const snapshots = due.map((leased) => ({ leased, xid: leased.xid, deliveries: leased.deliveries }));
    const values = {
      xids: toArrayLiteral(snapshots.flatMap(({ xid = 'NULL', deliveries }) => deliveries.map(() => xid))),
      ids: toArrayLiteral(snapshots.flatMap(({ deliveries }) => deliveries.map(({ id }) => id))),
      tokens: toArrayLiteral(snapshots.flatMap(({ leased, deliveries }) => deliveries.map(() => leased.token))),
    };
    const reading: Promise<ConfirmationRow[]> = this.database.query('deliveries_confirm', confirmSql, values, {
      mayRepeat: true,
    });
    // The connection reports an outage, and the next pass asks again.
    const rows = await reading.catch(() => undefined);
    if (!rows) return;
    for (const { leased, xid, deliveries } of snapshots) {
      // The statement returns a row for each delivery, and an event has at least one.
      const eventRows = rows.splice(0, deliveries.length);
      if (!eventRows[0]!.has_ended) {
        leased.hasLapsed = now > leased.lapsesAt;
        continue;
      }
      // A slow record may have answered in the meantime, and named the transaction that this query didn't know.
      if (xid === leased.xid && this.delete(leased)) {
        leased.checkedAt = now;
        this.onEnded(leased, eventRows);
      }
    }
  }
}
