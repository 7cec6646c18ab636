import type { BuiltInEventSource } from '../../core/delivery/built-in-event';
import type { Delivery } from '../../core/delivery/delivery';
import { type Claim, databaseNow } from '../../core/delivery/row';

/**
 * The key under which the package's own channels expose their {@link Tuning}.
 *
 * @internal
 */
export const tuning: unique symbol = Symbol('tuning');

/** Internal hints with which a channel of this package saves statements, or sets limits for its handlers. */
export interface Tuning {
  /**
   * The data that a send needs from other tables. A claim by id and a scan that claims ahead read it, and
   * `readWithClaim` returns it. `sql` is an expression on the delivery `d` that can't fail, and `name` identifies its
   * text.
   */
  readonly reads?: { readonly name: string; sql(schema: string): string } | undefined;
  /** Whether the channel's `deliveries` never returns a draft, so that `record` needn't call it. */
  readonly ignoresEvents?: boolean;
  /**
   * How long the success of a first attempt may wait for others before it is written, in ms.
   * `docs/reference/guarantees.md` promises the limits.
   */
  readonly successBatchWaitMs?: number;
  /**
   * The kind with which the channel cancels a delivery that was never meant for its receiver. Logs and metrics leave
   * such deliveries out.
   */
  readonly filteredKind?: string;
  /** Whether a delivery that the channel cancels counts as failed, unless its handler has `tenant` or `perSecond`. */
  readonly countsCancelled?: boolean;
  /** The errors with which the channel fails or retries a delivery before it has called the receiver. */
  readonly kindsWithoutCall?: ReadonlySet<string>;
  /** Whether all its ordering keys are those of `subject-keys.ts`, so that a lane's keys are one range of the index. */
  readonly usesSubjectKeys?: boolean;
  /** The event that is recorded together with the final failure of a delivery, if a handler wants it. */
  readonly failureEvents?: BuiltInEventSource;
  /**
   * How many batches of due retries are made ready between two scans. Each delays claims by about 25 ms. Batches follow
   * the due times and ignore lanes, so with too few, a backlog of one lane hides the retries of the others. Default: 1.
   */
  readonly readyBatches?: number;
  /**
   * Whether a caller that sends without workers, such as the testing kit, gets the delivery that has been due longest
   * among all handlers. Otherwise, it gets the handlers in the order of their names.
   */
  readonly claimsOldestByHand?: boolean;
  /**
   * Returns the time from which the channel skips a delivery, in ms since 1970. The delivery then reaches the channel
   * regardless of its age, and doesn't wait for the rest of its backoff.
   */
  readonly expiryOf?: (delivery: Delivery) => number | undefined;
  /** The limits of the channel's handlers, if its lanes are handlers; see `handler-rows.ts`. */
  readonly handlers?: HandlersTuning;
}

/** What the workers know of a channel whose lanes are handlers. */
export interface HandlersTuning {
  /** The rules of each handler, by name. */
  readonly rules: ReadonlyMap<string, HandlerRules>;
  /** The limit that several handlers share on starting attempts. */
  readonly limit?: StartLimit;
  /** Whether the outcome of an attempt can put all deliveries of its handler on hold. */
  readonly holdsLanes: boolean;
}

/** What the workers know of one handler. A field with the name of an option has that option's value. */
export interface HandlerRules {
  /** The types of the recorded events that the handler listens to. */
  readonly eventTypes: readonly string[];
  readonly perSecond: number | undefined;
  readonly perSecondPerTenant: number | undefined;
  readonly globalConcurrency: number | undefined;
  readonly batchSize: number | undefined;
  readonly batchRetries: boolean;
  /** Whether the handler has the option `priority`. */
  readonly hasPriority: boolean;
  /**
   * Whether a delivery with this payload may share a call with others that are stored like it.
   *
   * @param storedTenant what the handler's option `tenant` returned when the delivery was stored, if anything
   */
  mayShareCall(payload: unknown, storedTenant: string | undefined): boolean;
}

/** Returns the rules of a lane's handler. Undefined if the lane is no handler, or this process lacks its code. */
export const rulesOf = (
  { instance }: { readonly instance: { readonly [tuning]?: Tuning } },
  lane: string | null,
): HandlerRules | undefined => (lane === null ? undefined : instance[tuning]?.handlers?.rules.get(lane));

/** Returns the ms until a claimed delivery's `Tuning.expiryOf`, by the database's clock, or `Infinity` without one. */
export function untilExpiryMs(
  { instance }: { readonly instance: { readonly [tuning]?: Tuning } },
  claim: Claim,
): number {
  const expiry = instance[tuning]?.expiryOf?.(claim.delivery);
  return expiry === undefined ? Infinity : expiry - databaseNow(claim);
}

/** Returns the names of the handlers that have this rule. */
export const handlersWith = (handlers: HandlersTuning | undefined, rule: keyof HandlerRules): string[] =>
  [...(handlers?.rules ?? [])].filter(([, rules]) => rules[rule]).map(([name]) => name);

/** A semaphore on the attempts of several handlers together. Workers claim only as much as it lets start soon. */
export interface StartLimit {
  /** The names of the handlers that the limit applies to. */
  readonly handlers: ReadonlySet<string>;
  /**
   * How many more attempts of a handler would start now, or within a moment.
   *
   * @param demands how many the other handlers want to start, at least one each
   */
  availableStarts(handler: string, demands: ReadonlyMap<string, number>): number;
  /**
   * Waits until the limit lets the delivery's attempt start.
   *
   * @param timeoutMs how long to wait at most
   * @returns whether the attempt may start
   */
  enter(delivery: Delivery, timeoutMs: number): Promise<boolean>;
  /** Releases the delivery's permit. Does nothing unless the delivery has entered, and has not left yet. */
  leave(delivery: Delivery): void;
}
