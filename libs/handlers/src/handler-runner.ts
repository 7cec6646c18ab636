import { isDeepStrictEqual } from 'node:util';
import { type DeliveriesLogger } from '../../options/src';
import {
  adviceForThrownOutcome,
  type AroundHandler,
  type Attempt,
  type AttemptAbortedError,
  DeliveriesOptionsError,
  deliveriesOfCall,
  type Delivery,
  detailsOf,
  isOutcome,
  LoggedError,
  nameHandlerInSpan,
  noteThrown,
  type Outcome,
  type OutputMode,
  type Outputs,
  propertyOf,
  readOutcome,
  type ResolvedOptions,
  retry,
  describeSettingSource,
  storedNumberOf,
} from '../../queue/src';
import type { OpenedMessage } from './call-handler';
import type { Handler } from './find-handlers';
import { isPoolTimeout, poolTimeoutKind } from './pool-timeout';

/** One attempt of a handler, as its channel carries it out. */
export interface HandlerRun {
  readonly handler: Handler;
  readonly delivery: Delivery;
  readonly attempt: Attempt;
  /** The handler's own `sendTimeout` in ms, if it can have one. */
  readonly timeout?: number;
  /** Whether the effect of `work` can't be undone and must not be repeated: a commit, or an email. */
  readonly isFinal: boolean;
  /** Loads the payload for the handler. It returns an outcome instead if there is nothing to call the handler with. */
  open(): OpenedMessage | Promise<OpenedMessage | Outcome>;
  /** Calls the handler with the loaded payload. */
  work(opened: OpenedMessage): Promise<Outcome>;
}

/** Runs the attempts of all kinds of handlers inside the option `handlers.around`, and reports what they throw. */
export class HandlerRunner {
  constructor(
    private readonly options: ResolvedOptions['handlers'],
    private readonly logger: DeliveriesLogger,
    private readonly outputs: Outputs,
  ) {}

  /** Whether the application has set `handlers.around`. */
  get hasAround(): boolean {
    return this.options?.around !== undefined;
  }

  /** Runs one attempt of a handler, and returns its outcome. A timeout of the application's pool becomes a retry. */
  async run(run: HandlerRun): Promise<Outcome> {
    nameHandlerInSpan(run.handler.name);
    this.outputs.open(run.delivery, run.attempt, outputModeOf(run.handler));
    try {
      const opened = await this.runAndLogErrors(run, () => run.open());
      if (!('payload' in opened)) return opened;
      const around = this.options?.around;
      return await (around
        ? this.runInsideAround(around, run, opened)
        : this.runAndLogErrors(run, () => this.work(run, opened)));
    } catch (error) {
      if (isPoolTimeout(error)) return retry(poolTimeoutKind);
      throw error;
    } finally {
      // Within the attempt, so that its lease, its timeout and a shutdown also apply to the last write.
      await this.outputs.close(run.delivery);
    }
  }

  /**
   * Runs a handler inside `handlers.around`. It keeps the handler's result itself, so that an `around` that forgets to
   * wait, return or rethrow can't turn a failure into a success.
   */
  private async runInsideAround(around: AroundHandler, run: HandlerRun, opened: OpenedMessage): Promise<Outcome> {
    const { handler, delivery, attempt } = run;
    let started: Promise<Outcome> | undefined;
    let hasReturned = false;
    const work = (): Promise<Outcome> => {
      attempt.signal.throwIfAborted();
      return this.work(run, opened);
    };
    const start = (): Promise<Outcome> => {
      // The error is logged in here, where it has the context that `around` gives the logger.
      started ??= hasReturned ? Promise.reject(runNotCalledError()) : this.runAndLogErrors(run, work);
      started.catch(() => undefined);
      return started;
    };
    const call = async (): Promise<unknown> => {
      const returned = await around({ ...opened, handler: handler.name, delivery, attempt: attempt.number }, start);
      if (!started && !isOutcome(returned)) throw runNotCalledError();
      return returned;
    };

    // An `around` that hangs after the work must not make the worker repeat it.
    const finalResultAfterAbort = new Promise((resolve) => {
      if (run.isFinal) attempt.signal.addEventListener('abort', () => void started?.then(resolve, () => undefined));
    });

    const [outer] = await Promise.allSettled([Promise.race([call(), finalResultAfterAbort])]);
    hasReturned = true;
    const [inner] = started ? await Promise.allSettled([started]) : [];
    const isRethrown = outer.status === 'rejected' && inner?.status === 'rejected' && inner.reason === outer.reason;
    if (outer.status === 'rejected' && !isRethrown) {
      this.logError(run, outer.reason, { isFromAround: true });
    }
    if (inner?.status === 'fulfilled' && run.isFinal) return inner.value;
    if (outer.status === 'fulfilled') {
      if (!isOutcome(outer.value)) return await started!;
      // An outcome that equals the handler's own stands for it, with its details, such as the failures in a batch. Any
      // other outcome is copied, because it may have the details of another call.
      const returned = readOutcome(outer.value);
      const isConfirmed = inner?.status === 'fulfilled' && isDeepStrictEqual(returned, readOutcome(inner.value));
      return isConfirmed ? inner.value : returned;
    }
    noteThrown(attempt, outer.reason, 'handlers.around');
    throw outer.reason;
  }

