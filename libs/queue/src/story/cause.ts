import type { Delivery } from '../delivery/delivery';
import { asyncValue, withAsyncValue } from '../process/async-values';

/** The delivery whose handler is running. */
export type Cause = Pick<Delivery, 'id' | 'eventId'>;

interface Running {
  cause: Cause | undefined;
}

const key = {};

/**
 * What `work` records or publishes remembers this delivery. That ends when `work` does, because a timer or a connection
 * that a handler happens to open first would otherwise keep its cause for the life of the process.
 */
export async function asCause<T>({ id, eventId }: Cause, work: () => Promise<T>): Promise<T> {
  const running: Running = { cause: { id, eventId } };
  try {
    return await withAsyncValue(key, running, work);
  } finally {
    running.cause = undefined;
  }
}

export const currentCause = (): Cause | undefined => (asyncValue(key) as Running | undefined)?.cause;
