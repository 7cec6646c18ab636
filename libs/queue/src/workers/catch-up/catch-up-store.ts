import { secondMs, Semaphore } from '../../../../utils/src';
import { toArrayLiteral } from '../../core/delivery/row';
import { BatchLoader } from '../../database/connections/batch-loader';
import type { SqlRunner, ValuesOf } from '../../database/connections/named-sql';
import type { OwnDatabase } from '../../database/connections/own-database';
import { markCatchingUpSql } from './marks.sql';
import { lateSuccessesSql } from './late-successes.sql';
import { releaseRetriesSql, type RetryProgress, retryProgressSql } from './release-retries.sql';
import type { FindRetriesSql } from './find-retries.sql';

/** The timeout of each statement of a catch-up. */
const statementTimeoutMs = 10 * secondMs;

/** Which retries of one receiver a pass frees. The times are by the database's clock. */
export interface RetryFilter {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  /** The time in which their last attempt has run. */
  readonly since: Date | '-infinity';
  readonly until: Date | 'infinity';
  /** They have had fewer early attempts than this. */
  readonly round: number;
  /** Their last error, and the values of their column `tenant`. Both are null for all retries. */
  readonly error: string | null;
  readonly tenants: readonly string[] | null;
}

/** A retry, with the number of attempts that its delivery has had. */
export interface Retry {
  readonly id: string;
  readonly attempts: number;
}

/** The success of a delivery that had failed several times. It suggests that the cause of its last error has gone. */
export interface LateSuccess {
  readonly channel: string;
  readonly lane: string;
  /** The delivery's column `tenant`. */
  readonly tenant: string;
  readonly error: string;
  /** When it succeeded, by the database's clock. */
  readonly at: Date;
  /** Whether a process has marked its receiver as catching up. */
  readonly isMarked: boolean;
  /** Whether no catch-up has brought the delivery forward, and its last failure belongs to no stored outage. */
  readonly isUnprompted: boolean;
}

/** The tenant or ordering key, and the due time, behind which a page begins. Both are null for the first page. */
export interface PagePosition {
  readonly afterName: string | null;
  readonly afterDueUs: number | null;
}

/** The row of a {@link FindRetriesSql}. `size` also counts the deliveries that may not move. */
export interface Page extends PagePosition {
  /** An early retry may not run yet. */
  readonly found: readonly (Retry & { readonly reader: number; readonly isEarly: boolean })[];
  readonly size: number;
}

interface PageRequest {
  readonly sql: FindRetriesSql;
  readonly values: ValuesOf<FindRetriesSql>;
}

/** Retries of which the first `most` are released that still match the filter. */
interface Portion extends RetryFilter {
  readonly ids: readonly string[];
  readonly most: number;
}

/** A released retry, with its position in the ids of its portion, from 1. */
type ReleasedRetry = Retry & { readonly position: number };

/** A receiver with which this process catches up for at least `forMs` more. */
interface Mark {
  readonly channel: string;
  readonly lane: string;
  readonly forMs: number;
}

/**
 * Sends the statements of a process's catch-ups. Those that take a step together share them, so the number of
 * statements doesn't grow with the receivers that come back.
 */
export class CatchUpStore {
  /** Reads what has become of a pass's released retries, in their order. */
  readonly progress = new BatchLoader((passes: readonly (readonly Retry[])[]) => this.readProgress(passes));
  /** Reads a page, which is undefined if it is empty. */
  readonly pages = new BatchLoader((requests: readonly PageRequest[]) => this.readPages(requests));
  readonly releases = new BatchLoader((portions: readonly Portion[]) => this.release(portions));
  readonly marks = new BatchLoader((marks: readonly Mark[]) => this.storeMarks(marks));
  /** Keeps catch-ups to one connection, because the dashboard and the reports share their pool. */
  private readonly connection = new Semaphore(1);

  /** @param shutdown once it is aborted, further statements are refused */
  constructor(
    private readonly database: OwnDatabase,
    private readonly shutdown: AbortSignal,
  ) {}

  /** Reads the tenants and last errors of the deliveries with these ids. */
  readLateSuccesses(ids: readonly string[]): Promise<LateSuccess[]> {
    return this.transaction((run) => run(lateSuccessesSql, { ids: toArrayLiteral(ids) }));
  }

  private async readProgress(passes: readonly (readonly Retry[])[]): Promise<RetryProgress[][]> {
    const retries = passes.flat();
    const ids = toArrayLiteral(retries.map(({ id }) => id));
    const attempts = toArrayLiteral(retries.map((retry) => retry.attempts));
    const rows: { progress: RetryProgress }[] = await this.transaction((run) =>
      run(retryProgressSql, { ids, attempts }),
    );
    let index = 0;
    return passes.map((ofPass) => ofPass.map(() => rows[index++]!.progress));
  }

  /** Each page has its own statement, so that the timeout needs to cover only one. */
  private readPages(requests: readonly PageRequest[]): Promise<(Page | undefined)[]> {
    return this.transaction(async (run) => {
      const pages: (Page | undefined)[] = [];
      for (const { sql, values } of requests) {
        this.shutdown.throwIfAborted();
        const [page]: Page[] = await run(sql, values);
        pages.push(page);
      }
      return pages;
    });
  }

  private async release(given: readonly Portion[]): Promise<ReleasedRetry[][]> {
    const portions = JSON.stringify(given.map((portion, index) => ({ ...portion, portion: index })));
    const rows: (ReleasedRetry & { portion: number })[] = await this.transaction((run) =>
      run(releaseRetriesSql, { portions }),
    );
    const released = given.map((): ReleasedRetry[] => []);
    for (const row of rows) released[row.portion]!.push(row);
    return released;
  }

  private async storeMarks(marks: readonly Mark[]): Promise<undefined[]> {
    const channels = marks.map(({ channel }) => channel);
    const lanes = marks.map(({ lane }) => lane);
    const forMs = marks.map((mark) => mark.forMs);
    await this.transaction((run) => run(markCatchingUpSql, { channels, lanes, forMs }));
    return marks.map(() => undefined);
  }

  private transaction<T>(work: (run: SqlRunner) => Promise<T>): Promise<T> {
    return this.connection.run(() => {
      this.shutdown.throwIfAborted();
      return this.database.indexedTransaction(work, statementTimeoutMs);
    });
  }
}
