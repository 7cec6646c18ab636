import type { WorkerDatabase } from '../database/worker-database';
import { arrayOf } from '../delivery/row';
import { Loop } from '../process/loop';
import { type Confirmed, confirmSql } from './lease.sql';
import type { LeasedEvent } from './leased-event';

/** The longest time between two questions about an open transaction, in ms. */
const longestPause = 1_000;

/**
 * The leased events whose commit is not certain. Asks PostgreSQL about each from its `confirmAt`, until its transaction
 * has ended.
 */
export class Confirmations {
  private readonly events = new Set<LeasedEvent>();
  private readonly loop = new Loop(() => this.confirmDue());
  private readonly text: string;

  /** @param onEnded gets a row for each of the event's deliveries */
  constructor(
    private readonly database: WorkerDatabase,
    schema: string,
    private readonly onEnded: (leased: LeasedEvent, rows: readonly Confirmed[]) => void,
  ) {
    this.text = confirmSql(schema);
  }

  /** @param at by `performance.now()` */
  add(leased: LeasedEvent, at = leased.confirmAt): void {
    leased.confirmAt = at;
    this.events.add(leased);
    this.loop.wake(Math.max(0, at - performance.now()));
  }

  /** @returns false if it has been confirmed already */
  delete(leased: LeasedEvent): boolean {
    return this.events.delete(leased);
  }

  /** Asks now about all whose transaction is known. */
  hurry(): void {
    for (const leased of this.events) if (leased.xid !== undefined) this.add(leased, 0);
  }

  stop(): void {
    void this.loop.stop();
  }

  private async confirmDue(): Promise<void> {
    const now = performance.now();
    // Timers can fire up to a millisecond early.
    const due = [...this.events].filter(({ confirmAt }) => confirmAt <= now + 1);
    // So the delay is at most about half as long as the transaction went on.
    for (const leased of due) leased.confirmAt = now + Math.min(longestPause, (now - leased.askedAt) / 2);
    if (due.length > 0) await this.confirm(due, now);
    for (const leased of this.events) this.add(leased);
  }

  private async confirm(due: readonly LeasedEvent[], now: number): Promise<void> {
    const asked = due.map((leased) => ({ leased, xid: leased.xid, deliveries: leased.deliveries }));
    const values = [
      asked.flatMap(({ xid = 'NULL', deliveries }) => deliveries.map(() => xid)),
      asked.flatMap(({ deliveries }) => deliveries.map(({ id }) => id)),
      asked.flatMap(({ leased, deliveries }) => deliveries.map(() => leased.token)),
    ];
    // The connection reports an outage, and the next pass asks again.
    const rows = await this.database
      .query<Confirmed>('deliveries_confirm', this.text, values.map(arrayOf), { mayRepeat: true })
      .catch(() => undefined);
    if (!rows) return;
    for (const { leased, xid, deliveries } of asked) {
      const own = rows.splice(0, deliveries.length);
      if (!own[0]!.has_ended) leased.hasLapsed = now > leased.lapsesAt;
      // A slow record may have answered in the meantime.
      else if (xid === leased.xid && this.delete(leased)) {
        leased.checkedAt = now;
        this.onEnded(leased, own);
      }
    }
  }
}
