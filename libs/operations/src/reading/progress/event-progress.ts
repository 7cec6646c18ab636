/** The deliveries of one handler or channel, by status. Each delivery is counted once. */
interface ProgressCounts {
  /** Scheduled, due, running, or waiting for a retry. */
  readonly pending: number;
  /** Excludes the skipped ones. */
  readonly succeeded: number;
  readonly skipped: number;
  readonly failed: number;
  readonly cancelled: number;
}

/** How far the work of one event is. It holds only numbers, so you can pass it to the user who started the work. */
export interface EventProgress<Name extends string = string> {
  /**
   * True if no counted delivery is pending, and no attempt of a cancelled one may still be running. Failed deliveries
   * have ended. An operator's retry or a replay makes it false again.
   */
  readonly hasEnded: boolean;
  /** Has an entry for each requested name, also for one without deliveries. */
  readonly counts: Readonly<Record<Name, ProgressCounts>>;
  /**
   * The number of deliveries that clean-up or a purge has deleted. Their names are gone, so it includes those of other
   * names.
   */
  readonly deleted: number;
}
