import { setTimeout as sleep } from 'node:timers/promises';
import { isMissing } from '../../support/find-program';
import { useApp } from '../../support/fixture';
import { redisProgram, type Server, startRedis } from '../../support/servers/brokers';
import { gate, until } from '../../support/until';
import type { Job, Jobs } from './jobs';
import { type BullMqSettings, onBullMq } from './on-bullmq';
import { type HandlerSettings, onDeliveries } from './on-deliveries';

// Each row of the manual's translation from BullMQ runs one program on both queues. The rows that need BullMQ Pro
// (batches, groups and their rates) are missing, because it isn't public. So are those about Nest's scopes, which request-scope.slow.spec.ts covers.

interface Row {
  readonly bullMq: BullMqSettings;
  readonly here: HandlerSettings;
  /** Returns what has run. */
  readonly program: (jobs: Jobs) => Promise<unknown>;
  /** The program's result on both queues. */
  readonly same?: unknown;
  /** Its result on each queue, if the manual names a difference. */
  readonly differs?: { readonly bullMq: unknown; readonly here: unknown };
}

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const numbered = (count: number, others: Partial<Job> = {}): Job[] =>
  Array.from({ length: count }, (_, index) => ({ n: index + 1, ...others }));
const keyOf = ({ key }: Job) => key!;
const fail = () => Promise.reject(new Error('The provider is down'));

/** Starts a worker, and returns the runs when all jobs have ended. */
async function work(jobs: Jobs): Promise<number[]> {
  await jobs.startWorker();
  await jobs.idle();
  return jobs.runs;
}

async function failAlways(jobs: Jobs): Promise<number[]> {
  jobs.process = fail;
  await jobs.add({ n: 1 });
  return await work(jobs);
}

/** Returns how many of six jobs run at once, if none ends until the expected number has started. */
const runAtOnce = (workers: number, expected: number) => async (jobs: Jobs) => {
  const finish = gate();
  jobs.process = () => finish.passed;
  for (let started = 0; started < workers; started += 1) await jobs.startWorker();
  await jobs.addAll(numbered(6));
  await until(`${expected} jobs run`, () => jobs.runs.length >= expected);
  await sleep(500);
  const atOnce = jobs.runs.length;
  finish.open();
  await jobs.idle();
  return atOnce;
};

/** Returns whether a job succeeds if its provider is down for this time. */
const surviveOutage = (outageMs: number) => async (jobs: Jobs) => {
  let hasSucceeded = false;
  jobs.process = fail;
  await jobs.add({ n: 1 });
  await jobs.pass(outageMs);
  jobs.process = () => void (hasSucceeded = true);
  await jobs.pass(48 * hourMs);
  return hasSucceeded;
};

/** Repeats a job while it waits, from its own run, after a success, and after a failure. */
async function repeatInEachState(jobs: Jobs): Promise<number[]> {
  jobs.process = ({ n }, run) => (n === 4 ? run.giveUp() : n === 1 && jobs.add({ n: 3, key: 'a' }));
  await jobs.add({ n: 1, key: 'a' });
  await jobs.add({ n: 2, key: 'a' });
  await work(jobs);
  for (const n of [4, 5]) {
    await jobs.add({ n, key: 'a' });
    await jobs.idle();
  }
  return jobs.runs;
}

const twelveAttempts: BullMqSettings = {
  job: () => ({ attempts: 12, backoff: { type: 'exponential', delay: minuteMs } }),
};
const forThirtyFourHours: HandlerSettings = { retry: { first: '1m', max: '1h' }, maxAge: '34h' };
const untilEnded: HandlerSettings = { dedupeKey: keyOf, dedupeUntil: 'ended' };
const keepLast: BullMqSettings = { job: (job) => ({ deduplication: { id: keyOf(job), keepLastIfActive: true } }) };

