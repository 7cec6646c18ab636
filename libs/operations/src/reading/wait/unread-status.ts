import { DatabaseUnreachableError } from '../../../../queue/src';
import type { JobStatus } from './job-status';

/**
 * The result of a wait that has ended before any read succeeded.
 *
 * Callers check the owner in `payload`, and pass `id` to `cancel`, so neither may be made up. Reading one of them
 * throws instead. They aren't enumerable, so the status can still be logged or sent as JSON.
 *
 * @param failure the error of the last read; undefined if the first one has not ended
 */
export function unreadStatus(failure: unknown): JobStatus {
  const error =
    failure ??
    new DatabaseUnreachableError(
      'waitFor could not read the delivery before it ended, so its id and payload are unknown. Try again when PostgreSQL responds.',
    );
  const throwing: PropertyDescriptor = {
    get(): never {
      throw error;
    },
  };
  const status = { status: 'pending', state: null, attempts: 0, error: null, output: null };
  return Object.defineProperties(status, { id: throwing, payload: throwing }) as JobStatus;
}
