// A wait counts as planned only with a sign that the handler is at work. The rule for harm still runs afterwards.
import { type HandlerPlan, longAttemptMs } from '../../../../../monitoring/src';
import { preparedOf, usedRate } from '../../../../../queue/src';
import { minuteMs, secondMs } from '../../../../../utils/src';
import { maxDeliveriesPerStep } from '../../../core/replay-step-size';
import type { Facts, ReplayFacts, WaitingWork } from '../facts/facts';
import { earliest, sumBy } from '../lists';
import type { Backlog } from '../situation';
import type { ReceiverKey } from '../../../core/receiver';
import { lateAfterMs, minBacklog } from '../thresholds';
import { ageMs, type Finding, isPaused } from './finding';
import { laneBacklog } from './handler-backlog';
import { briefAttemptMs, groupByHandler, handlerFields, isLate, usesAllSeats } from './handler-work';
import type { LimitingOption, Overrun, Pace } from './reason';

// Notes about handlers whose work takes long by design. `flagLostAndLateWork` turns them into warnings once that work
// is late.

/** A backlog needs no explanation until a delivery that is not running has been due for this long. */
const minQueuedMs = 30 * secondMs;

/** A handler whose deliveries wait as its settings intend, with the finding that says so. */
export interface PlannedWait extends ReceiverKey {
  readonly waiting: number;
  readonly finding: Finding;
}

/** All work that waits for one handler, with that handler's settings. */
interface HandlerLoad {
  readonly works: readonly WaitingWork[];
  readonly channel: string;
  readonly plan: HandlerPlan;
  readonly waiting: number;
  readonly running: number;
  /** The mean duration of the handler's attempts, or 0 if it is unknown. */
  readonly attemptMs: number;
}

/** The fields of a finding that explain a wait, or undefined if the explanation doesn't apply. */
type WaitExplanation = Partial<Finding> | undefined;

/** Finds the handlers whose work waits because of a limit, a replay or a long attempt. */
export const findPlannedWaits = (facts: Facts): PlannedWait[] =>
  groupByHandler(facts.waiting).flatMap((works): PlannedWait[] => {
    const [largest] = works;
    const { plan, handler } = largest;
    const channel = preparedOf(largest.channel);
    if (!plan || isPaused(facts, channel, plan.name)) return [];
    const waiting = sumBy(works, (work) => work.waiting);
    const running = sumBy(works, (work) => work.running);
    const attemptMs = Math.max(...works.map(({ averageMs }) => averageMs ?? 0));
    const load = { works, channel, plan, waiting, running, attemptMs };
    const explanation =
      explainTenantRate(load, facts.now) ?? explainBacklog(load, facts) ?? explainLongAttempt(load, facts.now);
    if (!explanation) return [];
    const finding: Finding = {
      kind: 'behind',
      severity: 'note',
      actions: ['see'],
      ...handlerFields(works),
      ...explanation,
    };
    return [{ channel, lane: handler, waiting, finding }];
  });

const addMs = (time: Date, ms: number): Date => new Date(time.getTime() + ms);

/** Explains a wait by an attempt that has run for long, but is still within its `sendTimeout`. */
function explainLongAttempt({ works, plan, waiting, running }: HandlerLoad, now: Date): WaitExplanation {
  const since = earliest(works.map((work) => work.runningSince));
  const dueForMs = ageMs(earliest(works.map((work) => work.runningDueSince)), now);
  if (!since || plan.sendTimeout === null || waiting - running >= minBacklog) return undefined;
  if (Math.min(dueForMs, plan.sendTimeout) <= Math.min(longAttemptMs, lateAfterMs(plan))) return undefined;
  const explanation = { since, running, until: addMs(since, plan.sendTimeout) };
  if (!works.some((work) => isLate(work, now))) return explanation;
  return waiting > running ? undefined : { ...explanation, reason: { type: 'late_attempt' } };
}

/**
 * Explains a backlog by `perSecondPerTenant`, if most of it is on waitlists whose turns are being used. The longest
 * list decides when it will be gone.
 */
