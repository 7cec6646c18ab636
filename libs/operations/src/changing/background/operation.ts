import type { Duration } from '../../../../options/src';
import type { DeliveryConditions } from '../../core/conditions';
import type { Receiver } from '../../core/receiver';
import type { WaitingBehind } from '../../reading/list/behind';
import type { CappedCount } from '../../core/views';

/**
 * The kinds of background operations:
 *
 * - `retry`: retries failed deliveries
 * - `send`: sends deliveries that wait for their next attempt
 * - `cancel`: cancels pending and failed deliveries
 * - `restore`: makes the deliveries of a `cancel` pending again
 */
export const operationKinds = ['retry', 'send', 'cancel', 'restore'] as const;
export type OperationKind = (typeof operationKinds)[number];

/**
 * - `starting`: has changed nothing yet, and can be undone completely
 * - `trying`: the first message of each receiver is on its way; the others wait for its outcome
 * - `running`
 * - `done`
 * - `stopped`: by an operator, or because every receiver kept failing
 */
export type OperationStatus = 'starting' | 'trying' | 'running' | 'done' | 'stopped';

/** A change of many deliveries, which any process continues in the background. */
export interface Operation {
  readonly id: string;
  readonly kind: OperationKind;
  readonly conditions: DeliveryConditions;
  readonly actor: string;
  readonly status: OperationStatus;
  /** Exact number of deliveries that matched when it began. */
  readonly expected: number;
  /** How many deliveries of a `cancel` have an ordering key, and so can't be restored. */
  readonly ordered: number;
  /** Number of deliveries changed so far. A `send` also counts those that arrived before their turn. */
  readonly done: number;
  /** Deliveries left as they are, because they changed in the meantime. */
  readonly skipped: number;
  readonly startedAt: Date;
  /** When it is planned to end; while it is `starting`, when it begins. */
  readonly endsAt: Date;
  readonly endedAt: Date | null;
  /** Who stopped it. Null if it stopped by itself. */
  readonly stoppedBy: string | null;
  /** Receivers that kept failing, so that the rest of their messages was left as it is. */
  readonly gaveUp: readonly GivenUp[];
  /** Whether `restore` can bring deliveries back. */
  readonly canRestore: boolean;
  /** The outcomes of a `retry` or `send` that has ended. In a list, only the newest five have them, for ten minutes. */
  readonly results?: OperationResults;
  /** Set in the result of `begin` if nothing matched, and a condition names something that isn't known. */
  readonly warning?: string;
}

/** The current states of the deliveries that an operation queued. */
export interface OperationResults {
  readonly succeeded: number;
  /** The number of deliveries that failed again. They may still be retried. */
  readonly failed: number;
  /** The number of deliveries whose attempt has not ended yet. */
  readonly waiting: number;
  /** Whether only 2,000 of them were counted. */
  readonly capped: boolean;
}

/** A receiver that kept failing, so that an operation left the rest of its deliveries unchanged. */
export interface GivenUp extends Receiver {
  readonly error: string | null;
  readonly tried: number;
  readonly left: number;
  /** How to go on with the deliveries that are left, for people to read. */
  readonly advice?: string;
}

/** What an operation would change. */
export interface OperationPreview extends CappedCount, WaitingBehind {
  /** How many deliveries of a `cancel` have an ordering key, and so can't be restored. */
  readonly ordered: number;
  /** The time of the count. Pass it to `begin` to leave out deliveries that match only since then. */
  readonly asOf: Date;
  /**
   * The deliveries by handler and channel, the largest group first. `handler` is null in a channel without handlers. Of
   * more than 100,000 deliveries, only a part may be grouped. Missing if grouping took too long.
   */
  readonly groups?: readonly { readonly channel: string; readonly handler: string | null; readonly count: number }[];
  /** Set if nothing matches, and a condition names a handler, channel, receiver or event that isn't known. */
  readonly warning?: string;
}

/** Options of `begin`. */
export interface BeginOptions {
  readonly actor: string;
  /** Spreads a `retry` or `send` evenly over this time, up to 24 hours. Default: as fast as possible. */
  readonly over?: Duration;
  /**
   * When it starts to change deliveries: until then, `stop` undoes it completely. Default: `'10s'` for a `cancel`,
   * otherwise now.
   */
  readonly startIn?: Duration;
  /** The `asOf` of a preview. Default: now. */
  readonly asOf?: Date;
  /**
   * Whether to restart the `maxAge` of deliveries behind a retried or cancelled one in its ordering key. Default:
   * false.
   */
  readonly restartAgeBehind?: boolean;
}

/** Selects operations, newest first. */
export interface OperationFilter {
  /** Whether to list only operations that have not ended. */
  readonly active?: boolean;
  /** Lists only the operations that changed this delivery. */
  readonly deliveryId?: string;
  /** The maximum number of operations, 1 to 1,000. Default: 20. */
  readonly limit?: number;
}
