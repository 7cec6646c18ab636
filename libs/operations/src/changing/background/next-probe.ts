// Each further probe of an operation is unlike the failed ones, because the oldest deliveries are often those that can
// never succeed. It moves to the front of the stored list, so any process can continue the operation.
import { readFailure } from '../../../../monitoring/src';

/** A delivery that an operation has not changed yet, and that a worker could send now. */
export interface ProbeCandidate {
  readonly id: string;
  /** The part of the operation that lists it. */
  readonly part: number;
  readonly error: string | null;
  readonly attempts: number;
}

/**
 * Returns after how many failed probes in a row an operation gives up on a receiver. Errors of the connection, a
 * gateway or a rate limit affect all deliveries, so few probes suffice. A 404, a 500 or an error that a handler throws
 * or names may be specific to one delivery.
 *
 * @param error the error of the last probe
 */
export function maxProbeFailures(error: string | null): number {
  const { cause, detail, fault } = readFailure(error ?? '');
  if (fault === 'either') return 10;
  const isUnknown = cause === 'other' && detail === 'not_connected';
  return isUnknown || detail === 'server_error' ? 5 : 3;
}

/**
 * Chooses the delivery that an operation tries after a failed probe. Deliveries that can never succeed tend to be
 * neighbours, to share an error, and to have had many attempts, so the next probe differs from the earlier ones in
 * these three ways. Counting attempts also makes a repeated operation try other deliveries.
 *
 * @param candidates oldest first
 * @param failures the number of probes that have failed in a row, at least 1
 * @param errors the errors of those probes
 */
export function chooseNextProbe(
  candidates: readonly ProbeCandidate[],
  failures: number,
  errors: readonly (string | null)[],
): ProbeCandidate | undefined {
  const withOtherErrors = candidates.filter(({ error }) => !errors.includes(error));
  const group = withOtherErrors.length > 0 ? withCommonestError(withOtherErrors) : candidates;
  const target = nextProbePosition(failures) * (group.length - 1);
  const nearestQuarter = group
    .map((candidate, index) => ({ candidate, distance: Math.abs(index - target) }))
    .toSorted((a, b) => a.distance - b.distance)
    .slice(0, Math.ceil(group.length / 4));
  const [leastAttempted] = nearestQuarter.toSorted((a, b) => a.candidate.attempts - b.candidate.attempts);
  return leastAttempted?.candidate;
}

/** Returns the candidates with the most frequent error. An outage leaves many deliveries with the same error. */
function withCommonestError(candidates: readonly ProbeCandidate[]): ProbeCandidate[] {
  const counts = new Map<string | null, number>();
  for (const { error } of candidates) counts.set(error, (counts.get(error) ?? 0) + 1);
  const highestCount = Math.max(...counts.values());
  return candidates.filter(({ error }) => counts.get(error) === highestCount);
}

/**
 * Returns where among the candidates to pick the next probe, from 0 (the oldest, which was the first probe) to 1 (the
 * newest). The second probe is at 1, and later ones bisect the gaps: 1/2, 1/4, 3/4, 1/8 and so on.
 */
function nextProbePosition(failures: number): number {
  if (failures === 1) return 1;
  const gaps = 2 ** Math.floor(Math.log2(failures - 1));
  return (failures - 1 - gaps + 0.5) / gaps;
}
