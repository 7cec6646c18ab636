import type { DeliveriesLogger } from '../../../options/src';
import { durationText } from '../../../queue/src';
import { minuteMs } from '../../../utils/src';

/** The shortest time between two warnings, for a receiver that keeps failing and recovering. */
const minWarningIntervalMs = minuteMs;

/** When the failures of a receiver count as an outage, and how the log words it. */
interface OutageRules {
  /** How many attempts in a row must have failed. */
  readonly minFailures: number;
  /** How long ago the first of those attempts must have failed. */
  readonly minDurationMs: number;
  readonly describeStart: (error: string) => string;
  readonly describeEnd: (duration: string) => string;
}

/**
 * Logs a warning when an outage of one receiver begins, and a line when it ends. An outage is not reported as an
 * obstacle, because this process never sees its end if other processes take the retries.
 */
export class OutageLog {
  /** The failures since the last success. `since` is by `performance.now()`. */
  private streak: { readonly since: number; failures: number; isLogged: boolean } | undefined;
  private warnedAt = -Infinity;

  constructor(
    private readonly logger: DeliveriesLogger,
    private readonly rules: OutageRules,
  ) {}

  /** @param error the stored code of the attempt, never the text of a reply */
  recordFailure(error: string): void {
    const now = performance.now();
    const streak = (this.streak ??= { since: now, failures: 0, isLogged: false });
    streak.failures += 1;
    const isOutage = streak.failures >= this.rules.minFailures && now - streak.since >= this.rules.minDurationMs;
    if (!isOutage || streak.isLogged || now - this.warnedAt < minWarningIntervalMs) return;
    streak.isLogged = true;
    this.warnedAt = now;
    this.logger.warn(this.rules.describeStart(error));
  }

  recordSuccess(): void {
    const { streak } = this;
    this.streak = undefined;
    if (!streak?.isLogged) return;
    this.logger.log(this.rules.describeEnd(durationText(performance.now() - streak.since)));
  }
}