function explainTenantRate(load: HandlerLoad, now: Date): WaitExplanation {
  const { works, plan, waiting, running } = load;
  const { perSecondPerTenant: perSecond, waitlists } = plan;
  if (!perSecond || !waitlists || waitlists.overdueMs >= minQueuedMs) return undefined;
  const waitedMs = ageMs(earliest(works.map(({ since }) => since)), now);
  // Of an ordering key, only the first delivery is on a list.
  const isMostListed = plan.isOrdered || waitlists.waiting >= (waiting - running) / 2;
  if (waitedMs < minQueuedMs || !isMostListed) return undefined;
  const longest = (waitlists.longest * (waiting - running)) / waitlists.waiting;
  const drainMs = longest * rateIntervalMs(load, perSecond);
  const pace = { type: 'tenant_rate_limit', perSecond, tenants: waitlists.tenants } as const;
  return { until: addMs(now, drainMs), ...plannedFields(pace, drainOverrun(load, drainMs, 'perSecondPerTenant', now)) };
}

/** Explains a handler's backlog by a replay, its `globalConcurrency`, its rate limit, or a long `lateAfter`. */
function explainBacklog(load: HandlerLoad, facts: Facts): WaitExplanation {
  const { works, plan, waiting, running } = load;
  const { now } = facts;
  const queuedForMs = ageMs(earliest(works.map((work) => work.queuedSince)), now);
  if (queuedForMs < minQueuedMs) return undefined;

  const globalLimit = reachedGlobalLimit(load);
  const rateLimit = globalLimit === null ? reachedRateLimit(load) : null;
  const hasMovingBacklog = works.some((work) => work.isActive) && waiting - running >= minBacklog;
  if (globalLimit === null && rateLimit === null && !hasMovingBacklog) return undefined;

  const replay = facts.replays.find((candidate) => causesBacklog(candidate, load));
  if (replay) return explainReplay(load, replay, rateLimit, now);

  const lagging = facts.lagging.find(({ channel, lane }) => channel === load.channel && lane === plan.name);
  const channelCounts = facts.channels.find(({ channel }) => channel === load.channel);
  const backlog = lagging && channelCounts ? laneBacklog(lagging, channelCounts, facts) : null;
  if (globalLimit !== null) return explainGlobalLimit(load, globalLimit, backlog, now);
  if (rateLimit !== null) return explainRateLimit(load, rateLimit, backlog, now);
  if (plan.lateAfter === null || !lagging) return undefined;

  const { averageMs } = lagging;
  const intervalMs = averageMs && running > 0 ? averageMs / running : 0;
  return { backlog, averageMs, ...plannedFields(null, drainOverrun(load, waiting * intervalMs, 'concurrency', now)) };
}

/**
 * Returns the handler's `globalConcurrency` if that limits its pace, and otherwise null. Attempts keep their seats
 * while they wait for the rate limit, so the seats are only the cause if they allow fewer runs than the rate does.
 */
function reachedGlobalLimit(load: HandlerLoad): number | null {
  const { globalConcurrency } = load.plan;
  if (globalConcurrency === null || !load.works.some(usesAllSeats)) return null;
  const rateLimit = reachedRateLimit(load);
  return rateLimit === null || concurrencyForRate(load, rateLimit) > globalConcurrency ? globalConcurrency : null;
}

/**
 * Returns the handler's `perSecond` if it runs at that rate, and otherwise null. A high rate postpones nothing, because
 * attempts wait in their slots. Such a rate is not the limit if those slots can't reach half of it.
 */
function reachedRateLimit(load: HandlerLoad): number | null {
  const { perSecond, isPaced, makesProgress } = load.plan;
  if (perSecond === null) return null;
  const hasEnoughSlots = Math.max(1, load.running) >= concurrencyForRate(load, perSecond) / 2;
  return isPaced || (makesProgress && hasEnoughSlots) ? perSecond : null;
}

/** Returns how many attempts of a handler must run at once to reach this rate. */
const concurrencyForRate = ({ attemptMs }: HandlerLoad, perSecond: number): number =>
  (attemptMs / secondMs) * perSecond;

/** Returns how many deliveries each run of a handler takes from a backlog. */
const deliveriesPerRun = ({ plan }: HandlerLoad): number => plan.batchSize ?? 1;

/** Returns the time per delivery of a handler that runs at its rate limit. */
const rateIntervalMs = (load: HandlerLoad, perSecond: number): number =>
  secondMs / (perSecond * usedRate * deliveriesPerRun(load));

/** Whether a replay has queued at least half of what waits for a handler. */
const causesBacklog = (replay: ReplayFacts, { works, channel, plan, waiting }: HandlerLoad): boolean =>
  replay.channel === channel &&
  replay.handler === plan.name &&
  replay.queued >= waiting / 2 &&
  works.some(({ since }) => !replay.endedAt || since < addMs(replay.endedAt, minuteMs));

