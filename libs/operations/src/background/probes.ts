import type { WorkerStatement } from '../../../queue/src';
import { type Candidate, mostFailures, nextProbe } from './next-probe';
import type { OperationKind } from './operation';
import { bringForwardSql, candidatesSql, giveUpSql, judgeSql } from './probes.sql';

/** How many deliveries a turn samples to choose the next probes. */
const sampled = { total: 5_000, minPerReceiver: 10, maxPerReceiver: 1_000 };

/** A receiver whose probe has just failed. */
interface FailedRow {
  readonly channel: string;
  readonly lane: string;
  /** The number of probes that have failed in a row. */
  readonly failures: number;
  readonly error: string | null;
}

/** The deliveries of one receiver that could be its next probe, and the errors of its latest probes. */
interface CandidatesRow {
  readonly candidates: readonly Candidate[];
  readonly errors: readonly (string | null)[];
}

/**
 * Reads the outcomes of an operation's probes. A `retry` or `send` gives each receiver one delivery at a time, its
 * probe, until one arrives. For each receiver, this function then releases the remaining deliveries, gives up, or moves
 * the next probe to the front.
 *
 * @param run runs statements in the transaction that has locked the operation
 */
export async function judgeProbes(
  run: WorkerStatement,
  schema: string,
  { id, kind, asOf }: { readonly id: string; readonly kind: OperationKind; readonly asOf: Date },
): Promise<void> {
  const named = (rows: readonly FailedRow[]): unknown[] => [
    id,
    rows.map(({ channel }) => channel),
    rows.map(({ lane }) => lane),
  ];
  const failed = await run<FailedRow>(judgeSql(schema), [id]);
  const down = failed.filter(isDown);
  if (down.length > 0) await run(giveUpSql(schema), named(down));

  const trying = failed.filter((row) => !isDown(row));
  if (trying.length === 0) return;
  const evenShare = Math.floor(sampled.total / trying.length);
  const size = Math.min(sampled.maxPerReceiver, Math.max(sampled.minPerReceiver, evenShare));
  const samples = await run<CandidatesRow>(candidatesSql(schema, kind), [...named(trying), size, asOf]);
  const chosen = trying.flatMap((receiver, index) => {
    const { candidates, errors } = samples[index]!;
    const probe = nextProbe(candidates, receiver.failures, [receiver.error, ...errors]);
    // If no probe is chosen, the oldest remaining delivery goes next.
    return probe ? [{ ...receiver, probe }] : [];
  });
  const ids = chosen.map(({ probe }) => probe.id);
  const parts = chosen.map(({ probe }) => probe.part);
  if (chosen.length > 0) await run(bringForwardSql(schema), [...named(chosen), ids, parts]);
}

const isDown = ({ failures, error }: FailedRow): boolean => failures >= mostFailures(error);
