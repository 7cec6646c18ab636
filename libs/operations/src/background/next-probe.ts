import { readFailure } from '../../../monitoring/src';

/** A delivery that an operation has not changed yet, and that a worker could send now. */
export interface Candidate {
  readonly id: string;
  /** The part of the operation that lists it. */
  readonly part: number;
  readonly error: string | null;
  readonly attempts: number;
}

/**
 * After how many failed probes in a row an operation gives a receiver up. Errors of the connection, of a gateway or of
 * a rate limit concern all deliveries. A 404, a 500, and what a handler throws or names itself may belong to a single
 * one.
 *
 * @param error of the last probe
 */
export function mostFailures(error: string | null): number {
  const { cause, detail, fault } = readFailure(error ?? '');
  if (fault === 'either') return 10;
  const isUnknown = cause === 'other' && detail === 'not_connected';
  return isUnknown || detail === 'server_error' ? 5 : 3;
}

/**
 * Chooses the probe that follows a failed one. Deliveries that can never succeed tend to be neighbours, to share an
 * error, and to have had many attempts, so it is unlike the earlier probes in these three ways. Counting attempts also
 * makes a repeated operation try other ones.
 *
 * @param candidates oldest first
 * @param failures number of probes that have failed in a row, from 1
 * @param errors of those probes
 */
export function nextProbe(
  candidates: readonly Candidate[],
  failures: number,
  errors: readonly (string | null)[],
): Candidate | undefined {
  const unlike = candidates.filter(({ error }) => !errors.includes(error));
  const group = unlike.length > 0 ? withCommonestError(unlike) : candidates;
  const target = positionAfter(failures) * (group.length - 1);
  return group
    .map((candidate, index) => ({ candidate, distance: Math.abs(index - target) }))
    .toSorted((a, b) => a.distance - b.distance)
    .slice(0, Math.ceil(group.length / 4))
    .toSorted((a, b) => a.candidate.attempts - b.candidate.attempts)[0]?.candidate;
}

/** An outage leaves many deliveries with the same error. */
function withCommonestError(candidates: readonly Candidate[]): Candidate[] {
  const counts = new Map<string | null, number>();
  for (const { error } of candidates) counts.set(error, (counts.get(error) ?? 0) + 1);
  const most = Math.max(...counts.values());
  return candidates.filter(({ error }) => counts.get(error) === most);
}

/**
 * From 0 for the oldest, which was the first probe, to 1 for the newest. Further ones halve the gaps: 1/2, 1/4, 3/4,
 * 1/8 and so on.
 */
function positionAfter(failures: number): number {
  if (failures === 1) return 1;
  const gaps = 2 ** Math.floor(Math.log2(failures - 1));
  return (failures - 1 - gaps + 0.5) / gaps;
}
