import { type HandlerPlan, longAttempt } from '../../../../monitoring/src';
import { preparedOf, usedRate } from '../../../../queue/src';
import { turnSize } from '../../replay/replay.sql';
import type { Facts, ReplayFacts, WaitingWork } from '../facts/facts';
import { earliest, type Finding, isPaused, minuteMs, minBacklog, sumBy } from './finding';
import { laneBacklog } from './handler-backlog';
import { countText, formatDuration } from '../text/line-parts';
import { handlerFields, briefAttemptMs, groupByHandler, isLate, lateAfterMs, usesAllSeats } from '../facts/own-work';
import type { Backlog } from '../situation';

// Notes about handlers whose work takes long by design. `withHarm` turns them into warnings once that work is late.

/** All that waits for one handler. */
interface Load {
  readonly works: readonly WaitingWork[];
  readonly channel: string;
  readonly plan: HandlerPlan;
  readonly waiting: number;
  readonly running: number;
}

type Account = Partial<Finding> | undefined;

export const plannedFindings = (facts: Facts): Finding[] =>
  groupByHandler(facts.waiting).flatMap((works) => {
    const [{ plan }, channel] = [works[0]!, preparedOf(works[0]!.channel)];
    if (!plan || isPaused(facts, channel, plan.name)) return [];
    const [waiting, running] = [sumBy(works, (each) => each.waiting), sumBy(works, (each) => each.running)];
    const load = { works, channel, plan, waiting, running };
    const account = queueOf(load, facts) ?? attemptOf(load, facts);
    return account ? { kind: 'behind', severity: 'note', actions: ['see'], ...handlerFields(works), ...account } : [];
  });

const ageOf = (time: Date | null, now: Date): number => now.getTime() - (time ?? now).getTime();
const after = (time: Date, ms: number): Date => new Date(time.getTime() + ms);

function attemptOf({ works, plan, waiting, running }: Load, { now }: Facts): Account {
  const since = earliest(works.map((each) => each.runningSince));
  const dueFor = ageOf(earliest(works.map((each) => each.runningDueSince)), now);
  if (!since || plan.sendTimeout === null || waiting - running >= minBacklog) return undefined;
  if (Math.min(dueFor, plan.sendTimeout) <= Math.min(longAttempt, lateAfterMs(plan))) return undefined;
  const note = { since, running, until: after(since, plan.sendTimeout) };
  if (!works.some((each) => isLate(each, now))) return note;
  return waiting > running ? undefined : { ...note, advice: 'Make it faster, or raise its lateAfter.' };
}

/** A queue is planned if a replay, a rate limit or `globalConcurrency` causes it, or if `lateAfter` allows for it. */
function queueOf(load: Load, facts: Facts): Account {
  const { works, plan, waiting, running } = load;
  const isFull = waitsForSeats(load);
  const [isLimited, isActive] = [!isFull && isAtItsLimit(load), works.some((each) => each.isActive)];
  if (ageOf(earliest(works.map((each) => each.queuedSince)), facts.now) < minuteMs / 2) return undefined;
  if (!isLimited && !isFull && (!isActive || waiting - running < minBacklog)) return undefined;
  const gap = isLimited ? 1_000 / (plan.perSecond! * usedRate) : undefined;
  const replay = facts.replays.find((each) => isCauseOf(each, load));
  if (replay) return replayOf(load, replay, gap, facts.now);
  const lags = facts.lagging.find(({ channel, lane }) => channel === load.channel && lane === plan.name);
  const whole = facts.channels.find(({ channel }) => channel === load.channel);
  const backlog = lags && whole ? laneBacklog(lags, whole, facts) : null;
  if (isFull) return seatsOf(load, backlog, facts.now);
  if (gap !== undefined) return limitOf(load, gap, backlog, facts.now);
  if (plan.lateAfter === null || !lags) return undefined;
  const pace = lags.averageMs && running > 0 ? lags.averageMs / running : 0;
  return { backlog, averageMs: lags.averageMs, ...dangerOf(load, waiting * pace, 'concurrency', facts.now) };
}

/** The mean duration of its attempts, in ms; 0 if it is unknown. */
const tookOf = ({ works }: Load): number => Math.max(...works.map(({ averageMs }) => averageMs ?? 0));

/**
 * Attempts have their seats while they wait for the rate limit. So the seats are only the cause if they allow less than
 * that.
 */
function waitsForSeats(load: Load): boolean {
  const { globalConcurrency, perSecond } = load.plan;
  if (!load.works.some(usesAllSeats)) return false;
  return !isAtItsLimit(load) || (tookOf(load) / 1_000) * perSecond! > globalConcurrency!;
}

