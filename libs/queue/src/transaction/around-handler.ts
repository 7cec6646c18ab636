import type { Delivery } from '../delivery/delivery';
import type { Outcome } from '../delivery/outcome';

/**
 * The option `handlers.around`. `run` begins the handler's transaction if it has one, calls the handler, and rejects
 * with what it throws.
 *
 * @example
 *   (_, run) => cls.run(run);
 */
export type AroundHandler = (
  attempt: {
    /** The handler's name. */
    readonly handler: string;
    readonly delivery: Delivery;
    /** The handler's first parameter. Its type differs between handlers. */
    readonly payload: any;
    /** Starts at 1. */
    readonly attempt: number;
    /** For a recorded event, as in `Handling`. */
    readonly event?: { readonly type: string; readonly payload: unknown; readonly isStored: true } | undefined;
    /** For a message of the inbox, as in `Handling`. */
    readonly message?:
      | { readonly id: string; readonly kind: string | undefined; readonly headers?: Readonly<Record<string, string>> }
      | undefined;
  },
  run: () => Promise<Outcome>,
) => unknown;
