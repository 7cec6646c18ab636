import { Injectable } from '@nestjs/common';
import type { EntitySubscriberInterface, QueryRunner } from 'typeorm';
import type { CallerTransaction } from '../transaction/caller-transaction';
import { WorkerDatabase } from '../connections/worker-database';
import { type DueWork, DueWorkSum } from '../../core/delivery/due-work';
import { ownSubscribers } from '../clients/typeorm/data-source';
import { Queue } from '../queue';
import { WakeUps } from './wake-ups';
import { OwnTransaction } from '../transaction/own-transaction';
import { PgCommits } from './pg-commits';
import { SingleStatement } from '../transaction/single-statement';
import { CommitReporter } from './commit-reporter';

/**
 * Wakes workers when a transaction that recorded deliveries commits, however it was opened.
 *
 * TypeORM reports the commit, except a `COMMIT` that the caller runs as a query: those deliveries wait for the next
 * poll. A connection of `pg` reports it too. For other clients, it queries PostgreSQL about the transaction.
 */
@Injectable()
export class CommitWatch implements EntitySubscriberInterface {
  /** The deliveries that the open transaction of each TypeORM query runner has recorded. */
  private readonly recorded = new WeakMap<QueryRunner, DueWorkSum>();
  /** Sees commits in the server's replies on `pg` connections, which saves asking PostgreSQL. */
  private readonly pgCommits = new PgCommits((work) => this.commits.addCommitted(work));
  /** Passes the work of committed transactions on to the wake-ups. */
  private readonly commits: CommitReporter;

  constructor(
    private readonly queue: Queue,
    private readonly wakeUps: WakeUps,
    database: WorkerDatabase,
  ) {
    this.commits = new CommitReporter(database, (work) => wakeUps.committed(work));
  }

  /**
   * Subscribes to TypeORM's commits. Call it after the DataSource was initialized, since that replaces its list of
   * subscribers.
   */
  start(): void {
    ownSubscribers.add(this);
    this.queue.dataSource?.subscribers.push(this);
    this.wakeUps.beforeStop = () => this.commits.flush();
  }

  /** Stops watching commits, and unsubscribes from the DataSource, which may outlive the module. */
  stop(): void {
    this.commits.stop();
    const subscribers = this.queue.dataSource?.subscribers ?? [];
    const index = subscribers.indexOf(this);
    if (index >= 0) subscribers.splice(index, 1);
  }

  /** Remembers the deliveries that become due when this transaction commits. */
  note(tx: Pick<CallerTransaction, 'connection' | 'xid' | 'pgClient'>, due: readonly DueWork[]): void {
    this.queue.start.onEarlyRecording?.();
    if (due.length === 0) return;
    const reportCommit = (): void => this.commits.addCommitted(new DueWorkSum().add(due).take());
    if (tx.connection instanceof SingleStatement) {
      reportCommit();
    } else if (tx.connection instanceof OwnTransaction) {
      tx.connection.afterCommit.push(reportCommit);
    } else if (tx.xid === undefined) {
      // Only TypeORM's transactions come without an id, because it reports their commits.
      const runner = tx.connection as QueryRunner;
      const recorded = this.recorded.get(runner) ?? new DueWorkSum();
      this.recorded.set(runner, recorded.add(due));
    } else {
      const isWatched = this.pgCommits.watch(tx.pgClient, due);
      if (!isWatched) this.commits.pollUntilEnded(tx.xid, due);
    }
  }

  /** Wakes the workers for what a TypeORM transaction has recorded. TypeORM calls this after each commit. */
  afterTransactionCommit({ queryRunner }: { queryRunner: QueryRunner }): void {
    // TypeORM also reports a commit when a savepoint is released.
    if (queryRunner.isTransactionActive) return;
    const recorded = this.recorded.get(queryRunner);
    this.recorded.delete(queryRunner);
    if (recorded) this.commits.addCommitted(recorded.take());
  }

  /** Forgets what a TypeORM transaction has recorded, unless only a savepoint was rolled back. */
  afterTransactionRollback({ queryRunner }: { queryRunner: QueryRunner }): void {
    if (!queryRunner.isTransactionActive) this.recorded.delete(queryRunner);
  }
}
