import { BatchLoader, inOwnContext, type OwnDatabase, type ValuesOf, type WorkerDatabase } from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import type { JobStatus } from './job-status';
import { statusSql } from './status.sql';

/** How long the prepared statement may take before the same read starts on a connection for operations. */
const fallbackDelayMs = 500;

/** A request for the status of the delivery that an event has for one handler. */
export interface StatusRequest {
  readonly eventId: string;
  readonly handler: string;
  /** Whether to read the output and the payload even if the delivery is pending. */
  readonly isWhole: boolean;
}

/** A job's status, with the position `n` of its request in the batch, counted from 1. */
type StatusRow = JobStatus & { readonly n: number };

/**
 * Reads the status of jobs, with one statement for all questions that are due.
 *
 * It is a prepared statement on a connection of the workers, because planning it costs over ten times as much as
 * running it. If that fails or is late, a connection for operations repeats the read. That pool has shorter timeouts,
 * and its errors say what to do.
 */
export class StatusReader {
  /** Combines concurrent requests for a status into one query. */
  private readonly loader = new BatchLoader((questions: readonly StatusRequest[]) => this.readAll(questions));
  /**
   * Whether a status read occupies a connection of the workers. Only one may, because a statement that hangs keeps its
   * connection, and the workers need the others for claims.
   */
  private isUsingWorkerConnection = false;

  /**
   * Creates a reader for the deliveries in a schema.
   *
   * @param schema the quoted name of the schema
   */
  constructor(
    private readonly workerDatabase: WorkerDatabase,
    private readonly ownDatabase: OwnDatabase,
  ) {}

  /** Reads the status of one job, batched with concurrent reads. Returns undefined if no such delivery is stored. */
  read(question: StatusRequest): Promise<JobStatus | undefined> {
    return this.loader.load(question);
  }

  /** Reads the statuses of a batch of requests with one statement, in the order of the requests. */
  private async readAll(questions: readonly StatusRequest[]): Promise<(JobStatus | undefined)[]> {
    const values = {
      eventIds: questions.map(({ eventId }) => eventId),
      handlerNames: questions.map(({ handler }) => handler),
      areWhole: questions.map(({ isWhole }) => isWhole),
    };
    const rows = await inOwnContext(() => this.query(values));
    const statuses = new Map(rows.map(({ n, ...status }) => [n, status]));
    return questions.map((_, index) => statuses.get(index + 1));
  }

  /** Runs the status statement on a connection of the workers, and on one for operations if that fails or is late. */
  private async query(values: ValuesOf<typeof statusSql>): Promise<StatusRow[]> {
    const prepared = this.queryPrepared(values);
    const rows = await withTimeout(fallbackDelayMs, prepared);
    if (rows) {
      return rows;
    }
    const fallback: Promise<StatusRow[]> = this.ownDatabase.rows(statusSql, values);
    return Promise.race([fallback, prepared.then((lateRows) => lateRows ?? fallback)]);
  }

  /**
   * Runs the status statement on a connection of the workers.
   *
   * @returns undefined if the statement has failed, or if the workers can't spare a connection
   */
  private async queryPrepared(values: ValuesOf<typeof statusSql>): Promise<StatusRow[] | undefined> {
    if (this.isUsingWorkerConnection || !this.workerDatabase.hasSeveralConnections) {
      return undefined;
    }
    this.isUsingWorkerConnection = true;
    try {
      return await this.workerDatabase.readQuietly('deliveries_job_status', statusSql, values);
    } catch {
      return undefined;
    } finally {
      this.isUsingWorkerConnection = false;
    }
  }
}
