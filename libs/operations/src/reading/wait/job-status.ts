import type { Duration } from '../../../../options/src';
import type { DeliveryStatus, PendingState } from '../../../../queue/src';

/** Options of `waitFor`. */
export interface WaitOptions {
  /** How long to wait for the end, such as `'20s'`. With 0, it reads the status once. */
  readonly timeout: Duration;
  /** Ends the wait like the timeout, for example when the client has disconnected. */
  readonly signal?: AbortSignal | undefined;
}

/** One delivery of a handler. It has no messages, stacks or hosts, so you can pass it to the user who owns it. */
export interface JobStatus<Output = unknown, Payload = unknown> {
  /** The delivery's id, for `cancel` and `retry`. */
  readonly id: string;
  readonly status: DeliveryStatus;
  /** Null unless it is pending. */
  readonly state: PendingState | null;
  /** The number of started attempts. */
  readonly attempts: number;
  /**
   * The code of the last error, also while a retry is pending, or the reason of a skip. Null while it is pending after
   * a shutdown.
   */
  readonly error: string | null;
  /** The last value that the handler passed to `setOutput`; null if there is none. */
  readonly output: Output | null;
  readonly payload: Payload;
}
