import type { Attempt, Delivery } from '../delivery/delivery';
import {
  claimLostKind,
  failed,
  kindOfThrown,
  type Outcome,
  readOutcome,
  retry,
  shutdownKind,
  timeoutKind,
} from '../delivery/outcome';
import type { ChannelHandler } from '../channel/channel.decorator';
import { inOwnContext } from '../process/own-context';
import { type Claim, isManual } from '../delivery/row';
import { classNameOf } from '../process/thrown';
import { inAttemptSpan } from '../process/tracing';
import { describeThrown } from './describe-thrown';
import { warnOfThrownOutcome } from './thrown-outcome';

/**
 * After this many crashes a delivery fails without another attempt, since it probably crashes every process that sends
 * it.
 */
const failAtCrashes = 6;

/**
 * The outcome of a claimed delivery that must not be sent; undefined if it should be sent. Pure.
 *
 * - `crashed`: its workers crashed six times
 * - `expired`: it is older than `maxAge`, or past its deadline
 *
 * @param now the database's clock, in ms since 1970
 * @param maxAge in ms
 */
export function refusalToSend(
  { delivery: { deadline }, waitingSince, crashes }: Claim,
  now: number,
  maxAge: number,
): Outcome | undefined {
  if (crashes >= failAtCrashes) return failed('crashed');
  const tooOld = now - waitingSince > maxAge;
  return tooOld || (deadline !== null && now > deadline.getTime()) ? failed('expired') : undefined;
}

/** How long a channel may take to return after its signal was aborted, in ms. */
export const abortGrace = 1_000;

/** Result of a call to a channel's `send`. */
export interface Sent {
  readonly outcome: Outcome | { readonly type: 'interrupted'; readonly kind: string };
  /** Set if the channel did not return in time and may still be sending. Resolves when it returns. */
  readonly returning?: Promise<void> | undefined;
}

/** Time to write the outcome of an attempt that has not returned by the end of its lease, in ms. */
const writeMargin = 1_000;

/** What a send needs of its claim's lease. */
export interface SendLease {
  readonly claim: Claim;
  /** In ms; negative once it has expired. */
  left(): number;
  /** Queries the database whether the claim still holds. */
  isValid(): Promise<boolean>;
  /** Renews it until {@link release}, if the attempt may outlast it. */
  keep(onLost: () => void): void;
  /** Renews it until {@link release}, because a wait has made the attempt longer than its time limit. */
  startRenewing(onLost: () => void): void;
  /** Renews it until {@link release}, after the timeout. */
  prolong(onLost: () => void): void;
  release(): void;
  /** Whether {@link keep} will write to the delivery's row. */
  readonly renews: boolean;
  /**
   * Extends it once for the rest of the attempt, instead of renewing it.
   *
   * @param remaining in ms
   */
  cover(remaining: number): Promise<void>;
  /** The channel has not returned a second after its timeout. */
  reportLate(): void;
}

/**
 * Calls `channel.send` with a timeout and a signal. Never rejects: an exception becomes a retry. After the timeout it
 * waits for the channel while the lease holds, so that a late result counts. After other aborts it waits for a second.
 *
 * @param timeout in ms
 * @param errorDetails whether the span may have the message of a thrown error
 */
export function send(
  channel: ChannelHandler,
  lease: SendLease,
  timeout: number,
  shutdown: Shutdown,
  errorDetails = false,
): Promise<Sent> {
  return new Promise((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    const stopWaiting = (): void => {
      attempt.end();
      attempt.onProlong = undefined;
      lease.release();
      clearTimeout(timer);
    };
    const giveUp = (): void => {
      stopWaiting();
      resolve({ outcome: aborted(attempt.abortedFor!), returning });
    };
    const waitLonger = (): void => {
      lease.reportLate();
      timer = setTimeout(giveUp, Math.max(0, lease.left() - writeMargin));
    };
    const abort = (kind: string): void => {
      if (attempt.abortedFor !== undefined) return;
      lease.release();
      timer = setTimeout(kind === timeoutKind ? waitLonger : giveUp, abortGrace);
      if (kind === timeoutKind) attempt.onProlong = waitFor;
      attempt.abort(kind);
    };
    let awaited = 0;
    const waitFor = async (work: Promise<unknown>): Promise<void> => {
      clearTimeout(timer);
      if (awaited++ === 0) lease.prolong(giveUp);
      await Promise.allSettled([work]);
      if (--awaited > 0 || !attempt.onProlong) return;
      lease.release();
      timer = setTimeout(waitLonger, abortGrace);
    };
    const onShutdown = (): void => (attempt.abortedFor === undefined ? abort(shutdownKind) : giveUp());
    const attempt = new AttemptInFlight(lease, timeout, abort);
    const untilItReturns = async (): Promise<void> => {
      const outcome = await callChannel(channel, lease.claim, attempt, errorDetails);
      stopWaiting();
      shutdown.delete(onShutdown);
      resolve({ outcome });
    };
    lease.keep(() => abort(claimLostKind));
    const returning = untilItReturns();
    // Last, because it calls `onShutdown` immediately if the grace period is over already.
    shutdown.add(onShutdown);
  });
}

