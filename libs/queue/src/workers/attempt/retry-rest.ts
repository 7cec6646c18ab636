import type { Claim } from '../../core/delivery/row';
import type { Claimer } from '../claim/claimer';
import type { CallResult } from './call-result';

/** How many retries one statement defers at most. */
const maxGroupSize = 500;

/**
 * How much later the next group falls due for each retry of a group. Every rest rewrites the due retries, so this
 * bounds the writes that a large backlog causes during an outage.
 */
const spacingPerRetryMs = 2;

/**
 * Makes the retries of one tenant of a batch handler wait, by moving their due times. Resting the handler instead would
 * make new events wait for each bad payload in turn. Times are by the database's clock, in ms since 1970.
 */
export class RetryRest {
  private endsAt = 0;
  /** Whether a group of retries is already due at {@link endsAt}. */
  private hasFirstGroup = false;
  /** The due time for a further group, which is behind all that were deferred so far. */
  private nextDueAt = 0;

  constructor(private readonly claimer: Claimer) {}

  /** Lets no retry run before this time. */
  extendTo(endsAt: number): void {
    this.endsAt = Math.ceil(endsAt);
    this.hasFirstGroup = false;
  }

  /**
   * Whether a retry must be deferred. Its due time decides, even if the rest is over. Otherwise, a few bad payloads
   * with a short backoff would overtake the deferred retries after every rest.
   */
  covers({ wasDueAt }: Claim): boolean {
    return wasDueAt < this.endsAt * 1_000;
  }

  /** Defers the retries behind a claim, and returns the result that puts the claim ahead of them. Never rejects. */
  async defer(first: Claim): Promise<CallResult> {
    const isFirstGroup = !this.hasFirstGroup;
    const dueAt = isFirstGroup ? this.endsAt : Math.max(this.endsAt, this.nextDueAt);
    this.hasFirstGroup = true;
    const deferral = { dueBefore: this.endsAt, dueAt, most: maxGroupSize };
    // After an error, each of the others is deferred when it is claimed.
    const otherCount = await this.claimer.deferRetries(first, deferral).catch(() => 0);
    this.nextDueAt = Math.max(this.nextDueAt, dueAt + (otherCount + 1) * spacingPerRetryMs);
    // Further groups are left to the polls, so that small ones are found together and merge.
    return { type: 'deferred', dueAt, wakesWorkers: isFirstGroup };
  }
}
