import { hourMs } from '../../../../utils/src';
import type { Attempt } from '../../core/delivery/delivery';
import { claimLostKind, timeoutKind } from '../../core/delivery/outcome';
import { isManual } from '../../core/delivery/row';
import type { Call } from './call';

/** How long a channel may take to return after its signal was aborted. */
export const abortGraceMs = 1_000;

/**
 * The time before the end of a lease at which a worker stops waiting for the channel, so that it can still write the
 * outcome.
 */
export const writeMarginMs = 1_000;

/** The longest time for which a wait may stop the clock of an attempt's time limit. */
const maxStoppedMs = hourMs;

/** The attempts that started in this turn of the event loop, and have no timer for their timeout yet. */
let attemptsWithoutTimer: AttemptInFlight[] = [];

/**
 * The `Attempt` that a channel receives: the clock and the signal of a call. Tens of thousands can start per second,
 * and most end well before their deadline. The signal is therefore only created when the channel reads it, and the
 * timer when the attempt outlives the turn of the event loop in which it started.
 */
export class AttemptInFlight implements Attempt {
  readonly number: number;
  readonly manual: boolean;
  readonly isHeld: () => Promise<boolean>;
  /**
   * Keeps the attempt in flight until `work` ends. It is set from the timeout until the worker stops waiting for the
   * channel.
   */
  onProlong: ((work: Promise<unknown>) => Promise<void>) | undefined;
  /** Whether the worker has stopped waiting for a result. */
  hasEnded = false;
  readonly #call: Call;
  /** When the attempt times out, by `performance.now()`. */
  private endsAt: number;
  /** Backs the attempt's `signal`. It is only created when the signal is first read. */
  private controller: AbortController | undefined;
  private timer: NodeJS.Timeout | undefined;
  /** Why the attempt was aborted. Undefined if it was not. */
  private abortKind: string | undefined;
  /** The functions to call when the attempt ends. */
  private endListeners: (() => void)[] | undefined;

  /**
   * @param timeoutMs the attempt's time limit, from now
   * @param onAbort called at the timeout, and if the claim is lost after the clock was stopped
   */
  constructor(
    call: Call,
    timeoutMs: number,
    private readonly onAbort: (kind: string) => void,
  ) {
    const { first, lease } = call;
    this.isHeld = () => lease.isValid();
    this.number = numberOfAttempt(call);
    this.manual = isManual(first);
    this.#call = call;
    this.endsAt = performance.now() + timeoutMs;
    if (attemptsWithoutTimer.length === 0) setImmediate(startPendingTimers);
    attemptsWithoutTimer.push(this);
  }

  /** Reads an attempt's call, which is private because the application's channels get the attempt. */
  static callOf(attempt: AttemptInFlight): Call {
    return attempt.#call;
  }

  get signal(): AbortSignal {
    if (!this.controller) {
      this.controller = new AbortController();
      if (this.abortKind !== undefined) this.controller.abort(new AttemptAbortedError(this.abortKind));
    }
    return this.controller.signal;
  }

  /** Why the signal was aborted; undefined if it was not. */
  get abortedFor(): string | undefined {
    return this.abortKind;
  }

  /** The time until the attempt times out, in ms. */
  remaining(): number {
    return Math.max(0, this.endsAt - performance.now());
  }

  /** Aborts the attempt's signal, with `kind` as the reason. */
  abort(kind: string): void {
    this.abortKind = kind;
    // If the channel never returns, this timer would keep the process alive.
    clearTimeout(this.timer);
    this.controller?.abort(new AttemptAbortedError(kind));
  }

  /** Marks that the worker no longer waits for a result, and calls the listeners of {@link onEnd}. */
  end(): void {
    this.hasEnded = true;
    clearTimeout(this.timer);
    this.endListeners?.splice(0).forEach((listener) => listener());
  }

  /** Calls `listener` when the attempt ends, or now if it has ended. */
  onEnd(listener: () => void): void {
    if (this.hasEnded) listener();
    else {
      this.endListeners ??= [];
      this.endListeners.push(listener);
    }
  }

  /**
   * Runs a wait that doesn't count towards the time limit, as far as the delivery's deadline allows. A long wait renews
   * the lease. If the attempt gave up instead, it would lose its place in line, and could lose it again each time.
   */
  async whileClockStopped<T>(wait: (maxWaitMs: number) => Promise<T>): Promise<T> {
    const { first, lease } = this.#call;
    const remainingMs = this.remaining();
    const untilDeadlineMs = (first.delivery.deadline?.getTime() ?? Infinity) - Date.now();
    const spareMs = Math.min(maxStoppedMs, untilDeadlineMs - remainingMs);
    const spareLeaseMs = Math.max(0, lease.left() - remainingMs - abortGraceMs - writeMarginMs);
    const beganAt = performance.now();
    clearTimeout(this.timer);
    this.timer = setTimeout(() => lease.startRenewing(() => this.onAbort(claimLostKind)), spareLeaseMs);
    // Even without time to spare before the deadline, the wait may use a quarter of the attempt's own time.
    const maxWaitMs = Math.max(spareMs, Math.min(maxStoppedMs, remainingMs / 4));
    try {
      return await wait(maxWaitMs);
    } finally {
      const stoppedMs = Math.max(0, Math.min(spareMs, performance.now() - beganAt));
      this.endsAt += stoppedMs;
      this.startTimeoutTimer();
    }
  }

  /** Starts the timer that aborts the attempt at its timeout, unless it has ended or was aborted. */
  startTimeoutTimer(): void {
    clearTimeout(this.timer);
    if (this.hasEnded || this.abortKind !== undefined) return;
    this.timer = setTimeout(this.onAbort, this.remaining(), timeoutKind);
  }
}

/**
 * Returns the number of a call's attempt for the application's code, which may give up at a certain one. So it leaves
 * out the early attempts of catch-ups, and is the lowest in a batch. Only a first attempt has 1.
 */
function numberOfAttempt(call: Call): number {
  if (call.first.attempt === 1) return 1;
  const regularCounts = call.claims.map(({ attempt, earlyAttempts }) => attempt - earlyAttempts);
  return Math.max(2, Math.min(...regularCounts));
}

/** Starts the timeout timers of the attempts that began in the last turn of the event loop. */
function startPendingTimers(): void {
  const attempts = attemptsWithoutTimer;
  attemptsWithoutTimer = [];
  for (const attempt of attempts) attempt.startTimeoutTimer();
}

/**
 * The abort reason of an attempt's signal. `kind` is `timeout` at the deadline, `shutdown` at the end of the shutdown
 * grace period, and `claim_lost` if the delivery was cancelled or its lease could not be renewed.
 */
export class AttemptAbortedError extends Error {
  readonly code = 'DELIVERIES_ATTEMPT_ABORTED';

  constructor(readonly kind: string) {
    super(abortReasons[kind] ?? 'The application is shutting down.');
    this.name = 'AttemptAbortedError';
  }
}

/** The message of an {@link AttemptAbortedError} for each kind of abort other than a shutdown. */
const abortReasons: Readonly<Record<string, string>> = {
  [timeoutKind]: 'The attempt has timed out.',
  [claimLostKind]: 'The delivery was cancelled, or another worker may have taken it over.',
};