const aborted = (kind: string): Sent['outcome'] =>
  kind === shutdownKind ? { type: 'interrupted', kind } : retry(kind);

function callChannel(
  channel: ChannelHandler,
  claim: Claim,
  attempt: AttemptInFlight,
  errorDetails: boolean,
): Promise<Sent['outcome']> {
  return inOwnContext(() =>
    inAttemptSpan(claim, () => outcomeOf(channel, claim.delivery, attempt), {
      givenUp: () => endOfAttempt(attempt).then(() => aborted(attempt.abortedFor ?? timeoutKind)),
      thrown: () => describeThrown(claim.thrown, errorDetails),
    }),
  );
}

async function outcomeOf(
  channel: ChannelHandler,
  delivery: Delivery,
  attempt: AttemptInFlight,
): Promise<Sent['outcome']> {
  try {
    const outcome = readOutcome(await channel.send(delivery, attempt));
    // An aborted client may report a retry instead of throwing. The receiver is not at fault, so there is no backoff.
    return outcome.type === 'retry' && attempt.abortedFor === shutdownKind ? aborted(shutdownKind) : outcome;
  } catch (error) {
    // Handlers log their own errors.
    if (!claimOfAttempt(attempt).thrown) warnOfThrownOutcome(channel, error);
    noteThrown(attempt, error, `${classNameOf(channel)}.send`);
    // After an abort, report its reason instead of the error that the channel threw.
    const kind = attempt.abortedFor;
    return kind === undefined ? retry(kindOfThrown(error)) : aborted(kind);
  }
}

/** How long the clock of an attempt may be stopped, in ms. */
const maxStoppedMs = 3_600_000;

/** Attempts that started in this turn of the event loop. */
let begun: AttemptInFlight[] = [];

/**
 * The `Attempt` that a channel receives. Tens of thousands can start per second, and most end well before their
 * deadline. The signal is therefore only created when the channel reads it, and the timer when the attempt outlives the
 * turn of the event loop in which it started.
 */
class AttemptInFlight implements Attempt {
  readonly number: number;
  readonly manual: boolean;
  readonly isHeld: () => Promise<boolean>;
  /** Set from the timeout until the worker stops waiting for the channel. */
  onProlong: ((work: Promise<unknown>) => Promise<void>) | undefined;
  /** The worker no longer waits for a result. */
  hasEnded = false;
  readonly #lease: SendLease;
  private endsAt: number;
  private controller: AbortController | undefined;
  private timer: NodeJS.Timeout | undefined;
  private kind: string | undefined;
  private listeners: (() => void)[] | undefined;

  /**
   * @param deadline in ms from now
   * @param onAbort called at the deadline, and if the claim is lost after the clock was stopped
   */
  constructor(
    lease: SendLease,
    deadline: number,
    private readonly onAbort: (kind: string) => void,
  ) {
    const { claim } = lease;
    this.isHeld = () => lease.isValid();
    this.number = claim.attempt;
    this.manual = isManual(claim);
    this.#lease = lease;
    this.endsAt = performance.now() + deadline;
    if (begun.length === 0) setImmediate(armBegun);
    begun.push(this);
  }

  static leaseOf(attempt: Attempt): SendLease {
    return (attempt as AttemptInFlight).#lease;
  }

  static claimOf(attempt: Attempt): Claim {
    return (attempt as AttemptInFlight).#lease.claim;
  }

  get signal(): AbortSignal {
    if (!this.controller) {
      this.controller = new AbortController();
      if (this.kind !== undefined) this.controller.abort(new AttemptAbortedError(this.kind));
    }
    return this.controller.signal;
  }

  /** Why the signal was aborted; undefined if it was not. */
  get abortedFor(): string | undefined {
    return this.kind;
  }

  remaining(): number {
    return Math.max(0, this.endsAt - performance.now());
  }

  abort(kind: string): void {
    this.kind = kind;
    // If the channel never returns, this timer would keep the process alive.
    clearTimeout(this.timer);
    this.controller?.abort(new AttemptAbortedError(kind));
  }

  end(): void {
    this.hasEnded = true;
    clearTimeout(this.timer);
    this.listeners?.splice(0).forEach((listener) => listener());
  }

  onEnd(listener: () => void): void {
    if (this.hasEnded) listener();
    else (this.listeners ??= []).push(listener);
  }

