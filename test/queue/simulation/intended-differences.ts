import type { Release } from '../../releases/support/checkout';
import type { Regression } from './compare';

/** Today's code is compared with this release. When you move it to a newer one, empty the list below. */
export const lastRelease: Release = '1.3.0';

interface IntendedDifference extends Pick<Regression, 'kind' | 'lane'> {
  /** The name of a plan, or a seed. */
  readonly run: string | number;
  readonly reason: string;
}

/** Where today's code does worse than the last release on purpose. A test fails if an entry no longer applies. */
export const intendedDifferences: readonly IntendedDifference[] = [
  {
    run: 'drainBesideWorkers',
    kind: 'another result',
    reason: 'The release reports "complete" while jobs wait for the transactions of the workers.',
  },
  {
    run: 'overlappingDrains',
    kind: 'another result',
    reason: 'The release reports "complete" while jobs wait for the transactions of the other drain.',
  },
  {
    run: 'transactionAfterAround',
    kind: 'longer waits',
    lane: 'bookings',
    reason: 'The release keeps the transaction unused for a job that waits in `around`. Now another job gets it.',
  },
  ...['handler-0', 'long'].map((lane) => ({
    run: 5,
    kind: 'more attempts' as const,
    lane,
    reason: 'The release starves a job that kills its process. Now it runs, and its crashes repeat other attempts.',
  })),
  {
    run: 17,
    kind: 'longer waits',
    lane: 'handler-1',
    reason: 'A job that has crashed three times now gets to run alone, and its process waits for that.',
  },
];
