// Rules about what must never happen.
import { defaults } from '../plan';
import type { Rule } from './judge';
import { isRecordedBefore, type Job, type Ledger, queueOf } from './ledger';

/** A claim that was under way at a change of limits or at a pause may still start for this long. */
const inFlightMs = 700;
/** The longest time that the reply to a statement takes. */
const replyMs = 10;

export const nothingLost = (ledger: Ledger): Rule => ({
  atEnd() {
    const left = ledger.plan.leavesBacklog ? [] : ledger.lanes.flatMap(({ open }) => [...open]);
    return left[0] && `${left.length} jobs never ended, such as job ${left[0].id} of ${left[0].lane.name}`;
  },
});

function findRepeat(jobs: readonly Job[]): string | undefined {
  const job = jobs.find(({ state, mayRepeat }) => (state === 'done' || state === 'running') && !mayRepeat);
  return job && `job ${job.id} runs twice, although no process has died`;
}

export const noRepeats = (): Rule => ({
  beforeStart: (job) => findRepeat([job]),
  beforeBatch: (_, others) => findRepeat(others),
});

/** A batch keeps to its size, and has only jobs from one queue of one handler that have never crashed. */
export const batchContents = (): Rule => ({
  beforeBatch(first, others) {
    if (others.length >= (first.lane.plan.jobsPerCall ?? 1)) {
      return `the batch of job ${first.id} has ${others.length + 1} jobs`;
    }
    const stranger = others.find((other) => other.lane !== first.lane || queueOf(other) !== queueOf(first));
    if (stranger) {
      return `job ${stranger.id} shares a call with job ${first.id} of another queue`;
    }
    const crashed = [first, ...others].find(({ crashes }) => crashes > 0);
    return crashed && `job ${crashed.id} shares a call after it has crashed`;
  },
});

export const keyOrder = (ledger: Ledger): Rule => ({
  beforeStart(job) {
    if (job.key === undefined) {
      return undefined;
    }
    if (job.state === 'replaced') {
      return `job ${job.id} starts after a newer one with the key ${job.key}`;
    }
    const others = [...job.lane.open].filter((other) => other !== job && other.key === job.key);
    const running = others.find((other) => ledger.active.has(other));
    if (running) {
      return `job ${job.id} starts while job ${running.id} of the key ${job.key} runs`;
    }
    // A job whose process died may have been stored as a success just before.
    const earlier = others.find((other) => isRecordedBefore(other, job) && !other.mayRepeat);
    return earlier && !job.lane.plan.latestOnly ? `job ${job.id} starts before job ${earlier.id}` : undefined;
  },
});

/** The jobs that share a job's dedupe key, and that the recorder has not ignored. */
const holdersOf = (ledger: Ledger, job: Job): Job[] =>
  ledger.jobs.filter(
    (other) =>
      other !== job && other.lane === job.lane && other.dedupeKey === job.dedupeKey && other.state !== 'ignored',
  );

/** A dedupe key gets a new job only after the last one is done. */
export const onePendingPerKey = (ledger: Ledger): Rule => ({
  atEnd() {
    const isCommitted = ({ committedAt }: Job): boolean => committedAt < Infinity;
    const isPendingAt = (job: Job, time: number): boolean => job.committedAt <= time && time < (job.doneAt ?? Infinity);
    const second = ledger.jobs
      .filter((job) => job.dedupeKey !== undefined && job.state !== 'ignored' && isCommitted(job))
      .find((job) => holdersOf(ledger, job).some((other) => isPendingAt(other, job.committedAt)));
    return second && `job ${second.id} is the second pending one of the dedupe key ${second.dedupeKey}`;
  },
});

/** A job is ignored only while another one of its dedupe key is pending, or its outcome may not be stored yet. */
export const freesEndedKeys = (ledger: Ledger): Rule => ({
  atEnd() {
    const mayHoldKey = (holder: Job, job: Job): boolean =>
      holder.recordedAt <= job.committedAt &&
      (holder.mayRepeat === true || job.recordedAt < (holder.doneAt ?? Infinity) + inFlightMs);
    const lost = ledger.jobs.find(
      (job) => job.state === 'ignored' && !holdersOf(ledger, job).some((holder) => mayHoldKey(holder, job)),
    );
    return lost && `job ${lost.id} is ignored, although its dedupe key ${lost.dedupeKey} is free`;
  },
});

