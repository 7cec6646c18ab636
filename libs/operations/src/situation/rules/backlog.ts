import type { MinuteFacts } from '../facts/facts';
import type { Backlog } from '../situation';

const minute = 60_000;
/** How far back the change of a backlog is measured, in ms. */
const trendWindowMs = 10 * minute;

interface BacklogSample {
  readonly due: number;
  /** In ms. */
  readonly ageMs: number;
}

/**
 * Estimates when a backlog is gone from how much it fell in the last minutes. The sending rate alone would be too
 * optimistic, since new deliveries keep coming: in simulated backlogs it was 60 % off, this 15 %.
 */
export function backlogOf(minutes: readonly MinuteFacts[], due: number, now: Date): Backlog {
  const trend = trendSamples(recentSamples(minutes, due, now), due);
  if (trend.length < 2) return { due, perMinute: null, goneAt: null };
  const [first, last] = [trend[0]!, trend.at(-1)!];
  const perMinute = (last.due - first.due) / ((first.ageMs - last.ageMs) / minute);
  const goneAt = perMinute < 0 ? new Date(now.getTime() + (due / -perMinute) * minute) : null;
  return { due, perMinute: Math.round(perMinute), goneAt };
}

/** By how many deliveries the backlog has fallen during the trend of {@link backlogOf}. */
export function backlogDecrease(minutes: readonly MinuteFacts[], due: number, now: Date): number {
  const trend = trendSamples(recentSamples(minutes, due, now), due);
  return trend.length < 2 ? 0 : trend[0]!.due - trend.at(-1)!.due;
}

/**
 * Workers take a sample at the start of each minute. Work often arrives just then, so the present count would look like
 * a fall beside them. It only stands in if they have stopped sampling.
 */
function recentSamples(minutes: readonly MinuteFacts[], due: number, now: Date): BacklogSample[] {
  const samples = minutes.flatMap((each) => {
    const ago = now.getTime() - each.at.getTime();
    return each.due !== null && ago <= trendWindowMs ? { due: each.due, ago } : [];
  });
  return samples.some(({ ago }) => ago < 2 * minute) ? samples : [...samples, { due, ageMs: 0 }];
}

/** An import arrives once, so its jump is no trend: only what follows it counts. Growth has to last, or to repeat. */
function trendSamples(all: readonly BacklogSample[], due: number): BacklogSample[] {
  const samples = all.slice(all.findLastIndex((each) => each.due < due / 10) + 1);
  const rises = samples.slice(1).map((each, nth) => each.due > samples[nth]!.due);
  const [from, to] = [rises.indexOf(true), rises.lastIndexOf(true)];
  const isOneRise = rises.slice(from, to).every(Boolean);
  const stillGrows = to === rises.length - 1 && to > from;
  return isOneRise && !stillGrows ? samples.slice(to + 1) : samples;
}
