// A backlog gets an end time only from its own evidence. For a handler whose runs take a second or more, and that has
// had no new work for a minute, the estimate uses the duration of those runs. Otherwise it uses the fall of the
// channel's backlog in the last ten minutes, provided that this handler's or receiver's own attempts explain it.
import { minuteMs } from '../../../../../utils/src';
import type { MinuteFacts } from '../facts/facts';
import type { Backlog } from '../situation';

/** How far back the change of a backlog is measured. */
const trendWindowMs = 10 * minuteMs;

/** The number of due deliveries of a channel at one moment in the past. */
interface BacklogSample {
  readonly due: number;
  readonly ageMs: number;
}

/**
 * Estimates when a backlog is gone from how much it fell in the last minutes. The sending rate alone would be too
 * optimistic, since new deliveries keep coming.
 */
export function estimateBacklog(minutes: readonly MinuteFacts[], due: number, now: Date): Backlog {
  const change = measureChange(minutes, due, now);
  if (!change) return { due, perMinute: null, goneAt: null };
  const perMinute = (change.last.due - change.first.due) / ((change.first.ageMs - change.last.ageMs) / minuteMs);
  const goneAt = perMinute < 0 ? new Date(now.getTime() + (due / -perMinute) * minuteMs) : null;
  return { due, perMinute: Math.round(perMinute), goneAt };
}

/** Returns by how many deliveries the backlog has fallen in the period that {@link estimateBacklog} measures. */
export function backlogDecrease(minutes: readonly MinuteFacts[], due: number, now: Date): number {
  const change = measureChange(minutes, due, now);
  return change ? change.first.due - change.last.due : 0;
}

/** Returns the first and the last sample of a backlog's current trend, or undefined if it has fewer than two. */
function measureChange(
  minutes: readonly MinuteFacts[],
  due: number,
  now: Date,
): { readonly first: BacklogSample; readonly last: BacklogSample } | undefined {
  const [first, ...later] = trendSamples(recentSamples(minutes, due, now), due);
  const last = later.at(-1);
  return first && last ? { first, last } : undefined;
}

/**
 * Returns the samples that workers have taken at the start of the last minutes, oldest first. Work often arrives just
 * then, so the present count would look like a fall beside them. It is only added if workers have stopped sampling.
 */
function recentSamples(minutes: readonly MinuteFacts[], due: number, now: Date): BacklogSample[] {
  const samples = minutes.flatMap((minute) => {
    const ageMs = now.getTime() - minute.at.getTime();
    return minute.due !== null && ageMs <= trendWindowMs ? { due: minute.due, ageMs } : [];
  });
  const areWorkersSampling = samples.some(({ ageMs }) => ageMs < 2 * minuteMs);
  return areWorkersSampling ? samples : [...samples, { due, ageMs: 0 }];
}

/**
 * Returns the samples that show the current trend of a backlog. An import arrives once, so only the samples after its
 * jump count. Growth is a trend only if it lasts or repeats.
 */
function trendSamples(all: readonly BacklogSample[], due: number): BacklogSample[] {
  const lastNearlyEmpty = all.findLastIndex((sample) => sample.due < due / 10);
  const samples = all.slice(lastNearlyEmpty + 1);
  const rises = samples.slice(1).map((sample, previous) => sample.due > samples[previous]!.due);
  const firstRise = rises.indexOf(true);
  const lastRise = rises.lastIndexOf(true);
  const isSingleJump = rises.slice(firstRise, lastRise).every(Boolean);
  const isStillGrowing = lastRise === rises.length - 1 && lastRise > firstRise;
  return isSingleJump && !isStillGrowing ? samples.slice(lastRise + 1) : samples;
}
