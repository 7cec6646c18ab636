import type { Delivery } from '../delivery/delivery';

/**
 * The key of a channel's {@link Tuning}. For the package's own channels.
 *
 * @internal
 */
export const tuning: unique symbol = Symbol('tuning');

/** What a channel can do to need fewer statements. */
export interface Tuning {
  /**
   * What the send needs of other tables. The claim of a delivery that was just recorded puts it into
   * {@link readWithClaim}. `sql` is an expression on the delivery `d` that can't fail, and `name` identifies its text.
   */
  readonly reads?: { readonly name: string; sql(schema: string): string };
  /** Its `deliveries` would resolve to no drafts, so `record` needn't wait for it. */
  readonly ignoresEvents?: boolean;
  /**
   * How long the success of a first attempt may wait for others before it is written, in ms. `docs/guarantees.md`
   * promises the limits.
   */
  readonly successesWait?: number;
  /** A delivery that the channel cancels with this kind was never meant for its receiver. Logs and metrics leave it out. */
  readonly filteredKind?: string;
  /** Its lanes are handlers; see `handler-rows.ts`. */
  readonly handlers?: {
    /** The `perSecond` of those that have one, by name. */
    readonly rates: ReadonlyMap<string, number>;
    /** The `globalConcurrency` of those that have one, by name. */
    readonly seats?: ReadonlyMap<string, number>;
    readonly limit?: StartLimit;
    /** Those that have a `priority`. */
    readonly prioritized?: ReadonlySet<string>;
    /** Whether what an attempt returns can hold all deliveries of its handler. */
    readonly holdsLanes: boolean;
  };
}

/** A limit on how many attempts of some handlers run at once, together. Workers claim only what it lets start soon. */
export interface StartLimit {
  /** Those that it applies to. */
  readonly handlers: ReadonlySet<string>;
  /**
   * How many more attempts of a handler would start now, or within a moment.
   *
   * @param demands how many the other handlers want to start, at least one each
   */
  roomOf(handler: string, demands: ReadonlyMap<string, number>): number;
  /**
   * @param patience in ms
   * @returns whether the attempt may start
   */
  enter(delivery: Delivery, patience: number): Promise<boolean>;
  /** Does nothing unless the delivery has entered, and has not left yet. */
  leave(delivery: Delivery): void;
}

export const readWithClaim = new WeakMap<Delivery, unknown>();
