import { minuteMs, secondMs } from '../../../../utils/src';

/*
 * How a rate follows from a receiver's refusals. Like TCP's congestion control, it cuts the rate after a refusal, and
 * raises it while none comes. These functions are pure, and all times are in ms since 1970 by the database's clock.
 */

/** The rate at which learning starts, per second. A few cuts lead from there to one per second. */
const firstPerSecond = 32;
/** The lowest learned rate. Below it, pauses do the rest. */
const minPerSecond = 0.5;
/** Few limits are lower than this. A receiver that drives the rate below it probably refuses at any rate. */
const doubtfulPerSecond = 0.6;
/** How many requests in a row a receiver often accepts by chance, although it refuses half of them at any rate. */
const acceptedByChance = 2;
/** A rate that has grown to this limits nothing any more, and is forgotten. */
const forgottenPerSecond = 1_000;
/** The pause after a refusal, unless the receiver asks for a longer one. */
export const minPauseMs = secondMs;
/** The longest pause that repeated refusals cause. */
const maxDoubledPauseMs = 30 * secondMs;
/** How pauses grow instead of doubling if the refusals may be random. Chance often refuses a few requests in a row. */
const cautiousGrowth = 1.25;
/** The longest `Retry-After` that counts as a request to slow down. A longer one announces a used-up quota. */
export const maxRequestedPauseMs = minuteMs;
/** A refusal that comes this soon after a pause shows that the pause was too short. */
const repeatedRefusalWithinMs = 5 * secondMs;
/** How much earlier than its permit a request may seem to have begun, because it connects first. */
const earlyStartToleranceMs = 250;
/** How long learning is suspended after slowing down has not helped. */
const suspensionMs = 10 * minuteMs;

/** The rate that a receiver's refusals have led to. It is stored as JSON, so later releases must read these fields. */
export interface LearnedRate {
  /** The rate at `resumesAt`. It grows from then on. */
  readonly perSecond: number;
  /** When the rate was set. A round lasts from one cut to the next. */
  readonly cutAt: number;
  /** When the last pause ends. */
  readonly resumesAt: number;
  /** The length of that pause, without what the receiver has asked for. */
  readonly pauseMs: number;
  /** When the pause ends that the receiver has asked for. A stored rate may lack it. */
  readonly requestedUntil?: number;
  /** How many requests the receiver accepted per second in the last round. */
  readonly lastRoundPerSecond: number;
  /** The most that it has accepted per second in two rounds in a row. */
  readonly bestPerSecond: number;
  /** Whether the receiver has refused most requests during a suspension, which proves that it has a limit. */
  readonly isProven: boolean;
}

/** Says that a receiver refuses requests at any rate, so that slowing down would never end. */
interface Suspension {
  readonly suspendedUntil: number;
}

/** What all processes know about a receiver's rate, as the column `learned` has it. */
export type Learned = LearnedRate | Suspension | null;

/** A receiver's request to slow down. */
export interface Refusal {
  /** When the refused request began. */
  readonly startedAt: number;
  /** The delay in its `Retry-After`, or 0. */
  readonly requestedPauseMs: number;
  readonly unpaced: UnpacedSummary;
}

/** What a receiver accepted between its first and its last refusal, before it had a rate. */
export interface UnpacedSummary {
  readonly accepted: number;
  /** A lower bound of its limit, or 0 if it accepted too few requests to tell. */
  readonly perSecond: number;
}

/** Returns the pause that follows one which was too short. */
export const doubledPauseMs = (pauseMs: number): number =>
  Math.min(Math.max(2 * pauseMs, minPauseMs), maxDoubledPauseMs);

/** Whether learning is suspended at this time. */
export const isSuspended = (learned: Learned, now: number): boolean =>
  learned !== null && 'suspendedUntil' in learned && now < learned.suspendedUntil;

/** The pace at which a receiver is sent to at one moment. */
export interface Pace {
  readonly perSecond: number;
  /** How long the current pause still lasts, or 0. */
  readonly pausedForMs: number;
}

/**
 * Returns the rate at this time. It grows by a fifth in the first 10 seconds after a pause, so it stays near the limit
 * for long. It triples in 20, so it soon finds a limit that was raised.
 */
function grownPerSecond({ perSecond, resumesAt }: LearnedRate, now: number): number {
  const seconds = Math.max(0, now - resumesAt) / secondMs;
  return perSecond * Math.exp(seconds / 200 + (seconds / 20) ** 3);
}

/** Returns the pace at this time, or undefined if no rate applies. */
export function paceAt(learned: Learned, now: number): Pace | undefined {
  if (learned === null || !('perSecond' in learned)) return undefined;
  const perSecond = grownPerSecond(learned, now);
  if (perSecond >= forgottenPerSecond) return undefined;
  return { perSecond, pausedForMs: Math.max(0, learned.resumesAt - now) };
}

/** Returns the first rate for a receiver that has begun to throttle. */
export function firstRate(learned: Learned, refusal: Refusal, now: number): LearnedRate {
  const rate = { perSecond: firstPerSecond, cutAt: now, lastRoundPerSecond: 0, bestPerSecond: 0 };
  return { ...rate, isProven: isSuspended(learned, now), ...pauseAfter(refusal, now, minPauseMs) };
}