  /**
   * Runs a wait that doesn't count towards the time limit, as far as the delivery's deadline allows. A long wait renews
   * the lease. If the attempt gave up instead, it would lose its place in line, and could lose it again each time.
   */
  async whileClockStopped<T>(wait: (maxWaitMs: number) => Promise<T>): Promise<T> {
    const lease = this.#lease;
    const remainingMs = this.remaining();
    const untilDeadlineMs = (lease.claim.delivery.deadline?.getTime() ?? Infinity) - Date.now();
    const spareMs = Math.min(maxStoppedMs, untilDeadlineMs - remainingMs);
    const spareLeaseMs = Math.max(0, lease.left() - remainingMs - abortGrace - writeMargin);
    const beganAt = performance.now();
    clearTimeout(this.timer);
    this.timer = setTimeout(() => lease.startRenewing(() => this.onAbort(claimLostKind)), spareLeaseMs);
    try {
      return await wait(Math.max(spareMs, Math.min(maxStoppedMs, remainingMs / 4)));
    } finally {
      this.endsAt += Math.max(0, Math.min(spareMs, performance.now() - beganAt));
      this.arm();
    }
  }

  arm(): void {
    clearTimeout(this.timer);
    if (!this.hasEnded && this.kind === undefined) this.timer = setTimeout(this.onAbort, this.remaining(), timeoutKind);
  }
}

export const leaseOfAttempt = (attempt: Attempt): SendLease => AttemptInFlight.leaseOf(attempt);

/** The claim of an attempt that a channel has received. */
export const claimOfAttempt = (attempt: Attempt): Claim => AttemptInFlight.claimOf(attempt);

/** The same for an attempt that the application or the testing kit may have made. */
export const findClaim = (attempt: Attempt): Claim | undefined =>
  attempt instanceof AttemptInFlight ? claimOfAttempt(attempt) : undefined;

/** Whether the attempt is made despite the hold of its lane. */
export const isProbe = (attempt: Attempt): boolean => findClaim(attempt)?.inHeldLane === true;

/**
 * Keeps an error for the attempt's row, also if the channel returns an outcome for it. What follows an abort is its
 * consequence.
 *
 * @param method the application's method that was called, such as `CrmHandler.sync`. The first one noted for an attempt
 *   counts
 */
export function noteThrown(attempt: Attempt, error: unknown, method: string): void {
  if (attempt instanceof AttemptInFlight && attempt.abortedFor === undefined) {
    claimOfAttempt(attempt).thrown ??= { error, method };
  }
}

/** See {@link AttemptInFlight.whileClockStopped}. The attempt must have a claim. */
export const whileClockStopped = <T>(attempt: Attempt, wait: (maxWaitMs: number) => Promise<T>): Promise<T> =>
  (attempt as AttemptInFlight).whileClockStopped(wait);

/** Why the signal has aborted, if it has and a result still counts. */
export function abortOfOpenAttempt(attempt: Attempt): string | undefined {
  const kind = attempt instanceof AttemptInFlight && !attempt.hasEnded ? attempt.abortedFor : undefined;
  return kind === claimLostKind ? undefined : kind;
}

/**
 * Resolves when no result can count any more. That is later than the abort of the signal, after which a late result
 * still does.
 */
export const endOfAttempt = (attempt: Attempt): Promise<void> =>
  new Promise((resolve) => attempt instanceof AttemptInFlight && attempt.onEnd(resolve));

/**
 * Keeps an attempt that has timed out in flight until `work` ends, for work that can't be aborted and must not be
 * repeated. The lease is renewed, and the worker's slot becomes free, so the caller must limit both the number and the
 * duration of such attempts.
 *
 * @returns false if the attempt was aborted for another reason, or has ended
 */
export function prolong(attempt: Attempt, work: Promise<unknown>): boolean {
  return attempt instanceof AttemptInFlight && attempt.onProlong?.(work) !== undefined;
}

function armBegun(): void {
  const now = begun;
  begun = [];
  for (const attempt of now) attempt.arm();
}

/**
 * The abort reason of an attempt's signal. `kind` is `timeout` at the deadline, `shutdown` at the end of the shutdown
 * grace period, and `claim_lost` if the lease of a long attempt could not be renewed.
 */
export class AttemptAbortedError extends Error {
  readonly code = 'DELIVERIES_ATTEMPT_ABORTED';

  constructor(readonly kind: string) {
    super(abortReasons[kind] ?? 'The application is shutting down.');
    this.name = 'AttemptAbortedError';
  }
}

const abortReasons: Readonly<Record<string, string>> = {
  [timeoutKind]: 'The attempt has timed out.',
  [claimLostKind]: 'The delivery was cancelled, or another worker may have taken it over.',
};

/** Aborts the sends in flight when the shutdown grace period ends. */
export class Shutdown {
  private readonly listeners = new Set<() => void>();
  private over = false;

  add(listener: () => void): void {
    this.listeners.add(listener);
    if (this.over) listener();
  }

  delete(listener: () => void): void {
    this.listeners.delete(listener);
  }

  abort(): void {
    this.over = true;
    for (const listener of this.listeners) listener();
  }
}
