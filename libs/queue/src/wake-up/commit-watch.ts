import { Injectable } from '@nestjs/common';
import type { EntitySubscriberInterface, QueryRunner } from 'typeorm';
import type { CallerTransaction } from '../transaction/caller-transaction';
import { WorkerDatabase } from '../database/worker-database';
import { type DueWork, DueWorkSum } from '../delivery/due-work';
import { inOwnContext } from '../process/own-context';
import { Queue } from '../queue';
import { WakeUps } from './wake-ups';
import { OwnTransaction } from '../transaction/own-transaction';
import { PgCommits } from './pg-commits';
import { SingleStatement } from '../transaction/single-statement';

/**
 * Wakes workers when a transaction that recorded deliveries commits, however it was opened.
 *
 * TypeORM reports the commit, except a `COMMIT` that the caller runs as a query: those deliveries wait for the next
 * poll. A connection of `pg` reports it too. For other clients, it queries PostgreSQL about the transaction.
 */
@Injectable()
export class CommitWatch implements EntitySubscriberInterface {
  private readonly recorded = new WeakMap<QueryRunner, DueWorkSum>();
  private readonly ofPg = new PgCommits((work) => this.commits.noteCommitted(work));
  private readonly commits: Commits;

  constructor(
    private readonly queue: Queue,
    private readonly wakeUps: WakeUps,
    database: WorkerDatabase,
  ) {
    this.commits = new Commits(database, (work) => wakeUps.committed(work));
  }

  /** Call after the DataSource was initialized, since that replaces its list of subscribers. */
  start(): void {
    this.queue.dataSource?.subscribers.push(this);
    this.wakeUps.beforeStop = () => this.commits.flush();
  }

  /** The DataSource may outlive the module. */
  stop(): void {
    this.commits.stop();
    const subscribers = this.queue.dataSource?.subscribers ?? [];
    const place = subscribers.indexOf(this);
    if (place >= 0) subscribers.splice(place, 1);
  }

  /** Remembers the deliveries that become due when this transaction commits. */
  note(tx: Pick<CallerTransaction, 'connection' | 'xid' | 'pgClient'>, due: readonly DueWork[]): void {
    if (due.length === 0) return;
    const committed = (): void => this.commits.noteCommitted(new DueWorkSum().add(due).take());
    if (tx.connection instanceof SingleStatement) committed();
    else if (tx.connection instanceof OwnTransaction) tx.connection.afterCommit.push(committed);
    else if (tx.xid === undefined) {
      const runner = tx.connection as QueryRunner;
      this.recorded.set(runner, (this.recorded.get(runner) ?? new DueWorkSum()).add(due));
    } else if (!this.ofPg.note(tx.pgClient, due)) this.commits.noteOpen(tx.xid, due);
  }

  afterTransactionCommit({ queryRunner }: { queryRunner: QueryRunner }): void {
    // TypeORM also reports a commit when a savepoint is released.
    if (queryRunner.isTransactionActive) return;
    const recorded = this.recorded.get(queryRunner);
    this.recorded.delete(queryRunner);
    if (recorded) this.commits.noteCommitted(recorded.take());
  }

  afterTransactionRollback({ queryRunner }: { queryRunner: QueryRunner }): void {
    if (!queryRunner.isTransactionActive) this.recorded.delete(queryRunner);
  }
}

/** $1 transaction ids */
export const statusSql = 'SELECT xid, pg_xact_status(xid::xid8) AS status FROM unnest($1::text[]) AS xid';

/** In ms. A transaction that is still open after the last pause is left to the polls. */
const lastPause = 512;

/**
 * Each commit adds this much to the rest before the next wake-up, in ms, and time pays it off. The first
 * {@link freeRest} are not waited for, so bursts below 300 commits per second start at once. Above, the rest grows to
 * {@link longestRest}: a claim with its look-ups and outcomes costs as much for itself as for ten of its deliveries.
 */
const restPerCommit = 3;
const freeRest = 15;
const longestRest = 40;

