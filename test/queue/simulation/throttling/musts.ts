import type { Simulator } from '../simulator';
import { type Case, playCase, type Row, rows } from './table';

/** The longest time that a must allows, given the ideal time or the time without learning. */
const allowedMs = (baseMs: number): number => 1.5 * baseMs + 10_000;
/** How long an email for another mailbox may wait beside one that is over its limit. */
const maxLinkWaitMs = 5_000;
/** Even the worst seed of a case may take only this multiple of the time that a must allows. */
const maxWorstRatio = 3;
/** How many seeds give the median of a case in which a seed has missed a must. */
const seedsAfterMiss = 9;

/** A must that one run has missed. */
interface Miss {
  readonly detail: string;
  /** Whether it is also beyond the bound for the worst seed. */
  readonly isFar: boolean;
}

interface PlayOptions {
  /** Leaves out the run without learning if no limit on time depends on its result. */
  readonly isQuick?: boolean;
  /** False turns learning off in all runs, which the musts have to notice. */
  readonly learns?: boolean;
}

function missOf(what: string, tookMs: number, limitMs: number): Miss[] {
  const detail = `${what} took ${Math.round(tookMs)} ms, and ${Math.round(limitMs)} ms are allowed`;
  return tookMs > limitMs ? [{ detail, isFar: tookMs > maxWorstRatio * limitMs }] : [];
}

/** Plays one seed of a case with and without learning, and returns the musts that it misses. */
async function missesOf(simulator: Simulator, played: Case, { isQuick, learns }: PlayOptions): Promise<Miss[]> {
  const { idealMs, limit, crowd, inputAtMs = [] }: Row = rows[played.row];
  if (idealMs !== undefined) {
    const on = await playCase(simulator, played, { learns });
    const misses = missOf('the last message', on.endsAtMs, allowedMs(idealMs));
    if (misses.length > 0 || isQuick) return misses;
    // Without learning, it must take longer or be refused more often. Otherwise, learning would be pointless.
    const off = await playCase(simulator, played, { learns: false, maxMs: on.endsAtMs });
    const isPointless = off.endsAtMs < on.endsAtMs && off.refusals < on.refusals;
    const detail = `it ended sooner without learning, and with only ${off.refusals} refusals`;
    return isPointless ? [{ detail, isFar: false }] : [];
  }

  const on = await playCase(simulator, played, { learns, endsAtShare: 0.9 });
  // The run without learning can end as soon as it is too slow to make a must fail.
  const decisiveMs = Math.max(0, Math.max(on.mostWaitedMs, on.mostOthersWaitedMs) - allowedMs(0)) / 1.5;
  const maxMs = Math.min(120_000, (inputAtMs.at(-1) ?? 0) + decisiveMs + 1_000);
  const off =
    decisiveMs === 0 ? undefined : await playCase(simulator, played, { learns: false, endsAtShare: 0.9, maxMs });
  const isOnlyMailboxLimited = played.kind === 'relay' && crowd?.shares === 'mailbox' && !limit;
  return [
    ...missOf('nine tenths of the messages', on.mostWaitedMs, allowedMs(off?.mostWaitedMs ?? 0)),
    ...missOf('nine tenths of the others', on.mostOthersWaitedMs, allowedMs(off?.mostOthersWaitedMs ?? 0)),
    ...(isOnlyMailboxLimited ? missOf('an email for another mailbox', on.longestOtherWaitMs, maxLinkWaitMs) : []),
  ];
}

/** What the seeds of one case have shown. */
export interface Verdict {
  /** Whether the median of the seeds meets every must, and the worst seed stays within its looser bound. */
  readonly isMet: boolean;
  readonly playedSeeds: readonly number[];
  readonly misses: readonly string[];
}

/**
 * Judges a case by several seeds together. If one of `seeds` misses a must, the following seeds are played too, until
 * the median of nine is known. The seeds that have missed still count.
 *
 * @param options only the first seed also shows that learning is of use, and with `isQuick` none does
 */
export async function judgeCase(
  simulator: Simulator,
  played: Omit<Case, 'seed'>,
  seeds: readonly number[],
  options: PlayOptions = {},
): Promise<Verdict> {
  const missesBySeed = new Map<number, Miss[]>();
  const countMissed = (): number => [...missesBySeed.values()].filter((misses) => misses.length > 0).length;
  const hasFarMiss = (): boolean => [...missesBySeed.values()].flat().some(({ isFar }) => isFar);
  async function play(seed: number): Promise<void> {
    const isQuick = options.isQuick || (missesBySeed.size > 0 && countMissed() === 0);
    missesBySeed.set(seed, await missesOf(simulator, { ...played, seed }, { ...options, isQuick }));
  }

  for (const seed of seeds) await play(seed);
  const majority = Math.ceil(seedsAfterMiss / 2);
  const isDecided = (): boolean =>
    countMissed() === 0 || hasFarMiss() || Math.max(countMissed(), missesBySeed.size - countMissed()) >= majority;
  for (let seed = Math.max(...seeds) + 1; !isDecided(); seed += 1) await play(seed);

  return {
    isMet: !hasFarMiss() && countMissed() < missesBySeed.size / 2,
    playedSeeds: [...missesBySeed.keys()],
    misses: [...missesBySeed].flatMap(([seed, misses]) => misses.map(({ detail }) => `seed ${seed}: ${detail}`)),
  };
}
