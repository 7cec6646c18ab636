import type { WorkerDatabase } from '../connections/worker-database';
import { type DueWork, DueWorkSum } from '../../core/delivery/due-work';
import { inOwnContext } from '../../core/process/own-context';

/**
 * Reads whether transactions are in progress, committed or aborted.
 *
 * $1 transaction ids
 */
const statusSql = 'SELECT xid, pg_xact_status(xid::xid8) AS status FROM unnest($1::text[]) AS xid';

/** The longest interval between two checks of an open transaction. After that, it is left to the polls. */
const maxCheckIntervalMs = 512;

/**
 * Each commit adds this much to the delay before the next wake-up, and time pays it off. Batching wake-ups is worth it,
 * because a claim with its lookups and outcomes costs as much for itself as for ten of its deliveries.
 */
const delayPerCommitMs = 3;
/** The part of the delay between wake-ups that is skipped, so that bursts below 300 commits a second don't wait. */
const burstAllowanceMs = 15;
/** The longest delay between two wake-ups, which is reached above 300 commits per second. */
const maxWakeUpDelayMs = 40;

/** A transaction that has recorded deliveries, and whose commit is found by querying PostgreSQL. */
interface PolledTransaction {
  readonly work: DueWorkSum;
  /**
   * The time between the next two checks. It doubles each time, so that the wake-up is late by at most about as long as
   * the transaction went on.
   */
  intervalMs: number;
  /** When to check the transaction next, by `performance.now()`. */
  nextCheckAt: number;
}

/**
 * Reports commits, in groups if there are many. For open transactions, it asks PostgreSQL on the workers' connections.
 * A `NOTIFY` in the caller's transaction would take a database-wide lock at its commit: eight clients then committed
 * 800 transactions per second instead of 1,840.
 *
 * Among the limits on wake-ups, only this one covers the workers of the same process and the queries about open
 * transactions. It is looser than that of notifications, because it also delays the start of local deliveries.
 */
export class CommitReporter {
  /** The transactions whose status is being polled, by transaction id. */
  private readonly openTransactions = new Map<string, PolledTransaction>();
  /** The deliveries of each committed transaction that is not reported yet. */
  private committed: DueWork[][] = [];
  /** The earliest time of the next report of commits, by `performance.now()`. */
  private nextReportAt = 0;
  /** The timer of the next check for commits. */
  private timer: NodeJS.Timeout | undefined;
  /** When the planned check runs, by `performance.now()`. Infinity if none is planned. */
  private timerAt = Infinity;
  /** The running check of open transactions. */
  private runningCheck: Promise<void> | undefined;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly onCommit: (work: DueWork[]) => void,
  ) {}

  /** Polls an open transaction until it ends, and reports its deliveries if it commits. */
  pollUntilEnded(xid: string, due: readonly DueWork[]): void {
    const work = (this.openTransactions.get(xid)?.work ?? new DueWorkSum()).add(due);
    const entry = { work, intervalMs: 1, nextCheckAt: performance.now() + 1 };
    this.openTransactions.set(xid, entry);
    this.scheduleCheck(entry.nextCheckAt);
  }

  /** Reports the deliveries of a committed transaction: now, or with others after the current delay. */
  addCommitted(due: DueWork[]): void {
    this.committed.push(due);
    if (performance.now() >= this.nextReportAt) this.report();
    else this.scheduleCheck(0);
  }

  /** Reports what has committed by now. */
  async flush(): Promise<void> {
    await this.runningCheck;
    await this.check();
  }

  /** Forgets all transactions, and cancels the planned check. */
  stop(): void {
    clearTimeout(this.timer);
    this.openTransactions.clear();
    this.committed = [];
  }

  /** Plans a check for the time `earliest`, or for the end of the current delay if that is later. */
  private scheduleCheck(earliest: number): void {
    const at = Math.max(earliest, this.nextReportAt);
    if (this.runningCheck || at >= this.timerAt) return;
    clearTimeout(this.timer);
    this.timerAt = at;
    this.timer = inOwnContext(() => setTimeout(() => void this.check(), Math.max(0, at - performance.now())).unref());
  }

  /** Checks the open transactions, reports what has committed, and plans the next check. Concurrent calls share one. */
  private check(): Promise<void> {
    clearTimeout(this.timer);
    this.timerAt = Infinity;
    this.runningCheck ??= this.readStatuses().finally(() => {
      this.runningCheck = undefined;
      this.report();
      const nextCheckAt = [...this.openTransactions.values()].reduce(
        (earliest, entry) => Math.min(earliest, entry.nextCheckAt),
        Infinity,
      );
      this.scheduleCheck(nextCheckAt);
    });
    return this.runningCheck;
  }

  /**
   * Queries the status of the open transactions, and keeps the deliveries of those that have committed for the next
   * report.
   */
  private async readStatuses(): Promise<void> {
    if (this.openTransactions.size === 0) return;
    try {
      const xids = [...this.openTransactions.keys()];
      const rows = await this.database.query<{ xid: string; status: string }>('deliveries_xact_status', statusSql, [
        xids,
      ]);
      for (const { xid, status } of rows) {
        const entry = this.openTransactions.get(xid);
        /* istanbul ignore if -- the module was stopped in the meantime */
        if (!entry) continue;
        if (status === 'committed') this.committed.push(entry.work.take());
        if (status === 'in progress' && entry.intervalMs <= maxCheckIntervalMs) this.postpone(entry);
        else this.openTransactions.delete(xid);
      }
    } catch {
      // PostgreSQL can't be reached. The polls find the deliveries.
      this.openTransactions.clear();
    }
  }

  /** Passes the deliveries of all unreported commits on in one wake-up, and sets the delay before the next. */
  private report(): void {
    const commits = this.committed.splice(0);
    const [firstCommit] = commits;
    if (!firstCommit) return;
    const now = performance.now();
    const delayEndsAt = Math.max(this.nextReportAt, now - burstAllowanceMs) + delayPerCommitMs * commits.length;
    this.nextReportAt = Math.min(now + maxWakeUpDelayMs, delayEndsAt);
    this.onCommit(commits.length === 1 ? firstCommit : new DueWorkSum().add(commits.flat()).take());
  }

  /** Plans the next check of a transaction that is still open, with exponential backoff. */
  private postpone(entry: PolledTransaction): void {
    const now = performance.now();
    if (entry.nextCheckAt > now) return;
    entry.nextCheckAt = now + entry.intervalMs;
    entry.intervalMs *= 2;
  }
}
