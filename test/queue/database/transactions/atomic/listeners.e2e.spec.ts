// Random programs with listeners that aren't awaited. What a release or the transaction package's own transaction stores, today's code stores too.
import fc from 'fast-check';
import { withPackage } from './support/clients';
import { type Listener, type ListenerProgram, listenerPrograms, type Observed, rowsOfJob } from './support/listeners';
import type { Run } from './support/listeners.child';
import { firstSeed, useChild } from './support/searcher';
import { lastRelease } from '../../../../support/releases/checkout';
import { firstInCi, isLongRun, longOnly } from '../../../../support/long-run';

type Runner = (run: Run) => Promise<Observed[]>;
const today: Runner = useChild('listeners');
const released: Record<string, Runner> = Object.fromEntries(
  longOnly(lastRelease).map((release) => [release, useChild('listeners', release)]),
);
const count = Number(process.env.TEST_PROGRAMS ?? (isLongRun ? 50 : 3));

const failsInTransaction = ({ listeners }: ListenerProgram): boolean =>
  listeners.some(({ job, at }) => at === 'at once' && (job === 'caughtDuplicate' || job === 'failingMethod'));

/** Only these go to the oracles. The others must store nothing. */
const mustCommit = (program: ListenerProgram): boolean => program.ending === 'commit' && !failsInTransaction(program);

/** Where today's code stores less than an oracle may. */
const exceptions: Record<string, (listener: Listener, program: ListenerProgram) => boolean> = {
  // The transaction waits for running statements. It can't tell a harmless error from the failed half of a transfer.
  "A listener's statement fails before the commit": (_, program) => failsInTransaction(program),
  // It stands for this transaction, with its role and settings, so it must not reach the pool.
  'Late work uses a `tx` that it has kept': ({ through, at }) => through !== 'package' && at !== 'at once',
  // The call promises to be atomic with `tx`, and the commit may be waiting for it.
  'Late work calls `record` or `enqueue`': ({ job, at }) => job === 'record' && at !== 'at once',
};

/** Whether the listener has stored all of its rows or, if it is meant to fail, none. */
function hasWorked(program: ListenerProgram, { result, listeners }: Observed, index: number): boolean {
  const [{ job }, seen] = [program.listeners[index]!, listeners[index]!];
  return (
    result === 'resolved' && seen.rows === rowsOfJob[job] && (seen.result === 'resolved') === (job !== 'failingMethod')
  );
}

/** The listeners that should have worked. With oracles, only those that have worked in one of them. */
const lostIn = (program: ListenerProgram, seen: Observed, oracles?: Observed[]): Listener[] =>
  program.listeners.filter(
    (listener, index) =>
      (oracles?.some((oracle) => hasWorked(program, oracle, index)) ?? program.ending === 'commit') &&
      !hasWorked(program, seen, index) &&
      !Object.values(exceptions).some((applies) => applies(listener, program)),
  );

function faultOf(program: ListenerProgram, seen: Observed, oracles: Observed[]): string | undefined {
  const commits = mustCommit(program);
  if (lostIn(program, seen, oracles).length > 0) return 'stores less than an oracle';
  if (lostIn(program, seen).length > 0) return 'loses the work of a listener';
  if (commits !== (seen.result === 'resolved')) {
    return commits ? 'rejects without a cause' : 'resolves without a commit';
  }
  if (!commits && seen.listeners.some(({ rows }) => rows > 0)) return 'stores rows without a commit';
  return seen.leavesTransactionOpen ? 'leaves a transaction open' : undefined;
}

const inPackage = (programs: readonly ListenerProgram[]): ListenerProgram[] =>
  programs.map((program) => ({ ...program, place: 'package' }));
const sample = (seed: number, numRuns: number): ListenerProgram[] =>
  fc.sample(listenerPrograms, { seed, numRuns, unbiased: true });

// `../late-work.slow.spec.ts` has fixed programs for each of the clients.
it.each(firstInCi(withPackage, 2).map((client, index) => ({ client, seed: firstSeed * 100 + index })))(
  'stores what the releases and the package store, with $client (seed $seed)',
  async ({ client, seed }) => {
    const programs = sample(seed, count);
    const committing = programs.filter(mustCommit);
    const [seen, ...oracles] = await Promise.all([
      today({ client, programs }),
      ...Object.values(released).map((run) => run({ client, programs: committing })),
    ]);
    oracles.push(await today({ client, programs: inPackage(committing) }));

    const judged = programs.map((program, index) => {
      const expected = oracles.flatMap((oracle) => oracle[committing.indexOf(program)] ?? []);
      return { fault: faultOf(program, seen[index]!, expected), program, seen: seen[index], expected };
    });
    expect(judged.find(({ fault }) => fault)).toBeUndefined();
  },
);
