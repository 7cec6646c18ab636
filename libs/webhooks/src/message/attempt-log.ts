import { type BeforeApplicationShutdown, Logger } from '@nestjs/common';
import { Loop, type QueueSeam } from '../../../queue/src';
import type { OutboundResult } from 'nest-deliveries/outbound-http';
import type { AttemptDetails, SentRequest } from './attempt-details';
import { causeOf, isAccepted, reasonOf } from './attempt-reason';
import type { AttemptReason } from './message-views';

/**
 * How long a logged attempt waits for others to share its INSERT. In a batch of 500, an attempt costs the server 56 µs;
 * alone, 1.8 ms.
 */
const gatherFor = 50;
/** How long a successful attempt waits for its batch, in ms, unless a person asked for it. */
export const successesWait = 200;
/** How many attempts one INSERT writes at most. */
const maxBatch = 1_000;
/** How many unwritten attempts stay in memory while the database doesn't answer. */
const maxWaiting = 10_000;
/** How long the log waits after a failed INSERT before it tries again. */
const errorDelay = 1_000;

/**
 * Inserts a batch of attempts. Details are dropped if the message was erased during its attempt, because the response
 * must not outlast it. $1 attempts as JSON
 */
export const insertSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_attempts (endpoint_id, message_id, started_at, duration, status, error, manual, cause, detail)
SELECT endpoint_id, message_id, timestamptz 'epoch' + started_ms * interval '1 ms', duration, status, error, manual, cause,
       CASE WHEN detail IS NOT NULL THEN (
         SELECT decode(a.detail, 'base64') FROM ${schema}.webhook_messages m
          WHERE m.tenant = (SELECT e.tenant FROM ${schema}.webhook_endpoints e WHERE e.id = a.endpoint_id) AND m.id = a.message_id) END
  FROM json_to_recordset($1::json)
    AS a (endpoint_id uuid, message_id uuid, started_ms bigint, duration integer, status smallint, error text, manual boolean,
          cause text, detail text)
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
  /** The exact kind of `error`, for operators. */
  readonly cause?: string | undefined;
  /** The sealed details of a failed request, in base64. */
  readonly detail?: string | undefined;
}

/** The columns of the attempt log that say how an attempt ended. */
export type ShownResult = Pick<LoggedAttempt, 'duration' | 'status' | 'error' | 'cause' | 'detail'>;

/**
 * Writes attempts for tenants, successes included, in batches. If the process crashes, the last batch is missing in the
 * log. The state of the deliveries doesn't depend on it.
 */
export class AttemptLog implements BeforeApplicationShutdown {
  private readonly logger = new Logger('Webhooks');
  private readonly text: string;
  /** The attempts that haven't been written yet, oldest first. */
  private waiting: LoggedAttempt[] = [];
  private readonly loop = new Loop(() => this.write());
  /** When the backoff after a failed INSERT ends, by `performance.now()`. */
  private restsUntil = 0;
  private stopping = false;

  constructor(
    private readonly seam: QueueSeam,
    readonly details: AttemptDetails,
  ) {
    this.text = insertSql(seam.schema);
    seam.afterDrain(() => this.flush());
  }

  /**
   * Buffers an attempt for the next batch, and resolves immediately. During a shutdown, it resolves when the attempt is
   * written, and workers wait for that before they stop.
   */
  async add(attempt: LoggedAttempt): Promise<void> {
    this.waiting.push(attempt);
    if (this.stopping) return this.flush();
    const isQuiet = !attempt.manual && attempt.status !== null && isAccepted(attempt.status);
    if (performance.now() >= this.restsUntil) {
      this.loop.wake(isQuiet && this.waiting.length < maxBatch ? successesWait : gatherFor);
    }
  }

  /**
   * Converts the result of a request into columns of the log. A failed connection has no duration, because that would
   * tell a closed port from an unknown host.
   */
  resultOf(
    endpoint: string,
    message: string,
    request: SentRequest,
    result: OutboundResult,
    duration: number,
  ): ShownResult | Promise<ShownResult> {
    const withDetail = async (shown: ShownResult): Promise<ShownResult> => ({
      ...shown,
      detail: await this.details.seal(endpoint, message, request, result),
    });
    if (result.type === 'responded') {
      const answered = { duration, status: result.status, error: null };
      return isAccepted(result.status) ? answered : withDetail(answered);
    }
    const cause = causeOf(result);
    const error = reasonOf(cause);
    return withDetail({ duration: error === 'not_connected' ? null : duration, status: null, error, cause });
  }

  /** Writes the remaining attempts before the connections are closed. */
  async beforeApplicationShutdown(): Promise<void> {
    this.stopping = true;
    await this.loop.stop();
    await this.flush();
  }

  private async flush(): Promise<void> {
    // A pass in progress has taken only what waited when it began.
    await this.loop.runOnce.running;
    await this.loop.runOnce();
  }

  private async write(): Promise<void> {
    for (let left = this.waiting.length; left > 0; left -= maxBatch) {
      const batch = this.waiting.splice(0, maxBatch);
      // Otherwise a customer could see an accepted attempt of a message that is still waiting.
      await this.seam.writeOutcomes();
      try {
        await this.seam.queryForSend('webhooks_attempts', this.text, [JSON.stringify(batch)]);
      } catch {
        if (this.stopping) return;
        this.waiting = [...batch, ...this.waiting];
        this.dropOldest();
        this.restsUntil = performance.now() + errorDelay;
        return this.loop.wake(errorDelay);
      }
    }
  }

  private dropOldest(): void {
    const excess = this.waiting.length - maxWaiting;
    if (excess <= 0) return;
    this.waiting.splice(0, excess);
    this.logger.warn(
      `${excess} attempts are missing in the log of webhooks, because PostgreSQL didn't store them in time.`,
    );
  }
}
