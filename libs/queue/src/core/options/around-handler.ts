import type { Delivery } from '../delivery/delivery';
import type { Outcome } from '../delivery/outcome';

/** What the options `handlers.around` and `handlers.request` get. */
type HandlerAttempt = {
  /** The handler's name. */
  readonly handler: string;
  readonly delivery: Delivery;
  /** The handler's first parameter. Its type differs between handlers. */
  readonly payload: any;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** The recorded event that is being handled, if any, as in `Handling`. */
  readonly event?: { readonly type: string; readonly payload: unknown; readonly isStored: true } | undefined;
  /** The inbox message that is being handled, if any, as in `Handling`. */
  readonly message?:
    | { readonly id: string; readonly kind: string | undefined; readonly headers?: Readonly<Record<string, string>> }
    | undefined;
};

/**
 * The option `handlers.around`. `run` begins the handler's transaction if it has one, calls the handler, and rejects
 * with what it throws.
 *
 * @example
 *   (_, run) => cls.run(run);
 */
export type AroundHandler = (attempt: HandlerAttempt, run: () => Promise<Outcome>) => unknown;

/**
 * The option `handlers.request`, which returns the fields of `REQUEST` for an attempt of a request-scoped handler.
 *
 * @example
 *   ({ payload }) => ({ user: { id: payload.userId } });
 */
export type RequestOfHandler = (attempt: HandlerAttempt) => object | undefined | Promise<object | undefined>;