  /** Calls the handler. If its list of outcomes has errors, it logs the first one, because all may be alike. */
  private work(run: HandlerRun, opened: OpenedMessage): Promise<Outcome> {
    const working = run.work(opened);
    if (run.handler.batchSize === undefined) return working;
    return working.then((outcome) => {
      const errors = [...(detailsOf(outcome).listedErrors ?? [])];
      const deliveries = deliveriesOfCall(run.delivery, run.attempt);
      const failed = errors.map(([index]) => deliveries[index]!);
      if (errors[0]) this.logError(run, errors[0][1].error, { failed });
      return outcome;
    });
  }

  /** Runs a step of an attempt. If it throws, the error is attached to the attempt, logged and rethrown. */
  private async runAndLogErrors<T>(run: HandlerRun, step: () => T | Promise<T>): Promise<T> {
    try {
      return await step();
    } catch (error) {
      noteThrown(run.attempt, error, run.handler.place);
      this.logError(run, error);
      throw error;
    }
  }

  /**
   * Logs what a handler or `handlers.around` threw. The log has the details, since by default the tables keep only the
   * error's class and place in the code.
   *
   * @param options.failed the deliveries that the error concerns. Default: all of the call
   */
  private logError(
    run: HandlerRun,
    error: unknown,
    options: { isFromAround?: boolean; failed?: readonly Delivery[] } = {},
  ): void {
    const { handler, attempt, timeout } = run;
    const { name, transactional } = handler;
    const { isFromAround = false, failed = deliveriesOfCall(run.delivery, attempt) } = options;
    const delivery = failed[0]!;
    const otherCount = failed.length - 1;
    const batch = otherCount > 0 ? ` and ${otherCount} more in its batch` : '';
    const number = storedNumberOf(attempt);
    const which = `delivery ${delivery.id}${batch}, attempt ${number}`;
    const abort = attempt.signal.reason as AttemptAbortedError | undefined;
    if (isPoolTimeout(error)) {
      this.logger.warn(
        `Handler "${name}" got no database connection in time for ${which}. The application's pool is exhausted, or cannot reach ` +
          'PostgreSQL. Find what holds its connections, or enlarge the pool.',
      );
    } else if (abort?.kind === 'timeout' && timeout !== undefined && !isFromAround) {
      this.logger.warn(
        `Handler "${name}" timed out on ${which}, after ${timeout} ms${transactional ? ', and its transaction was ended' : ''}. ` +
          `If it needs longer, raise sendTimeout in ${describeSettingSource(handler.lane, 'sendTimeout')}.`,
      );
    }
    if (abort && (error === abort || propertyOf(error, 'cause') === abort)) return;
    const culprit = isFromAround ? `handlers.around of handler "${name}"` : `Handler "${name}"`;
    const fields = { handler: name, deliveryId: delivery.id, eventId: delivery.eventId, attempt: number };
    const advice = adviceForThrownOutcome(error);
    if (advice) {
      this.logger.error(`${culprit} threw an outcome on ${which}, so it is retried like an error. ${advice}.`);
    } else this.logger.error(new LoggedError(`${culprit} failed on ${which}`, error, fields).entryFor(this.options));
  }
}

/**
 * Returns when a handler's output is stored: never for inbox messages or batches, with the commit if transactional, or
 * else at once.
 */
function outputModeOf({ sources, transactional, batchSize }: Handler): OutputMode {
  if (sources[0]?.messages) return 'never';
  if (batchSize !== undefined) return 'never_in_batch';
  return transactional ? 'with_success' : 'at_once';
}

/** Creates the error for a `handlers.around` that returned without calling `run`. */
const runNotCalledError = (): Error =>
  new DeliveriesOptionsError(
    'handlers.around returned before it called run, so the handler did not run. Return the promise of run(), or an outcome such as skipped(…).',
  );
