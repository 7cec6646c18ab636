// Rules about waiting: a limit holds back only the work that caused it, and waiting costs no statements.
import { defaults } from '../plan';
import { type Rule, tickMs } from './judge';
import { isSuspect, type Job, type Lane, type Ledger, type Process } from './ledger';

/** A poll finds every due job within this time. */
const maxIdleMs = 1_500;
/** A notification brings a new job to a worker within this time. */
const maxWakeUpMs = 500;
const maxStarvationMs = 20_000;

/** Whether workers may stop for a suspect. They may not while another long job keeps it from running anyway. */
function mayStopForSuspect(ledger: Ledger): boolean {
  const hasLongJob = ledger.countActive((job) => job.lane.plan.sendTimeoutMs !== undefined && !isSuspect(job)) > 0;
  return !hasLongJob && ledger.jobs.some(isSuspect);
}

/** Whether the lane's own limits, holds and pauses would let a job start. */
function isOpen(ledger: Ledger, lane: Lane): boolean {
  const { globalConcurrency = Infinity, perSecond = Infinity } = lane.plan;
  const nextTurnAt = (lane.startTimes.at(-1) ?? -Infinity) + 1_100 / perSecond;
  const hasSeat = ledger.countActive((job) => job.lane === lane) < globalConcurrency;
  const isDisturbed = ledger.isRecovering || mayStopForSuspect(ledger);
  return hasSeat && !isDisturbed && ledger.now >= Math.max(lane.closedUntil, nextTurnAt);
}

function usageOf(ledger: Ledger, lane: Lane, process: Process) {
  const count = (condition: (job: Job) => boolean | undefined): number =>
    ledger.countActive((job) => job.process === process && !!condition(job));
  const transactions = count((job) => job.state === 'running' && job.lane.plan.transactional);
  return {
    ofLane: count((job) => job.lane === lane),
    ofChannel: count((job) => job.lane.channel === lane.channel),
    ofCustomer: count((job) => !!lane.plan.customer && job.lane.plan.customer === lane.plan.customer),
    freeTransactions: lane.plan.transactional
      ? (ledger.plan.transactions ?? defaults.transactions) - transactions
      : Infinity,
  };
}

/**
 * Whether some worker could start one more job, by limits that are far below the shares of
 * docs/reference/guarantees.md.
 */
function hasAmpleRoom(ledger: Ledger, lane: Lane): boolean {
  return ledger.workersOf(lane).some((process) => {
    const { ofLane, ofChannel, ofCustomer, freeTransactions } = usageOf(ledger, lane, process);
    const laneLimit = Math.min(ledger.concurrencyOf(lane, process), 3, lane.slots / 4);
    return ofLane < laneLimit && ofChannel < 0.6 * lane.slots && ofCustomer < 6 && freeTransactions > 2;
  });
}

/** Makes a rule that a condition must not hold for longer than `limitMs` without a start in the lane. */
function notForLongerThan(ledger: Ledger, limitMs: number, text: string, holds: (lane: Lane) => boolean): Rule {
  const durationsMs = new Map<Lane, number>();
  return {
    beforeStart(job) {
      durationsMs.delete(job.lane);
      return undefined;
    },
    onTick(lane) {
      const durationMs = isOpen(ledger, lane) && holds(lane) ? (durationsMs.get(lane) ?? 0) + tickMs : 0;
      durationsMs.set(lane, durationMs);
      return durationMs > limitMs + tickMs ? `for over ${limitMs} ms, ${text}` : undefined;
    },
  };
}

export const noIdleRoom = (ledger: Ledger): Rule =>
  notForLongerThan(
    ledger,
    maxIdleMs,
    'a due job waits while a worker has ample room',
    (lane) => ledger.waiting(lane).length > 0 && hasAmpleRoom(ledger, lane),
  );

/** A lane with nothing running gets a place, even if long jobs of other lanes have most of them. */
export const noStarvation = (ledger: Ledger): Rule =>
  notForLongerThan(ledger, maxStarvationMs, 'nothing of the lane runs although a worker has room', (lane) => {
    const hasRoom = (process: Process): boolean => {
      const { ofChannel, freeTransactions } = usageOf(ledger, lane, process);
      return ofChannel < 0.9 * lane.slots && freeTransactions > 0;
    };
    const isRunning = ledger.countActive((job) => job.lane === lane) > 0;
    return !isRunning && ledger.waiting(lane).length > 0 && ledger.workersOf(lane).some(hasRoom);
  });

/** A new job of an idle handler doesn't wait for a poll, unless notifications are lost or the workers change. */
export function promptWakeUps(ledger: Ledger): Rule {
  const { lostNotifications, steps = [], lanes } = ledger.plan;
  const hasKills = lanes.some(({ bursts }) => bursts?.some(({ kills }) => kills));
  if (lostNotifications || steps.length > 0 || hasKills) {
    return {};
  }
  return notForLongerThan(ledger, maxWakeUpMs, 'a new job waits while all workers of its lane have room', (lane) => {
    const [first] = lane.open;
    const isNew =
      first?.state === 'pending' &&
      first.attempts === 0 &&
      first.recordedAt > Math.max(lane.closedUntil + maxIdleMs, lane.nextTurnOf(first.tenant));
    const isLaneIdle =
      isNew && first.recordedAt > lane.lastEndAt && ledger.countActive((job) => job.lane === lane) === 0;
    const hasRoom = (process: Process): boolean => {
      const { ofChannel, ofCustomer, freeTransactions } = usageOf(ledger, lane, process);
      // A customer's share is half of the slots that aren't reserved, such as 9 of 20.
      return ofChannel < 0.5 * lane.slots && ofCustomer < 0.45 * lane.slots && freeTransactions > 2;
    };
    const workers = ledger.workersOf(lane);
    return isLaneIdle && workers.length > 0 && workers.every(hasRoom);
  });
}

/**
 * Each second, workers may send a few statements for each recorded job and each attempt, and a few more for polls and
 * timers.
 */
export const noWastedStatements = (ledger: Ledger): Rule => ({
  atEnd(statementTimes) {
    const workers = Math.max(1, ledger.plan.workers);
    const causeTimes = [
      ...ledger.jobs.map((job) => job.recordedAt),
      ...ledger.lanes.flatMap((lane) => lane.startTimes),
    ];
    const excessBySecond = new Map<number, number>();
    const add = (time: number, statements: number): void => {
      const second = Math.floor(time / 1_000);
      excessBySecond.set(second, (excessBySecond.get(second) ?? 0) + statements);
    };
    statementTimes.forEach((time) => add(time, 1));
    causeTimes.forEach((time) => add(time, -(5 + 3 * workers)));
    const [second, excess] = [...excessBySecond].find(([, count]) => count > 40 * workers) ?? [];
    return excess === undefined ? undefined : `${excess} statements have no cause in second ${second}`;
  },
});