/**
 * Returns what follows from a refusal under a learned rate, or `learned` itself if the refusal says nothing new.
 *
 * @param accepted how many requests the receiver has accepted in this round
 */
export function afterRefusal(learned: Learned, accepted: number, refusal: Refusal, now: number): Learned {
  if (!paceAt(learned, now) || !learned || !('perSecond' in learned)) return learned;
  const sincePauseMs = refusal.startedAt - learned.resumesAt;
  // Requests that were in flight together count once.
  if (sincePauseMs < -earlyStartToleranceMs) return learned;

  if (accepted === 0 && refusal.unpaced.perSecond === 0) {
    // The receiver's window is still closed, which says nothing about its rate.
    const mayBeChance = refusal.unpaced.accepted > 0 && !learned.isProven;
    const longerPauseMs = Math.min(
      doubledPauseMs(learned.pauseMs),
      mayBeChance ? cautiousGrowth * learned.pauseMs : Infinity,
    );
    const pauseMs = sincePauseMs < repeatedRefusalWithinMs ? longerPauseMs : minPauseMs;
    return { ...learned, ...pauseAfter(refusal, now, pauseMs) };
  }
  if (hasOpenedByChance(learned, accepted, now)) return { suspendedUntil: now + suspensionMs };
  const next = cut(learned, accepted, refusal.unpaced, now);
  return 'perSecond' in next ? { ...next, ...pauseAfter(refusal, now, minPauseMs) } : next;
}

/** Whether a receiver that seemed closed has then accepted so little that few limits would explain it. */
function hasOpenedByChance(learned: LearnedRate, accepted: number, now: number): boolean {
  const hasSeemedClosed = learned.pauseMs > minPauseMs;
  const isLittle = accepted <= acceptedByChance && roundPerSecond(learned, accepted, now) < doubtfulPerSecond;
  return hasSeemedClosed && isLittle && !learned.isProven;
}

/** Returns how many requests the receiver has accepted per second since the last cut. */
const roundPerSecond = ({ cutAt }: LearnedRate, accepted: number, now: number): number =>
  (accepted * secondMs) / (now - cutAt);

/**
 * Replaces a prolonged pause with a cut if the receiver wasn't closed after all. That happens if it takes longer to
 * accept a request than to refuse the next one. Otherwise, this returns `learned` itself.
 *
 * @param accepted how many requests the receiver has accepted in this round
 */
export function afterLateAcceptance(learned: Learned, accepted: number, unpaced: UnpacedSummary, now: number): Learned {
  if (!learned || !('perSecond' in learned)) return learned;
  const isInProlongedPause = learned.pauseMs > minPauseMs && now < learned.resumesAt;
  if (!isInProlongedPause || accepted === 0) return learned;
  const next = cut(learned, accepted, unpaced, now);
  const resumesAt = Math.max(now + minPauseMs, learned.requestedUntil ?? 0);
  return 'perSecond' in next ? { ...next, pauseMs: minPauseMs, resumesAt } : next;
}

/** Ends a round with a lower rate, or suspends learning if slowing down doesn't help. It leaves the pause as it is. */
function cut(learned: LearnedRate, accepted: number, unpaced: UnpacedSummary, now: number): LearnedRate | Suspension {
  const currentPerSecond = grownPerSecond(learned, now);
  const lastRoundPerSecond = roundPerSecond(learned, accepted, now);
  // The round includes a pause, so the limit is somewhat above what was accepted. One cut takes off 13 to 50 %.
  const estimate = Math.min(1.1 * lastRoundPerSecond, 0.87 * currentPerSecond);
  const cutPerSecond = Math.max(estimate, currentPerSecond / 2);
  const bestPerSecond = Math.max(learned.bestPerSecond, Math.min(lastRoundPerSecond, learned.lastRoundPerSecond));
  // A receiver that has accepted four times this rate, or twice this rate while unpaced, refuses for another reason.
  // If that guess is wrong, its refusals soon end the suspension.
  const acceptedPerSecond = Math.max(bestPerSecond, 2 * unpaced.perSecond);
  const isFutile = cutPerSecond < acceptedPerSecond / 4 || (cutPerSecond < doubtfulPerSecond && !learned.isProven);
  if (isFutile) return { suspendedUntil: now + suspensionMs };
  const rate = { perSecond: Math.max(minPerSecond, cutPerSecond), cutAt: now, lastRoundPerSecond, bestPerSecond };
  return { ...learned, ...rate };
}

/** The fields of a rate that describe its last pause. */
type Pause = Pick<LearnedRate, 'pauseMs' | 'resumesAt' | 'requestedUntil'>;

/** Returns a pause that begins now, and lasts longer than `pauseMs` if the receiver has asked for that. */
function pauseAfter(refusal: Refusal, now: number, pauseMs: number): Pause {
  const requestedUntil = now + Math.min(refusal.requestedPauseMs, maxRequestedPauseMs);
  return { pauseMs, resumesAt: Math.max(now + pauseMs, requestedUntil), requestedUntil };
}
