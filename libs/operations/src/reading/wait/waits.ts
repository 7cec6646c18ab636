import { Injectable, type OnModuleDestroy } from '@nestjs/common';
import { didYouMean, parseUuid } from '../../../../options/src';
import {
  BatchLoader,
  codeOf,
  DeliveryNotFoundError,
  inOwnContext,
  isUnreachable,
  KnownHandlers,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  tlsProblemOf,
  WorkerDatabase,
} from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import { read } from '../../core/read';
import type { JobStatus, WaitOptions } from './job-status';
import { PollTicks } from './poll-ticks';
import { type StatusRequest, StatusReader } from './status-reader';
import { type MissingRow, missingSql } from './status.sql';
import { unreadStatus } from './unread-status';

/** The pauses between the first polls of a wait. */
const firstPausesMs = [25, 25, 25, 25, 50, 50, 50, 50, 100, 100, 100, 100, 250, 250, 250, 250];
/** The pause between two polls of a wait, after its first polls. */
const maxPauseMs = 500;

/** How long a read of a job's status may take even if its wait is over. */
const readGraceMs = 500;
/** How long the first read of a wait may take even if the wait is over. It may have to open a connection. */
const firstReadGraceMs = 1_000;
/** The step in which a read's grace period is counted, so that a blocked event loop uses up only one step. */
const graceStepMs = 100;

/** How long a shutdown waits for the last poll. */
const shutdownGraceMs = 1_000;

/** lock_not_available, which a role with a `lock_timeout` gets for a locked table. */
const lockTimeoutCode = '55P03';
/** The SQLSTATE classes of a refused login, an unknown database, and a missing right to connect. */
const wrongSettingCodes = /^(28|3D|42)/;

const deliveryIdAdvice =
  'This is the id of a delivery. Pass the eventId that emit returned, or call show with this id.';
const repeatAdvice =
  'The event repeated a dedupeKey, and the first delivery with that key has been deleted or is unknown, as after a purge.';

/** One running call of `waitFor`. */
interface Wait {
  readonly eventId: string;
  readonly handler: string;
  /** The deadline of the wait, by `performance.now()`. */
  readonly endsAt: number;
  readonly signal: AbortSignal | undefined;
}

/** Waits for deliveries by polling. One statement answers all waits that are due. */
@Injectable()
export class Waits implements OnModuleDestroy {
  private readonly statuses: StatusReader;
  /** Finds out in batches why an id has no delivery, for the advice in the error. */
  private readonly missing: BatchLoader<string, MissingRow>;
  /** Wakes waits with the same pause together, so that their polls share a statement. */
  private readonly ticks = new PollTicks();
  /** The waits in progress, which a shutdown lets finish. */
  private readonly runningWaits = new Set<Promise<JobStatus>>();
  private isClosing = false;

  constructor(
    { schema }: Queue,
    database: OwnDatabase,
    workerDatabase: WorkerDatabase,
    private readonly handlers: KnownHandlers,
  ) {
    this.statuses = new StatusReader(workerDatabase, database);
    this.missing = new BatchLoader((ids) => inOwnContext(() => database.rows<MissingRow>(missingSql(schema), [ids])));
  }

  async waitFor(id: unknown, name: unknown, options: WaitOptions): Promise<JobStatus> {
    const { timeout, signal } = Object(options) as Partial<WaitOptions>;
    const timeoutMs = read.duration(timeout, 'timeout');
    const handler = read.text(name, 'handler');
    if (signal !== undefined && !(signal instanceof AbortSignal)) read.refuse('signal', 'must be an AbortSignal');
    const eventId = parseUuid(id);
    if (eventId === undefined) throw this.notFoundError(String(id), handler);
    // Node warns of a leak if many waits listen to one signal.
    const wait = {
      eventId,
      handler,
      endsAt: performance.now() + timeoutMs,
      signal: signal && AbortSignal.any([signal]),
    };
    const result = timeoutMs === 0 ? this.readOnce(wait) : this.poll(wait);
    this.runningWaits.add(result);
    return result.finally(() => this.runningWaits.delete(result));
  }

  /**
   * Ends all waits after a last poll. Nest calls this after the workers have stopped, and before the HTTP server waits
   * for its open requests.
   */
  async onModuleDestroy(): Promise<void> {
    this.isClosing = true;
    this.ticks.wakeAll();
    await withTimeout(shutdownGraceMs, Promise.allSettled(this.runningWaits));
  }

