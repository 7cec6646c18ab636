import { once } from 'node:events';
import type { Attempt } from '../../core/delivery/delivery';
import type { Outcome } from '../../core/delivery/outcome';
import type { AttemptInFlight } from './attempt-in-flight';
import type { Call } from './call';
import { callOf } from './running-attempt';

/** How long an attempt keeps a place (slot) in a start limit that it doesn't use yet. A query or two take less. */
const keepUnusedPlaceMs = 250;

/** The place (slot) of an attempt in a start limit, while the application's code runs before the work that needs it. */
export interface LentPlace {
  /**
   * Takes the place back if it was lent to other attempts. Call it just before the work that needs the place.
   *
   * @returns undefined when the attempt has a place or is aborted; otherwise the outcome that postpones the delivery
   */
  take(): Promise<Outcome | undefined> | undefined;
  /** Cancels the timer that would lend the place. Call it when the attempt ends. */
  close(): void;
}

/**
 * Gives the attempt's place (slot) in the start limit to others if the application's code waits, for example for a
 * mutex. Otherwise, attempts that all wait for one thing could fill the limit.
 *
 * @param withdraw frees the place in the limit
 * @param mayLend tells whether the place may be lent now. A timer repeats the call until it returns true
 */
export function lendPlaceIfUnused(attempt: Attempt, withdraw: () => void, mayLend: () => boolean): LentPlace {
  const call = callOf(attempt);
  let isLent = false;
  const lendIfAllowed = (): void => {
    if (mayLend()) {
      isLent = true;
      withdraw();
      call?.slot?.waits?.gotPermit();
    } else if (!attempt.signal.aborted) {
      timer = setTimeout(lendIfAllowed, keepUnusedPlaceMs);
    }
  };
  let timer = setTimeout(lendIfAllowed, keepUnusedPlaceMs);
  const close = (): void => clearTimeout(timer);
  return {
    close,
    take() {
      close();
      return isLent && call?.reenterLimit
        ? regainPlace(attempt as AttemptInFlight, call.reenterLimit, withdraw)
        : undefined;
    },
  };
}

/**
 * Waits for a new place in the start limit, after the attempt has lent its place. The wait ends early if the attempt is
 * aborted, because the application's code may hold a mutex meanwhile.
 */
async function regainPlace(
  attempt: AttemptInFlight,
  enterLimit: NonNullable<Call['reenterLimit']>,
  withdraw: () => void,
): Promise<Outcome | undefined> {
  const entering = attempt.whileClockStopped(enterLimit);
  const aborted = once(attempt.signal, 'abort').then(() => undefined);
  const outcome = await Promise.race([entering, aborted]);
  if (attempt.signal.aborted) {
    // The attempt is still in line, and would keep the place that it gets.
    void entering.then(withdraw, withdraw);
  }
  return outcome;
}
