import type { ErrorCause } from '../../../../monitoring/src';
import { dayMs } from '../../../../utils/src';
import type { PauseView } from '../../reading/channels/pause-list';
import type { Receiver } from '../../core/receiver';

/** The health of a receiver, from the outcomes of all processes. */
export interface ReceiverHealth extends Receiver {
  /** The first failure since the last success. Null while it accepts messages. */
  readonly failingSince: Date | null;
  readonly lastError: string | null;
  /** What `lastError` says about the receiver. Null while it accepts messages. */
  readonly cause?: ErrorCause | null;
  /** Whether all errors since `failingSince` were the same. */
  readonly sameError: boolean;
  /** Whether its messages fail immediately instead of being retried. */
  readonly refuses: boolean;
  readonly lastSuccessAt: Date | null;
  readonly lastFailureAt: Date | null;
  /** Messages that wait, not counting those scheduled for later. */
  readonly waiting: number;
  readonly failed: number;
  readonly oldestWaitingSince: Date | null;
  readonly nextAttemptAt: Date | null;
  /** The pauses in force, including a `Retry-After` of the receiver. */
  readonly pauses: readonly PauseView[];
}

/** Selects receivers, those that fail first. */
export interface ReceiverFilter {
  readonly channel?: string;
  /** Selects only the receivers that fail now. */
  readonly failing?: boolean;
  /** 1 to 1,000. Default: 100. */
  readonly limit?: number;
}

/** What to send now: one delivery, or the next one of a receiver. */
export type SendNowTarget = { readonly id: string } | { readonly channel: string; readonly lane?: string };

/** Result of `sendNow`, which waits up to three seconds for the outcome. */
export interface SentNow {
  /** Null if nothing of this receiver waits. */
  readonly id: string | null;
  /** `waiting`: no outcome yet. */
  readonly outcome: 'succeeded' | 'failed' | 'waiting' | 'nothing';
  /** The error of a failed attempt, such as `503`. */
  readonly error: string | null;
  /** When the delivery will be retried. Null if it won't be. */
  readonly nextAttemptAt: Date | null;
}

/**
 * Selects up to 20 of the failing receivers to send to at once. Like the first line, it leaves out those that have
 * failed for over a day.
 */
export const triedReceivers = (failing: readonly ReceiverHealth[]): ReceiverHealth[] =>
  failing.filter(({ failingSince }) => failingSince!.getTime() > Date.now() - dayMs).slice(-20);