/** It stays a note until the work is late, unless some of it would be lost. */
function seatsOf(load: Load, backlog: Backlog | null, now: Date): Account {
  const { plan, waiting } = load;
  const left = (waiting * tookOf(load)) / plan.globalConcurrency!;
  const danger = dangerOf(load, left, 'globalConcurrency', now);
  return {
    problem: `${plan.name} is limited to ${countText(plan.globalConcurrency!, 'run', 'runs')} at once.`,
    // Between brief attempts, the claims take too large a part of the time.
    until: tookOf(load) < briefAttemptMs ? null : after(now, left),
    backlog,
    ...(danger?.harm && danger),
  };
}

/**
 * A high rate postpones nothing, because attempts wait in their slots. It is not the limit if those slots can't do half
 * as much.
 */
function isAtItsLimit(load: Load): boolean {
  const { plan, running } = load;
  if (plan.perSecond === null) return false;
  const slotsNeeded = (tookOf(load) / 1_000) * plan.perSecond;
  return plan.isPaced || (plan.makesProgress && Math.max(1, running) >= slotsNeeded / 2);
}

const isCauseOf = (replay: ReplayFacts, { works, channel, plan, waiting }: Load): boolean =>
  replay.channel === channel &&
  replay.handler === plan.name &&
  replay.queued >= waiting / 2 &&
  works.some(({ since }) => !replay.endedAt || since < after(replay.endedAt, minuteMs));

/** @param gap the time between two runs, in ms */
function limitOf(load: Load, gap: number, backlog: Backlog | null, now: Date): Account {
  const { plan, waiting } = load;
  return {
    problem: `${plan.name} is limited to ${rateInWords(plan.perSecond!)}.`,
    until: after(now, waiting * gap),
    backlog,
    ...dangerOf(load, waiting * gap, 'perSecond', now),
  };
}

/**
 * A replay refills its queue, so the size of that says nothing about its end.
 *
 * @param limit the time between two runs at the rate limit
 */
function replayOf(load: Load, replay: ReplayFacts, limit: number | undefined, now: Date): Account {
  const { plan, waiting } = load;
  const { queued, left, capped, startedAt } = replay;
  const gap = limit ?? (queued > waiting ? ageOf(startedAt, now) / (queued - waiting) : 0);
  const until = gap === 0 || capped ? null : after(now, Math.max((waiting + left) * gap, left * replay.gap));
  const events = `${capped ? 'at least ' : ''}${countText(queued + left, 'event', 'events')}`;
  const lastWait = ageOf(newestOf(load), now) + waiting * gap;
  const longestWait = Math.max(lastWait, Math.min(waiting + left, 2 * turnSize) * gap);
  return {
    problem: `${plan.name} is working through a replay of ${events}${limit ? `, limited to ${rateInWords(plan.perSecond!)}` : ''}.`,
    until,
    backlog: { due: waiting, perMinute: null, goneAt: until },
    ...warningOf(
      load,
      longestWait,
      limit ? 'perSecond' : waitsForSeats(load) ? 'globalConcurrency' : 'concurrency',
      now,
    ),
  };
}

const newestOf = ({ works }: Load): Date => new Date(Math.max(...works.map(({ newest }) => newest.getTime())));

/** @param left the time until the newest delivery runs, in ms */
const dangerOf = (load: Load, left: number, option: string, now: Date): Account =>
  warningOf(load, ageOf(newestOf(load), now) + left, option, now);

/** @param expected the longest time that a delivery will have waited, in ms */
function warningOf({ works, plan }: Load, expected: number, option: string, now: Date): Account {
  const wait = Math.max(expected, ...works.map(({ since }) => ageOf(since, now)));
  if (wait >= plan.maxAge) {
    const advice = `At this pace, some will fail at its maxAge of ${formatDuration(plan.maxAge)}. Raise ${option} or maxAge.`;
    return { severity: 'warning', harm: 'at_risk', advice };
  }
  if (wait < lateAfterMs(plan)) return undefined;
  const advice = `At this pace, some wait longer than its lateAfter of ${formatDuration(lateAfterMs(plan))}. Raise ${option}, or lateAfter if that is planned.`;
  return { severity: 'warning', advice };
}

function rateInWords(perSecond: number): string {
  const [unit, seconds] = perSecond >= 1 ? ['second', 1] : perSecond * 60 >= 1 ? ['minute', 60] : ['hour', 3_600];
  return `${countText(perSecond * seconds, 'run', 'runs')} per ${unit}`;
}
