import type { Release } from '../../support/releases/checkout';
import type { Regression } from './compare';

/** Today's code is compared with this release. When you move it to a newer one, empty the list below. */
export const lastRelease: Release = '1.7.0';

interface IntendedDifference extends Pick<Regression, 'kind' | 'lane'> {
  /** The name of a plan, or a seed. */
  readonly run: string | number;
  readonly reason: string;
}

/** Where today's code does worse than the last release on purpose. A test fails if an entry no longer applies. */
export const intendedDifferences: readonly IntendedDifference[] = [
  {
    run: 17,
    kind: 'longer waits',
    lane: 'handler-1',
    reason:
      'A job waits for the lease of an earlier one with its key, whose worker has crashed. On 1.7.0, another worker happens to win that earlier job, and ends it.',
  },
  {
    run: 24,
    kind: 'longer waits',
    lane: 'long',
    reason:
      'The lane runs one call at a time, in one worker. On 1.7.0, a job happens to kill that worker, which frees the lane for its next job.',
  },
];