  /** Reads the status once, for a timeout of 0. Only the signal or a shutdown cuts this read short. */
  private async readOnce(wait: Wait): Promise<JobStatus> {
    const status = await this.readInTime({ ...wait, endsAt: Infinity }, true, firstReadGraceMs);
    return status ?? unreadStatus(undefined);
  }

  /** Polls a delivery until it has ended or the wait is over, and returns its status. */
  private async poll(wait: Wait): Promise<JobStatus> {
    /**
     * The result of the first read that succeeded. Later ones leave out the output and the payload, until the wait is
     * over.
     */
    let known: JobStatus | undefined;
    let failure: unknown;
    for (let polls = 0; ; polls += 1) {
      const isWhole = !known || this.isOver(wait);
      try {
        const status = await this.readInTime(wait, isWhole, polls === 0 ? firstReadGraceMs : readGraceMs);
        if (!status) {
          break;
        }
        if (status.status !== 'pending' || (isWhole && this.isOver(wait))) {
          return status;
        }
        known ??= status;
      } catch (error) {
        // The job outlasts a restart of PostgreSQL, so the wait does too.
        if (error instanceof DeliveryNotFoundError || !(known || isTransient(error))) {
          throw error;
        }
        failure = error;
        if (this.isOver(wait)) {
          break;
        }
      }
      if (!this.isOver(wait)) {
        await this.pause(wait, firstPausesMs[polls] ?? maxPauseMs);
      }
    }
    return known ?? unreadStatus(failure);
  }

  /**
   * Reads a delivery's status, but gives up once the wait is over and `graceMs` have passed.
   *
   * @returns undefined if it gave up. The statement then ends by its own timeout
   */
  private async readInTime(wait: Wait, isWhole: boolean, graceMs: number): Promise<JobStatus | undefined> {
    const reading = this.readStatus({ eventId: wait.eventId, handler: wait.handler, isWhole });
    let status: JobStatus | undefined;
    for (let waitedMs = 0; !status && (waitedMs < graceMs || !this.isOver(wait)); waitedMs += graceStepMs) {
      status = await withTimeout(graceStepMs, reading);
    }
    return status;
  }

  /** Sleeps until the next poll, the deadline of the wait, or its abort. */
  private pause({ endsAt, signal }: Wait, pauseMs: number): Promise<void> {
    return this.ticks.next(pauseMs, endsAt - performance.now(), signal);
  }

  private isOver({ endsAt, signal }: Wait): boolean {
    return this.isClosing || signal?.aborted === true || performance.now() >= endsAt;
  }

  /** Reads a job's status. Throws `DeliveryNotFoundError` if it has no delivery. */
  private async readStatus(statusRequest: StatusRequest): Promise<JobStatus> {
    const found = await this.statuses.read(statusRequest);
    if (found) return found;
    const { eventId, handler } = statusRequest;
    // It only improves the advice, so its failure must not replace the error.
    const missing = await this.missing.load(eventId).catch(() => undefined);
    if (missing?.isDelivery) throw new DeliveryNotFoundError(eventId, false, handler, deliveryIdAdvice);
    if (missing?.repeatedFor.includes(handler)) throw new DeliveryNotFoundError(eventId, false, handler, repeatAdvice);
    throw this.notFoundError(eventId, handler);
  }

  /** Builds the error for an event without a delivery to this handler, with a suggestion if the name is unknown. */
  private notFoundError(eventId: string, handler: string): DeliveryNotFoundError {
    const { names } = this.handlers;
    // A process that knows no handler at all may not have read those of the others.
    if (names.length === 0 || names.includes(handler)) return new DeliveryNotFoundError(eventId, false, handler);
    const advice = `No known handler has this name${didYouMean(handler, names)}. Pass the option name of its decorator.`;
    return new DeliveryNotFoundError(eventId, false, handler, advice);
  }
}

/**
 * Whether a failed read of a job's status may succeed later. A missing right, a wrong setting or a closed pool must
 * reach the caller at once.
 */
function isTransient(error: unknown): boolean {
  const code = codeOf(error);
  const isMisconfigured = wrongSettingCodes.test(code) || tlsProblemOf(error) !== undefined;
  return error instanceof RequestTimeoutError || code === lockTimeoutCode || (isUnreachable(error) && !isMisconfigured);
}