export const concurrencyLimits = (ledger: Ledger): Rule => ({
  beforeStart(job, process) {
    const { lane } = job;
    const isFull = (limit: number | undefined, counts: (other: Job) => boolean): boolean =>
      ledger.countActive((other) => other.state === 'running' && counts(other)) >= (limit ?? Infinity);
    const isHere = (other: Job): boolean => other.process === process;
    const limitAppliesAt = (process.concurrency.get(lane.name)?.since ?? -Infinity) + inFlightMs;
    // A slot that was taken under the old limit may go on with the next job of its ordering key.
    const followsItsKey = ledger.jobs.some(
      (other) =>
        other.lane === lane &&
        job.key !== undefined &&
        other.key === job.key &&
        isHere(other) &&
        (other.firstStartAt ?? Infinity) < limitAppliesAt,
    );
    const hasNewLimit = ledger.now < limitAppliesAt || followsItsKey;
    // The workers of a drain have their own slots.
    const hasDrains = ledger.plan.steps?.some(({ action }) => action === 'drain');
    const transactions = ledger.plan.transactions ?? defaults.transactions;
    const exceeded = {
      concurrency:
        !hasNewLimit &&
        !hasDrains &&
        isFull(ledger.concurrencyOf(lane, process), (other) => isHere(other) && other.lane === lane),
      slots: !hasDrains && isFull(lane.slots, (other) => isHere(other) && other.lane.channel === lane.channel),
      globalConcurrency: isFull(lane.plan.globalConcurrency, (other) => other.lane === lane),
      handlerTransactions:
        lane.plan.transactional && isFull(transactions, (other) => isHere(other) && !!other.lane.plan.transactional),
    };
    const [limit] = Object.entries(exceeded).find(([, isExceeded]) => isExceeded) ?? [];
    return limit && `job ${job.id} exceeds ${limit} in ${process.name}`;
  },
});

export const rateLimit = (ledger: Ledger): Rule => ({
  beforeStart({ lane }) {
    const { perSecond = Infinity } = lane.plan;
    const inLastSecond = lane.startTimes.filter((time) => ledger.now - time < 1_000).length + 1;
    return inLastSecond > perSecond + 1 ? `${inLastSecond} attempts start within a second` : undefined;
  },
});

export const tenantRateLimit = (ledger: Ledger): Rule => ({
  beforeStart({ lane, tenant }) {
    const { perSecondPerTenant = Infinity } = lane.plan;
    const startTimes = lane.startTimesByTenant.get(tenant) ?? [];
    // A slow rate is checked over the time that it gives two attempts.
    const windowMs = Math.max(1_000, 2_000 / perSecondPerTenant);
    const count = startTimes.filter((time) => ledger.now - time < windowMs).length + 1;
    const isOver = count > (perSecondPerTenant * windowMs) / 1_000 + 1;
    return isOver ? `${count} attempts of ${tenant} start within ${windowMs} ms` : undefined;
  },
});

/** No job comes before the end of its backoff more than four times. */
export function boundedEarlyAttempts(ledger: Ledger): Rule {
  const counts = new Map<Job, number>();
  function count(job: Job): string | undefined {
    if (ledger.now < (job.backoffEndsAt ?? -Infinity)) counts.set(job, (counts.get(job) ?? 0) + 1);
    return (counts.get(job) ?? 0) > 4 ? `job ${job.id} has ${counts.get(job)} early attempts` : undefined;
  }
  return { beforeStart: count, beforeBatch: (_, others) => others.map(count).find(Boolean) };
}

export const pauses = (ledger: Ledger): Rule => ({
  beforeStart({ id, lane: { pause, plan } }) {
    // Without limits to wait for, only the reply to a claim can be under way. One that waits for a slot must not start.
    const slackMs = plan.hasBackoff ? replyMs : inFlightMs;
    const isPaused = pause && ledger.now > pause.from + slackMs && ledger.now < pause.until;
    return isPaused ? `job ${id} starts ${Math.round(ledger.now - pause.from)} ms into a pause` : undefined;
  },
});

export const completeDrains = (ledger: Ledger): Rule => ({
  afterDrain(lane, drainBeganAt) {
    const isExcused = lane.closedUntil > drainBeganAt || ledger.isRecovering;
    const due = ledger.waiting(lane).filter(({ dueAt }) => dueAt < drainBeganAt).length;
    // Permanent workers and other drains may have claimed that many without starting them yet.
    const mayBeClaimed = (ledger.workersOf(lane).length + ledger.runningDrains) * lane.slots;
    return !isExcused && due > mayBeClaimed ? `a drain reports "complete" while ${due} jobs are due` : undefined;
  },
});
