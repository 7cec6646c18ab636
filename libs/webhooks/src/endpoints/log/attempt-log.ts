// All pending work is a delivery of the queue. A table of pending work here would be a second queue. Attempts have a
// separate log, because the queue writes no row for a success, which keeps its settle statement fast for all channels.
import { type BeforeApplicationShutdown, Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { Loop, QueueSeam } from '../../../../queue/src';
import type { OutboundResult } from '../../../../outbound-http/src';
import { endpointByIdSql } from '../message/endpoint-by-id.sql';
import { AttemptDetails, type SentRequest } from './attempt-details';
import { errorKindOfResult, isAccepted, toAttemptReason } from './attempt-reason';
import type { AttemptReason } from '../message/message-views';

/**
 * How long a logged attempt waits for others to share its INSERT. In a batch of 500, an attempt costs the server 56 µs;
 * alone, 1.8 ms.
 */
const batchDelayMs = 50;
/** How long a successful attempt waits for its batch, in ms, unless a person asked for it. */
export const successBatchDelayMs = 200;
/** How many attempts one INSERT writes at most. */
const maxBatchSize = 1_000;
/** How many unwritten attempts stay in memory while the database doesn't answer. */
const maxBufferedAttempts = 10_000;
/** How long the log waits after a failed INSERT before it tries again. */
const retryDelayMs = 1_000;

/**
 * Inserts a batch of attempts. Details are dropped if the message was erased during its attempt, because the response
 * must not outlast it. Reading `created_at` keeps the index of tenants from winning as the one that has all columns.
 *
 * $1 attempts as JSON
 */
export const insertSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_attempts
       (endpoint_id, message_id, started_at, duration, status, error, manual, cause, detail)
SELECT endpoint_id, message_id, timestamptz 'epoch' + started_ms * interval '1 ms',
       duration, status, error, manual, cause,
       CASE WHEN detail IS NOT NULL THEN (
         SELECT decode(a.detail, 'base64') FROM ${schema}.webhook_messages m
          WHERE m.tenant = (SELECT e.tenant FROM (${endpointByIdSql(schema, 'a.endpoint_id')}) e
                             WHERE isfinite(e.created_at))
            AND m.id = a.message_id) END
  FROM json_to_recordset($1::json)
    AS a (endpoint_id uuid, message_id uuid, started_ms bigint, duration integer, status smallint, error text,
          manual boolean, cause text, detail text)
ON CONFLICT DO NOTHING`;

/** A row of the attempt log, as it is inserted. */
export interface LoggedAttempt {
  readonly endpoint_id: string;
  readonly message_id: string;
  /** When the attempt began, in whole ms since 1970. */
  readonly started_ms: number;
  readonly duration: number | null;
  readonly status: number | null;
  /** Null if the endpoint answered. */
  readonly error: Exclude<AttemptReason, 'answered'> | null;
  readonly manual: boolean;
  /** The exact kind of `error` for operators, or `throttled`. */
  readonly cause?: string | undefined;
  /** The sealed details of a failed request, in base64. */
  readonly detail?: string | undefined;
}

/** The columns of the attempt log that say how an attempt ended. */
export type AttemptResultColumns = Pick<LoggedAttempt, 'duration' | 'status' | 'error' | 'cause' | 'detail'>;

/**
 * Writes attempts for tenants, successes included, in batches. If the process crashes, the last batch is missing in the
 * log. The state of the deliveries doesn't depend on it.
 */
@Injectable()
export class AttemptLog implements BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger('Webhooks');
  private readonly insertAttemptsSql: string;
  /** The attempts that haven't been written yet, oldest first. */
  private bufferedAttempts: LoggedAttempt[] = [];
  private readonly writeLoop = new Loop(() => this.writeBufferedAttempts());
  /** When the backoff after a failed INSERT ends, by `performance.now()`. */
  private backoffUntil = 0;
  private isStopping = false;

  constructor(
    private readonly seam: QueueSeam,
    readonly details: AttemptDetails,
  ) {
    this.insertAttemptsSql = insertSql(seam.schema);
    seam.afterDrain(() => this.flush());
  }

  /**
   * Buffers an attempt for the next batch, and resolves immediately. During a shutdown, it resolves when the attempt is
   * written, and workers wait for that before they stop.
   */
  async add(attempt: LoggedAttempt): Promise<void> {
    this.bufferedAttempts.push(attempt);
    if (this.isStopping) return this.flush();
    const isRoutineSuccess = !attempt.manual && attempt.status !== null && isAccepted(attempt.status);
    if (performance.now() >= this.backoffUntil) {
      this.writeLoop.wake(
        isRoutineSuccess && this.bufferedAttempts.length < maxBatchSize ? successBatchDelayMs : batchDelayMs,
      );
    }
  }

  /**
   * Converts the result of a request into columns of the log. A failed connection has no duration, because that would
   * tell a closed port from an unknown host.
   */
  toResultColumns(
    endpoint: string,
    message: string,
    request: SentRequest,
    result: OutboundResult,
    duration: number,
  ): AttemptResultColumns | Promise<AttemptResultColumns> {
    const withDetail = async (columns: AttemptResultColumns): Promise<AttemptResultColumns> => ({
      ...columns,
      detail: await this.details.seal(endpoint, message, request, result),
    });
    if (result.type === 'responded') {
      const answered = { duration, status: result.status, error: null };
      return isAccepted(result.status) ? answered : withDetail(answered);
    }
    const cause = errorKindOfResult(result);
    const error = toAttemptReason(cause);
    return withDetail({ duration: error === 'not_connected' ? null : duration, status: null, error, cause });
  }

  /** Writes the remaining attempts before the connections are closed. */
  async beforeApplicationShutdown(): Promise<void> {
    this.isStopping = true;
    await this.writeLoop.stop();
    await this.flush();
  }

  private async flush(): Promise<void> {
    // A pass in progress has taken only what waited when it began.
    await this.writeLoop.runOnce.running;
    await this.writeLoop.runOnce();
  }

  private async writeBufferedAttempts(): Promise<void> {
    for (let left = this.bufferedAttempts.length; left > 0; left -= maxBatchSize) {
      const batch = this.bufferedAttempts.splice(0, maxBatchSize);
      // Otherwise a customer could see an accepted attempt of a message that is still waiting.
      await this.seam.writeOutcomes();
      try {
        await this.seam.queryForSend('webhooks_attempts', this.insertAttemptsSql, [JSON.stringify(batch)]);
      } catch {
        if (this.isStopping) return;
        this.bufferedAttempts = [...batch, ...this.bufferedAttempts];
        this.dropOldestAttempts();
        this.backoffUntil = performance.now() + retryDelayMs;
        return this.writeLoop.wake(retryDelayMs);
      }
    }
  }

  private dropOldestAttempts(): void {
    const excess = this.bufferedAttempts.length - maxBufferedAttempts;
    if (excess <= 0) return;
    this.bufferedAttempts.splice(0, excess);
    this.logger.warn(
      `${excess} attempts are missing in the log of webhooks, because PostgreSQL didn't store them in time.`,
    );
  }
}
