import type { CatchUpStore } from './catch-up-store';
import type { Marks } from './marks';
import { Stops } from './stops';
import type { Sweeps } from './sweeps';

/** What the catch-ups of a process share. */
export interface CatchUpParts {
  readonly store: CatchUpStore;
  readonly marks: Marks;
  readonly sweeps: Sweeps;
}

/** The receiver of a catch-up, and the settings of its deliveries that a catch-up depends on. */
export interface CatchUpReceiver {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  /** The longest backoff. After that time, every waiting retry has become due by itself. */
  readonly maxDelayMs: number;
  readonly sendTimeoutMs: number;
}

/** Brings retries of one receiver forward, in one or more passes. Times are by `performance.now()`. */
export abstract class CatchUp {
  /** When the next step is due. */
  nextStepAt = performance.now();
  /** When the catch-up ends at the latest. By then, the retries have become due by themselves. */
  protected endsAt: number;

  constructor(
    protected readonly parts: CatchUpParts,
    readonly receiver: CatchUpReceiver,
    readonly stops = new Stops(),
  ) {
    this.endsAt = this.nextStepAt + receiver.sendTimeoutMs + receiver.maxDelayMs;
  }

  get isOver(): boolean {
    return performance.now() >= this.endsAt;
  }

  /** Ends the catch-up. The retries that it has not released keep their times. */
  end(): void {
    this.endsAt = -Infinity;
  }

  /** Releases the next portion, plans the next step, and returns how many retries have become due. */
  abstract step(): Promise<number>;
}