/** Explains a backlog by `globalConcurrency`. That stays a note until the work is late, unless some would be lost. */
function explainGlobalLimit(load: HandlerLoad, limit: number, backlog: Backlog | null, now: Date): WaitExplanation {
  const { waiting, attemptMs } = load;
  const drainMs = (waiting * attemptMs) / (limit * deliveriesPerRun(load));
  const overrun = drainOverrun(load, drainMs, 'globalConcurrency', now);
  return {
    // Brief attempts allow no estimate, because the claims between them take too large a part of the time.
    until: attemptMs < briefAttemptMs ? null : addMs(now, drainMs),
    backlog,
    ...plannedFields({ type: 'global_limit', runs: limit }, overrun?.limit === 'maxAge' ? overrun : null),
  };
}

/** Explains a backlog by the handler's rate limit, and estimates when it will be gone. */
function explainRateLimit(load: HandlerLoad, perSecond: number, backlog: Backlog | null, now: Date): WaitExplanation {
  const drainMs = load.waiting * rateIntervalMs(load, perSecond);
  return {
    until: addMs(now, drainMs),
    backlog,
    ...plannedFields({ type: 'rate_limit', perSecond }, drainOverrun(load, drainMs, 'perSecond', now)),
  };
}

/**
 * Explains a backlog by a replay. A replay refills the backlog, so its end is estimated from the events that are left.
 *
 * @param rateLimit the handler's `perSecond`, if that limits its pace
 */
function explainReplay(load: HandlerLoad, replay: ReplayFacts, rateLimit: number | null, now: Date): WaitExplanation {
  const { waiting } = load;
  const { queued, left, capped, startedAt } = replay;
  const finished = queued - waiting;
  const measuredIntervalMs = finished > 0 ? ageMs(startedAt, now) / finished : 0;
  const intervalMs = rateLimit === null ? measuredIntervalMs : rateIntervalMs(load, rateLimit);
  const remainingMs = Math.max((waiting + left) * intervalMs, left * replay.gap);
  const until = intervalMs === 0 || capped ? null : addMs(now, remainingMs);

  const newestWaitMs = newestAgeMs(load, now) + waiting * intervalMs;
  const refillWaitMs = Math.min(waiting + left, 2 * maxDeliveriesPerStep) * intervalMs;
  const concurrencyOption = reachedGlobalLimit(load) === null ? 'concurrency' : 'globalConcurrency';
  const option = rateLimit === null ? concurrencyOption : 'perSecond';

  const pace = { type: 'replay', events: queued + left, capped, perSecond: rateLimit } as const;
  return {
    until,
    backlog: { due: waiting, perMinute: null, goneAt: until },
    ...plannedFields(pace, waitOverrun(load, Math.max(newestWaitMs, refillWaitMs), option, now)),
  };
}

/** Returns how long the newest delivery of a handler has waited. */
const newestAgeMs = ({ works }: HandlerLoad, now: Date): number =>
  Math.min(...works.map(({ newest }) => ageMs(newest, now)));

/** Returns the limit that a handler's newest delivery, which will run in `drainMs`, will have exceeded by then. */
const drainOverrun = (load: HandlerLoad, drainMs: number, option: LimitingOption, now: Date): Overrun | null =>
  waitOverrun(load, newestAgeMs(load, now) + drainMs, option, now);

/** Returns the limit that the longest wait of a delivery, expected or actual, reaches: `maxAge` or `lateAfter`. */
function waitOverrun(
  { works, plan }: HandlerLoad,
  expectedWaitMs: number,
  option: LimitingOption,
  now: Date,
): Overrun | null {
  const waitMs = Math.max(expectedWaitMs, ...works.map(({ since }) => ageMs(since, now)));
  if (waitMs >= plan.maxAge) return { limit: 'maxAge', limitMs: plan.maxAge, option };
  return waitMs < lateAfterMs(plan) ? null : { limit: 'lateAfter', limitMs: lateAfterMs(plan), option };
}

/** Returns the reason for a planned backlog. An overrun makes its finding a warning. */
const plannedFields = (pace: Pace | null, overrun: Overrun | null): Partial<Finding> => ({
  reason: { type: 'planned_backlog', pace, overrun },
  ...(overrun && { severity: 'warning' }),
  ...(overrun?.limit === 'maxAge' && { harm: 'at_risk' }),
});
