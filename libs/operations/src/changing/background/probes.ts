import { type ProbeCandidate, maxProbeFailures, chooseNextProbe } from './next-probe';
import type { OperationKind } from './operation';
import { moveProbesToFrontSql, candidatesSql, giveUpSql, evaluateProbesSql } from './probes.sql';
import type { SqlRunner, ValuesOf } from '../../../../queue/src';

/** How many deliveries a step samples to choose the next probes. */
const probeSampleSizes = { total: 5_000, minPerReceiver: 10, maxPerReceiver: 1_000 };

/** A receiver whose probe has just failed. */
interface FailedProbeRow {
  readonly channel: string;
  readonly lane: string;
  /** The number of probes that have failed in a row. */
  readonly failures: number;
  readonly error: string | null;
}

/** The deliveries of one receiver that could be its next probe, and the errors of its latest probes. */
interface CandidatesRow {
  readonly candidates: readonly ProbeCandidate[];
  readonly errors: readonly (string | null)[];
}

/**
 * Reads the outcomes of an operation's probes. A `retry` or `send` gives each receiver one delivery at a time, its
 * probe, until one arrives. For each receiver, this function then releases the remaining deliveries, gives up, or moves
 * the next probe to the front.
 *
 * @param run runs statements in the transaction that has locked the operation
 */
export async function evaluateProbes(
  run: SqlRunner,
  schema: string,
  { id, kind, asOf }: { readonly id: string; readonly kind: OperationKind; readonly asOf: Date },
): Promise<void> {
  const receiverParameters = (rows: readonly FailedProbeRow[]): ValuesOf<typeof giveUpSql> => ({
    operation: id,
    channels: rows.map(({ channel }) => channel),
    lanes: rows.map(({ lane }) => lane),
  });
  const failed = await run<FailedProbeRow>(evaluateProbesSql(schema), [id]);
  const down = failed.filter(hasExhaustedProbes);
  if (down.length > 0) await run(giveUpSql, receiverParameters(down));

  const trying = failed.filter((row) => !hasExhaustedProbes(row));
  if (trying.length === 0) return;
  const evenShare = Math.floor(probeSampleSizes.total / trying.length);
  const size = Math.min(probeSampleSizes.maxPerReceiver, Math.max(probeSampleSizes.minPerReceiver, evenShare));
  const samples: CandidatesRow[] = await run(candidatesSql(kind), {
    ...receiverParameters(trying),
    sampleSize: size,
    asOf,
  });
  const chosen = trying.flatMap((receiver, index) => {
    const { candidates, errors } = samples[index]!;
    const probe = chooseNextProbe(candidates, receiver.failures, [receiver.error, ...errors]);
    // If no probe is chosen, the oldest remaining delivery goes next.
    return probe ? [{ ...receiver, probe }] : [];
  });
  const ids = chosen.map(({ probe }) => probe.id);
  const parts = chosen.map(({ probe }) => probe.part);
  if (chosen.length > 0) await run(moveProbesToFrontSql, { ...receiverParameters(chosen), ids, parts });
}

/** Whether so many trial deliveries to a receiver have failed that a bulk operation gives up on it. */
const hasExhaustedProbes = ({ failures, error }: FailedProbeRow): boolean => failures >= maxProbeFailures(error);
