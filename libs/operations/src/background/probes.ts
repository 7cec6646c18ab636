import type { WorkerStatement } from '../../../queue/src';
import { type Candidate, mostFailures, nextProbe } from './next-probe';
import type { OperationKind } from './operation';
import { bringForwardSql, candidatesSql, giveUpSql, judgeSql } from './probes.sql';

/** How many deliveries a turn reads to choose probes, for all receivers together and for each. */
const sampled = { inAll: 5_000, least: 10, most: 1_000 };

/** A receiver whose probe has just failed. */
interface FailedRow {
  readonly channel: string;
  readonly lane: string;
  /** In a row. */
  readonly failures: number;
  readonly error: string | null;
}

interface CandidatesRow {
  readonly candidates: readonly Candidate[];
  readonly errors: readonly (string | null)[];
}

/**
 * A `retry` or `send` gives each receiver one delivery at a time, its probe, until one arrives. This reads the outcomes
 * of the probes. For each receiver, it then lets the rest follow, gives up, or puts the next probe in front.
 *
 * @param run in the transaction that has locked the operation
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
  const size = Math.min(sampled.most, Math.max(sampled.least, Math.floor(sampled.inAll / trying.length)));
  const samples = await run<CandidatesRow>(candidatesSql(schema, kind), [...named(trying), size, asOf]);
  const chosen = trying.flatMap((receiver, index) => {
    const { candidates, errors } = samples[index]!;
    const probe = nextProbe(candidates, receiver.failures, [receiver.error, ...errors]);
    // Without one, the oldest that is left goes next.
    return probe ? [{ ...receiver, probe }] : [];
  });
  const [ids, parts] = [chosen.map(({ probe }) => probe.id), chosen.map(({ probe }) => probe.part)];
  if (chosen.length > 0) await run(bringForwardSql(schema), [...named(chosen), ids, parts]);
}

const isDown = ({ failures, error }: FailedRow): boolean => failures >= mostFailures(error);
