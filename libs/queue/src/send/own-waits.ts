import { once } from 'node:events';
import type { Attempt } from '../delivery/delivery';
import { type Outcome, postponed } from '../delivery/outcome';
import type { Claim, SlotWaits } from '../delivery/row';
import { findClaim, whileClockStopped } from './send';

/*
 * A claimed delivery may wait for a limit of this package: a transaction, a connection to the relay, or the rate of emails. If that takes too
 * long, the worker returns it with its due time. A new due time would send it behind the whole backlog.
 */

/** In ms. It only applies where no worker has made the attempt, as in the channel contract. */
const nominalDelay = 100;

const inVain = new WeakSet<Claim>();

/**
 * The outcome for such a delivery. It is claimed again at once, so the caller must really have waited, or prevent that
 * claim.
 */
export function waitedInVain(claim: Claim | undefined): Outcome {
  if (claim) inVain.add(claim);
  return postponed(nominalDelay);
}

/** {@link waitedInVain} for channels. */
export const keepPlaceOf = (attempt: Attempt): Outcome => waitedInVain(findClaim(attempt));

/** @param delay of the attempt's outcome, which the application's code may have replaced */
export const hasWaitedInVain = (claim: Claim, delay: number): boolean => inVain.has(claim) && delay === nominalDelay;

/** Undefined if no worker has made the attempt. */
export const slotOf = (attempt: Attempt): SlotWaits | undefined => findClaim(attempt)?.slot;

/** How long an attempt keeps a place in a start limit that it doesn't use yet, in ms. A query or two take less. */
const keepUnusedPlaceMs = 250;

/** The place of an attempt in a start limit, while the application's code runs before the work that needs it. */
export interface LentPlace {
  /**
   * Call just before that work.
   *
   * @returns undefined when the attempt has a place or is aborted; otherwise the outcome that postpones the delivery
   */
  take(): Promise<Outcome | undefined> | undefined;
  /** Call when the attempt ends. */
  close(): void;
}

/**
 * Gives the attempt's place to others if the application's code waits, for example for a mutex. Otherwise, attempts
 * that all wait for one thing could fill the limit.
 *
 * @param withdraw frees the place in the limit
 */
export function lendPlaceIfUnused(attempt: Attempt, withdraw: () => void): LentPlace {
  const claim = findClaim(attempt);
  let isLent = false;
  const timer = setTimeout(() => {
    isLent = true;
    withdraw();
    claim?.slot?.gotTurn();
  }, keepUnusedPlaceMs);
  const close = (): void => clearTimeout(timer);
  return {
    close,
    take() {
      close();
      return isLent && claim?.enterLimit ? regainPlace(attempt, claim.enterLimit, withdraw) : undefined;
    },
  };
}

/** Ends early if the attempt is aborted, because the application's code may hold a mutex during this wait. */
async function regainPlace(
  attempt: Attempt,
  enterLimit: NonNullable<Claim['enterLimit']>,
  withdraw: () => void,
): Promise<Outcome | undefined> {
  const entering = whileClockStopped(attempt, enterLimit);
  const aborted = once(attempt.signal, 'abort').then(() => undefined);
  const outcome = await Promise.race([entering, aborted]);
  if (attempt.signal.aborted) {
    // The attempt is still in line, and would keep the place that it gets.
    void entering.then(withdraw, withdraw);
  }
  return outcome;
}

/**
 * Where a delivery stands. Due times are only compared within a queue, so that a newsletter can't block other handlers
 * or tenants.
 */
export interface PlaceInQueue {
  readonly queue: string;
  readonly dueAt: number;
}

export function placeInQueue(attempt: Attempt): PlaceInQueue {
  const claim = findClaim(attempt);
  const { channel, lane, tenant } = claim?.delivery ?? {};
  return { queue: JSON.stringify([channel, lane, tenant]), dueAt: claim?.wasDueAt ?? 0 };
}
