/**
 * Outcomes of attempts, as counted by the metrics.
 *
 * @internal
 */
export const countedOutcomes = ['succeeded', 'retried', 'failed', 'lease_lost'] as const;

/** The outcome of an attempt, as metrics and logs name it. */
export type CountedOutcome = (typeof countedOutcomes)[number];

/**
 * Counts the attempts of this process by channel and outcome.
 *
 * @internal
 */
export class AttemptTally {
  /** The number of this process's attempts, by channel and outcome. */
  private readonly counts = new Map<string, Record<CountedOutcome, number>>();

  /** Counts one attempt of a channel. */
  add(channel: string, outcome: CountedOutcome): void {
    this.of(channel)[outcome] += 1;
  }

  /** The number of a channel's attempts for each outcome, since this tally was created. */
  of(channel: string): Record<CountedOutcome, number> {
    let counts = this.counts.get(channel);
    if (!counts) {
      counts = { succeeded: 0, retried: 0, failed: 0, lease_lost: 0 };
      this.counts.set(channel, counts);
    }
    return counts;
  }
}