interface Open {
  readonly work: DueWorkSum;
  /**
   * Until the next look, in ms: doubled each time, so that the delay is at most about as long as the transaction went
   * on.
   */
  pause: number;
  /** When to look next, by `performance.now()`. */
  at: number;
}

/**
 * Reports commits, in groups if there are many. For open transactions, it asks PostgreSQL on the workers' connections.
 * A `NOTIFY` in the caller's transaction would take a database-wide lock at its commit: eight clients then committed
 * 800 transactions per second instead of 1,840.
 *
 * Of the limits on wake-ups, only this one covers the workers of the same process and the queries about open
 * transactions. In the simulation, 1,052 jobs with ordering keys at 700 commits per second take 2,472 statements with
 * it, and 3,356 without. A limit as strict as that of notifications would start them after 5 ms instead of 1 ms at 200
 * commits per second (medians).
 */
class Commits {
  private readonly open = new Map<string, Open>();
  /** What each transaction has recorded whose commit is not reported yet. */
  private committed: DueWork[][] = [];
  /** By `performance.now()`. */
  private restsUntil = 0;
  private timer: NodeJS.Timeout | undefined;
  private timerAt = Infinity;
  private looking: Promise<void> | undefined;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly onCommit: (work: DueWork[]) => void,
  ) {}

  noteOpen(xid: string, due: readonly DueWork[]): void {
    const work = (this.open.get(xid)?.work ?? new DueWorkSum()).add(due);
    const entry = { work, pause: 1, at: performance.now() + 1 };
    this.open.set(xid, entry);
    this.plan(entry.at);
  }

  noteCommitted(due: DueWork[]): void {
    this.committed.push(due);
    if (performance.now() >= this.restsUntil) this.report();
    else this.plan(0);
  }

  /** Reports what has committed by now. */
  async flush(): Promise<void> {
    await this.looking;
    await this.look();
  }

  stop(): void {
    clearTimeout(this.timer);
    this.open.clear();
    this.committed = [];
  }

  /** Looks at that time, or after the rest. */
  private plan(earliest: number): void {
    const at = Math.max(earliest, this.restsUntil);
    if (this.looking || at >= this.timerAt) return;
    clearTimeout(this.timer);
    this.timerAt = at;
    this.timer = inOwnContext(() => setTimeout(() => void this.look(), Math.max(0, at - performance.now())).unref());
  }

  private look(): Promise<void> {
    clearTimeout(this.timer);
    this.timerAt = Infinity;
    return (this.looking ??= this.readStates().finally(() => {
      this.looking = undefined;
      this.report();
      this.plan([...this.open.values()].reduce((first, { at }) => Math.min(first, at), Infinity));
    }));
  }

  private async readStates(): Promise<void> {
    if (this.open.size === 0) return;
    try {
      const rows = await this.database.query<{ xid: string; status: string }>('deliveries_xact_status', statusSql, [
        [...this.open.keys()],
      ]);
      for (const { xid, status } of rows) {
        const entry = this.open.get(xid);
        /* istanbul ignore if -- the module was stopped in the meantime */
        if (!entry) continue;
        if (status === 'committed') this.committed.push(entry.work.take());
        if (status === 'in progress' && entry.pause <= lastPause) this.postpone(entry);
        else this.open.delete(xid);
      }
    } catch {
      // PostgreSQL can't be reached. The polls find the deliveries.
      this.open.clear();
    }
  }

  private report(): void {
    const commits = this.committed.splice(0);
    if (commits.length === 0) return;
    const now = performance.now();
    const owed = Math.max(this.restsUntil, now - freeRest) + restPerCommit * commits.length;
    this.restsUntil = Math.min(now + longestRest, owed);
    this.onCommit(commits.length === 1 ? commits[0]! : new DueWorkSum().add(commits.flat()).take());
  }

  private postpone(entry: Open): void {
    const now = performance.now();
    if (entry.at > now) return;
    entry.at = now + entry.pause;
    entry.pause *= 2;
  }
}
