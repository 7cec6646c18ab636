// The JSON bodies that the admin API accepts. Their comments are the descriptions in the OpenAPI document.
import type { DeliveryConditions, PauseTarget, ReplayRequest } from '../../../operations/src';
import type { PendingState } from '../../../queue/src';

export interface RetryBody {
  /** Also restarts the age of the deliveries behind it in its ordering key. */
  readonly restartAgeBehind?: boolean;
}

export interface SendNowBody {
  /** A delivery. Without it, give a receiver. */
  readonly id?: string;
  readonly channel?: string;
  readonly lane?: string;
}

export interface ConditionsBody extends Omit<DeliveryConditions, 'state' | 'olderThan' | 'newerThan'> {
  /** Pending in this state. */
  readonly state?: PendingState;
  /** A duration such as `1h`. */
  readonly olderThan?: string;
  /** A duration such as `1h`. */
  readonly newerThan?: string;
}

export interface BeginBody {
  readonly kind: 'retry' | 'send' | 'cancel';
  /** At least one. */
  readonly conditions: ConditionsBody;
  /** Spreads the operation evenly over a duration such as `10m`. */
  readonly over?: string;
  /** The time in which the operation can be undone. Default: `10s` for a cancel. */
  readonly startIn?: string;
  /** The `asOf` of the count. */
  readonly asOf?: Date;
  readonly restartAgeBehind?: boolean;
}

export interface ReplayBody extends ReplayRequest {
  /** Spreads the replay evenly over a duration such as `10m`. */
  readonly over?: string;
}

export interface UnsubscribeBody {
  readonly handler: string;
}

export interface RunNowBody {
  readonly handler: string;
  /** Only needed if two channels have this handler. */
  readonly channel?: string;
}

export interface PauseBody extends PauseTarget {
  /** Default: until it is resumed. */
  readonly until?: Date;
  /** A duration such as `1h`, instead of `until`. */
  readonly for?: string;
}
