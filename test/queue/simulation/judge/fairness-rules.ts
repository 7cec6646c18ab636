// Rules about who goes first. See "Fair shares" in docs/reference/guarantees.md.
import type { Rule } from './judge';
import { type Job, type Lane, type Ledger, queueOf } from './ledger';

/** Two commits within this time may have their due times in either order. */
const sameTimeMs = 50;
/** By then, every worker has polled and knows of a due job. */
const noticedAfterMs = 2_500;
/** The starts of one queue within this time count as one turn, which is fewer turns than there were claims. */
const oneTurnMs = 300;
/** How long a job can wait in another process that has claimed it ahead, and the time to return it. */
const claimedAheadMs = 120;
const maxPriorityInversions = 5;
const slowFromMs = 1_000;
/** A channel with fewer slots keeps none free for fast lanes. */
const minSlotsForReserve = 20;

const isUndisturbed = (ledger: Ledger, lane: Lane): boolean => !ledger.isRecovering && ledger.now > lane.closedUntil;

/** Adds one to a counter, and returns its new value. */
function increment(counters: Map<string, number>, name: string): number {
  const count = (counters.get(name) ?? 0) + 1;
  counters.set(name, count);
  return count;
}

/** In each process, at most twice its slots of later jobs start before a due job of the same queue. */
export function boundedOvertaking(ledger: Ledger): Rule {
  const overtakings = new Map<string, number>();
  const firstOvertakenAt = new Map<string, number>();
  const mayWaitElsewhere = ({ id, attempts, lane }: Job): boolean => {
    const name = `${id} ${attempts}`;
    const since = firstOvertakenAt.get(name) ?? ledger.now;
    firstOvertakenAt.set(name, since);
    const hasOtherWorkers = ledger.plan.workers + ledger.runningDrains > 1;
    return lane.plan.hasBackoff === true && hasOtherWorkers && ledger.now - since < claimedAheadMs;
  };
  return {
    beforeStart(job, process) {
      const { lane } = job;
      if (job.key !== undefined || !isUndisturbed(ledger, lane)) {
        return undefined;
      }
      const dueAt = Math.min(job.dueAt, ledger.now);
      for (const other of ledger.waiting(lane)) {
        const isOvertaken =
          queueOf(other) === queueOf(job) && other.dueAt + sameTimeMs < dueAt && !mayWaitElsewhere(other);
        if (isOvertaken && increment(overtakings, `${other.id} ${other.attempts} ${process.name}`) > 2 * lane.slots) {
          return `over ${2 * lane.slots} later jobs start before job ${other.id} in ${process.name}`;
        }
      }
      return undefined;
    },
  };
}

/** A waiting queue gets a turn within three turns for each of its siblings. */
export function boundedTurns(ledger: Ledger): Rule {
  const lastTurnAt = new Map<string, number>();
  /** By lane and queue: the turns that it has missed in each process, and the most queues that have waited meanwhile. */
  const waits = new Map<string, { readonly missed: Map<string, number>; queues: number }>();
  // Queues with and without a key are counted separately, and so are levels of priority.
  const areSiblings = (first: Job, second: Job): boolean =>
    first.priority === second.priority &&
    (first.key === undefined ? second.key === undefined : second.key !== undefined && first.tenant === second.tenant);
  const nameOf = (job: Job): string => `${job.lane.name} ${queueOf(job)}`;
  return {
    beforeStart(job, process) {
      waits.delete(nameOf(job));
      const turn = `${process.name} ${nameOf(job)}`;
      if (ledger.now - (lastTurnAt.get(turn) ?? -Infinity) < oneTurnMs || !isUndisturbed(ledger, job.lane)) {
        return undefined;
      }
      lastTurnAt.set(turn, ledger.now);
      const siblings = ledger.waiting(job.lane).filter((other) => areSiblings(job, other));
      const names = new Set(siblings.map(nameOf));
      names.delete(nameOf(job));
      for (const name of names) {
        const wait = waits.get(name) ?? { missed: new Map<string, number>(), queues: 0 };
        waits.set(name, wait);
        wait.queues = Math.max(wait.queues, names.size + 1);
        const missed = increment(wait.missed, process.name);
        if (missed > 3 * wait.queues + 3) {
          return `the queue "${name}" misses ${missed} turns among ${wait.queues} queues`;
        }
      }
      return undefined;
    },
  };
}

export function urgentFirst(ledger: Ledger): Rule {
  const inversions = new Map<string, number>();
  /** By lane and key. A job only begins to wait when the previous one of its key has ended. */
  const keyBusyAt = new Map<string, number>();
  return {
    onTick(lane) {
      for (const job of ledger.active) {
        if (job.lane === lane && job.key !== undefined) {
          keyBusyAt.set(`${lane.name} ${job.key}`, ledger.now);
        }
      }
      return undefined;
    },
    beforeStart({ lane, key, priority }) {
      if (priority === undefined || !isUndisturbed(ledger, lane)) {
        return undefined;
      }
      if (key !== undefined) {
        keyBusyAt.set(`${lane.name} ${key}`, ledger.now);
      }
      for (const other of ledger.waiting(lane)) {
        const waitsSince = Math.max(other.dueAt, lane.closedUntil, keyBusyAt.get(`${lane.name} ${other.key}`) ?? 0);
        const isRival = (other.key === undefined) === (key === undefined) && ledger.now - waitsSince > noticedAfterMs;
        const isPassed = isRival && (other.priority ?? priority) < priority;
        if (isPassed && increment(inversions, `${other.id} ${other.attempts}`) > maxPriorityInversions) {
          return `over ${maxPriorityInversions} less urgent jobs start before job ${other.id}`;
        }
      }
      return undefined;
    },
  };
}

/** Whether every call that the lane's jobs make takes long enough to count as slow. */
function isSlow({ plan: { takesMs, varies, bursts = [] } }: Lane): boolean {
  const durationsMs = [varies ? takesMs / 2 : takesMs, ...bursts.map((burst) => burst.takesMs ?? Infinity)];
  return Math.min(...durationsMs) >= slowFromMs;
}

/**
 * In each process, slow lanes share three quarters of a channel's slots. Each lane, or each tenant of a handler, may
 * have one more: to show its speed, or because it would wait for far longer jobs.
 */
export const slowShare = (ledger: Ledger): Rule => ({
  beforeStart(job, process) {
    const { slots, channel } = job.lane;
    // The workers of a drain have their own slots.
    const hasDrains = ledger.plan.steps?.some(({ action }) => action === 'drain');
    if (slots < minSlotsForReserve || hasDrains || !isSlow(job.lane)) {
      return undefined;
    }
    const slowJobs = [...new Set([job, ...ledger.active])].filter(
      (each) => (each === job || each.process === process) && each.lane.channel === channel && isSlow(each.lane),
    );
    const extraSlots = new Set(slowJobs.map(({ lane, tenant }) => `${lane.name} ${tenant}`)).size;
    const isOverShare = slowJobs.length > Math.floor(0.75 * slots) + extraSlots;
    return isOverShare ? `slow lanes take ${slowJobs.length} of ${slots} slots in ${process.name}` : undefined;
  },
});