const rows: Record<string, Row> = {
  'add and addBulk are emit': {
    bullMq: {},
    here: {},
    async program(jobs) {
      await jobs.add({ n: 3 });
      await jobs.addAll(numbered(2));
      return (await work(jobs)).toSorted((a, b) => a - b);
    },
    same: [1, 2, 3],
  },
  'getJobCounts is count': {
    bullMq: {},
    here: {},
    async program(jobs) {
      jobs.process = ({ n }, run) => n === 3 && run.giveUp();
      await jobs.addAll(numbered(3));
      const before = await jobs.counts();
      await work(jobs);
      return [before, await jobs.counts()];
    },
    same: [
      [3, 0, 0],
      [0, 2, 1],
    ],
  },
  'drain is a cancel, whose deliveries stay stored': {
    bullMq: {},
    here: {},
    async program(jobs) {
      await jobs.addAll(numbered(3));
      await jobs.empty();
      await jobs.add({ n: 4 });
      return { runs: await work(jobs), stored: (await jobs.stored()).length };
    },
    differs: { bullMq: { runs: [4], stored: 1 }, here: { runs: [4], stored: 4 } },
  },
  'only record follows a rollback': {
    bullMq: {},
    here: {},
    program: async (jobs) => (await jobs.addAndRollBack({ n: 1 }), await work(jobs)),
    differs: { bullMq: [1], here: [] },
  },
  'only a handler is retried by default': {
    bullMq: {},
    here: {},
    async program(jobs) {
      jobs.process = () => jobs.runs.length === 1 && fail();
      await jobs.add({ n: 1 });
      return await work(jobs);
    },
    differs: { bullMq: [1], here: [1, 1] },
  },
  'attempts is maxAttempts': {
    bullMq: { job: () => ({ attempts: 3 }) },
    here: { maxAttempts: 3 },
    program: failAlways,
    same: [1, 1, 1],
  },
  'a fixed backoff is a list of delays': {
    bullMq: { job: () => ({ attempts: 3, backoff: { type: 'fixed', delay: hourMs } }) },
    here: { retry: ['1h', '1h'] },
    async program(jobs) {
      jobs.process = fail;
      await jobs.add({ n: 1 });
      const attempts: number[] = [];
      for (const minutes of [30, 60, 60, 600]) {
        await jobs.pass(minutes * minuteMs);
        attempts.push(jobs.runs.length);
      }
      return attempts;
    },
    same: [1, 2, 3, 3],
  },
  'exponential attempts are maxAge, in an outage of 30 hours': {
    bullMq: twelveAttempts,
    here: forThirtyFourHours,
    program: surviveOutage(30 * hourMs),
    same: true,
  },
  'exponential attempts are maxAge, in an outage of 35 hours': {
    bullMq: twelveAttempts,
    here: forThirtyFourHours,
    program: surviveOutage(35 * hourMs),
    same: false,
  },
  'exponential attempts are not maxAttempts, in an outage of 7 hours': {
    bullMq: twelveAttempts,
    here: { retry: { first: '1m', max: '1h' }, maxAttempts: 12 },
    program: surviveOutage(7 * hourMs),
    differs: { bullMq: true, here: false },
  },
  'UnrecoverableError is failed': {
    bullMq: { job: () => ({ attempts: 3 }) },
    here: { maxAttempts: 3 },
    async program(jobs) {
      jobs.process = (_, run) => run.giveUp();
      await jobs.add({ n: 1 });
      return await work(jobs);
    },
    same: [1],
  },
  'the last failed event is gaveUp': {
    bullMq: { job: () => ({ attempts: 2 }) },
    here: { maxAttempts: 2 },
    async program(jobs) {
      await failAlways(jobs);
      await until('the failure is reported', () => jobs.givenUp.length);
      return { runs: jobs.runs, givenUp: jobs.givenUp };
    },
    same: { runs: [1, 1], givenUp: [1] },
  },
  'only a handler has a time limit': {
    bullMq: { job: () => ({ attempts: 2 }) },
    here: { maxAttempts: 2, sendTimeout: '1s' },
    async program(jobs) {
      jobs.process = (_, { signal }) => (jobs.runs.length === 1 ? sleep(3_000, undefined, { signal }) : undefined);
      await jobs.add({ n: 1 });
      return await work(jobs);
    },
    differs: { bullMq: [1], here: [1, 1] },
  },
  'concurrency counts in each process': {
    bullMq: { worker: { concurrency: 2 } },
    here: { concurrency: 2 },
    program: runAtOnce(2, 4),
    same: 4,
  },
  'only a handler runs several jobs at once by default': {
    bullMq: {},
    here: {},
    program: async (jobs) => (await runAtOnce(1, 1)(jobs)) > 1,
    differs: { bullMq: false, here: true },
  },
  'setGlobalConcurrency is globalConcurrency': {
    bullMq: { worker: { concurrency: 5 }, globalConcurrency: 3 },
    here: { globalConcurrency: 3 },
    program: runAtOnce(2, 3),
    same: 3,
  },
  'limiter is perSecond, which allows no burst': {
    bullMq: { worker: { limiter: { max: 3, duration: 6_000 } } },
    here: { perSecond: 0.5 },
    async program(jobs) {
      const startsMs: number[] = [];
      jobs.process = () => void startsMs.push(performance.now());
      await jobs.addAll(numbered(4));
      await work(jobs);
      const secondsAfterFirst = (index: number) => (startsMs[index]! - startsMs[0]!) / 1_000;
      return { isBurst: secondsAfterFirst(2) < 3, keepsRate: secondsAfterFirst(3) > 5 };
    },
    differs: { bullMq: { isBurst: true, keepsRate: true }, here: { isBurst: false, keepsRate: true } },
  },
  'delay is delay': {
    bullMq: { job: () => ({ delay: hourMs }) },
    here: { delay: '1h' },
    async program(jobs) {
      await jobs.add({ n: 1 });
      await jobs.pass(59 * minuteMs);
      const early = [...jobs.runs];
      await jobs.pass(2 * minuteMs);
      return { early, later: jobs.runs };
    },
    same: { early: [], later: [1] },
  },
  'moveToDelayed is postponed with onlyThis': {
    bullMq: { job: () => ({ attempts: 1 }) },
    here: { maxAttempts: 1, concurrency: 1 },
    async program(jobs) {
      jobs.process = (_, run) => (jobs.runs.length === 1 ? run.checkLater() : undefined);
      await jobs.addAll(numbered(2));
      return await work(jobs);
    },
    same: [1, 2, 1],
  },
  'jobId is dedupeKey': {
    bullMq: { job: (job) => ({ jobId: keyOf(job) }) },
    here: { dedupeKey: keyOf },
    program: repeatInEachState,
    same: [1],
  },
  "jobId with removeOnComplete and removeOnFail is dedupeUntil: 'ended'": {
    bullMq: { job: (job) => ({ jobId: keyOf(job), removeOnComplete: true, removeOnFail: true }) },
    here: untilEnded,
    program: repeatInEachState,
    same: [1, 4, 5],
  },
  'without removeOnFail, only a failed job of BullMQ keeps its id': {
    bullMq: { job: (job) => ({ jobId: keyOf(job), removeOnComplete: true }) },
    here: untilEnded,
    program: repeatInEachState,
    differs: { bullMq: [1, 4], here: [1, 4, 5] },
  },
  "deduplication is dedupeUntil: 'ended'": {
    bullMq: { job: (job) => ({ deduplication: { id: keyOf(job) } }) },
    here: untilEnded,
    program: repeatInEachState,
    same: [1, 4, 5],
  },
  'keepLastIfActive is latestOnly, during a run': {
    bullMq: keepLast,
    here: { latestOnly: keyOf },
    async program(jobs) {
      jobs.process = async ({ n }) => {
        if (n === 1) for (const later of [2, 3]) await jobs.add({ n: later, key: 'a' });
      };
      await jobs.add({ n: 1, key: 'a' });
      return await work(jobs);
    },
    same: [1, 3],
  },
  'keepLastIfActive keeps the first job that waits, and latestOnly the newest': {
    bullMq: keepLast,
    here: { latestOnly: keyOf },
    async program(jobs) {
      for (const job of numbered(2, { key: 'a' })) await jobs.add(job);
      return await work(jobs);
    },
    differs: { bullMq: [1], here: [2] },
  },
  'deduplication with replace is latestOnly with delay': {
    bullMq: {
      job: (job) => ({ delay: 1_000, deduplication: { id: keyOf(job), ttl: minuteMs, extend: true, replace: true } }),
    },
    here: { latestOnly: keyOf, delay: '1s' },
    async program(jobs) {
      for (const job of numbered(3, { key: 'a' })) await jobs.add(job);
      return await work(jobs);
    },
    same: [3],
  },
  'changeDelay and remove are latestOnly with notBefore': {
    bullMq: { job: (job) => ({ jobId: keyOf(job), delay: job.at! - Date.now() }) },
    here: { latestOnly: keyOf, notBefore: ({ at }) => new Date(at ?? Date.now()) },
    async program(jobs) {
      const tomorrow = Date.now() + 24 * hourMs;
      await jobs.add({ n: 1, key: 'moved', at: tomorrow });
      await jobs.add({ n: 2, key: 'removed', at: tomorrow });
      await jobs.move({ n: 1, key: 'moved', at: Date.now() + 100 });
      await jobs.move({ n: 2, key: 'removed', at: null });
      return await work(jobs);
    },
    same: [1],
  },
  'priority is priority, but a job without one is in the middle': {
    bullMq: { job: ({ priority }) => ({ priority }) },
    here: { priority: ({ priority }) => priority, concurrency: 1 },
    async program(jobs) {
      await jobs.addAll([{ n: 9, priority: 9 }, { n: 0 }, { n: 1, priority: 1 }]);
      return await work(jobs);
    },
    differs: { bullMq: [0, 1, 9], here: [1, 0, 9] },
  },
  'updateProgress is setOutput, and only BullMQ stores the return value': {
    bullMq: {},
    here: {},
    async program(jobs) {
      jobs.process = async (_, run) => (await run.setProgress(50), 'RETURNED');
      await jobs.add({ n: 1 });
      await work(jobs);
      const [stored] = await jobs.stored();
      return { hasProgress: stored!.includes('"percent":50'), hasResult: stored!.includes('RETURNED') };
    },
    differs: { bullMq: { hasProgress: true, hasResult: true }, here: { hasProgress: true, hasResult: false } },
  },
  'waitUntilFinished is waitFor, which resolves after a failure too': {
    bullMq: {},
    here: {},
    async program(jobs) {
      jobs.process = ({ n }, run) => (n === 2 ? run.giveUp() : undefined);
      await jobs.startWorker();
      return [await jobs.addAndWait({ n: 1 }), await jobs.addAndWait({ n: 2 })];
    },
    differs: { bullMq: ['succeeded', 'rejected'], here: ['succeeded', 'failed'] },
  },
  'removeOnComplete deletes at once, and retention only by age': {
    bullMq: { job: () => ({ removeOnComplete: true }) },
    here: {},
    async program(jobs) {
      await jobs.add({ n: 1 });
      await work(jobs);
      return (await jobs.stored()).length;
    },
    differs: { bullMq: 0, here: 1 },
  },
  'upsertJobScheduler at run time is schedule, and removeJobScheduler is unschedule': {
    bullMq: {},
    here: {},
    async program(jobs) {
      await jobs.startWorker();
      for (const n of [1, 2]) {
        await jobs.schedule({ n, key: 'a' }, 1_000);
        await until('the job has run twice', () => jobs.runs.filter((each) => each === n).length >= 2);
      }
      await jobs.unschedule('a');
      await jobs.idle();
      const before = jobs.runs.length;
      await sleep(2_500);
      return { replaced: !jobs.runs.slice(-2).includes(1), runsAfterRemoval: jobs.runs.length - before };
    },
    same: { replaced: true, runsAfterRemoval: 0 },
  },
  'the first run of every comes one interval after the call': {
    bullMq: {},
    here: {},
    async program(jobs) {
      await jobs.startWorker();
      await jobs.schedule({ n: 1, key: 'a' }, hourMs);
      await sleep(2_000);
      return jobs.runs;
    },
    differs: { bullMq: [1], here: [] },
  },
  'upsertJobScheduler is scheduled': {
    bullMq: { schedule: '*/2 * * * * *' },
    here: { schedule: '*/2 * * * * *' },
    async program(jobs) {
      await jobs.startWorker();
      await jobs.startWorker();
      const startedAtMs = performance.now();
      const before = jobs.runs.length;
      await until('four ticks have run', () => jobs.runs.length >= before + 4);
      // If each worker ran each tick, this would take 4 seconds at most.
      return performance.now() - startedAtMs > 4_000;
    },
    same: true,
  },
};

(isMissing('redis-server', redisProgram, 'the comparison with BullMQ') ? describe.skip : describe)(
  'from BullMQ',
  () => {
    const fixture = useApp();
    let redis: Server;
    beforeAll(async () => {
      redis = await startRedis();
    });
    afterAll(() => redis.remove());

    it.each(Object.entries(rows))('%s', async (_, { bullMq, here, program, same, differs }) => {
      const results = {
        bullMq: await program(await onBullMq(fixture, redis.port, bullMq)),
        here: await program(await onDeliveries(fixture, here)),
      };
      expect(results).toEqual(differs ?? { bullMq: same, here: same });
    });
  },
);
