import { randomUUID } from 'node:crypto';
import {
  type Job as BullJob,
  DelayedError,
  type JobsOptions,
  Queue,
  QueueEvents,
  UnrecoverableError,
  Worker,
  type WorkerOptions,
} from 'bullmq';
import { Client } from 'pg';
import type { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import type { Job, Jobs, Run } from './jobs';

/** The column "BullMQ" of a row. */
export interface BullMqSettings {
  readonly job?: (job: Job) => JobsOptions;
  readonly worker?: Partial<WorkerOptions>;
  readonly globalConcurrency?: number;
  /** The pattern of a job scheduler. */
  readonly schedule?: string;
}

/** The states of a job that hasn't ended. */
const unfinished = ['waiting', 'prioritized', 'delayed', 'active'] as const;

/** Opens a new queue of BullMQ on the Redis at this port. The fixture closes it after the test. */
export async function onBullMq(
  { keep, database }: ReturnType<typeof useApp>,
  port: number,
  settings: BullMqSettings,
): Promise<Jobs> {
  const name = randomUUID();
  const connection = { host: '127.0.0.1', port };
  const queue = keep(new Queue<Job>(name, { connection }));
  if (settings.globalConcurrency) await queue.setGlobalConcurrency(settings.globalConcurrency);
  if (settings.schedule) await queue.upsertJobScheduler('tick', { pattern: settings.schedule }, { data: { n: 0 } });
  /** The simulated time that has passed since the last attempt. */
  let waitedMs = 0;

  const runOf = (job: BullJob<Job>, token?: string, signal?: AbortSignal): Run => ({
    signal,
    giveUp: () => Promise.reject(new UnrecoverableError('given up')),
    async checkLater() {
      await job.moveToDelayed(Date.now() + 1_000, token);
      throw new DelayedError();
    },
    setProgress: (percent) => job.updateProgress({ percent }),
  });

  async function processor(job: BullJob<Job>, token?: string, signal?: AbortSignal): Promise<unknown> {
    jobs.runs.push(job.data.n);
    return await jobs.process(job.data, runOf(job, token, signal));
  }

  const add = (job: Job) => queue.add('job', job, settings.job?.(job));
  const count = (...states: (typeof unfinished)[number][]) => queue.getJobCountByTypes(...states);

  const jobs: Jobs = {
    runs: [],
    givenUp: [],
    process: () => undefined,
    add: async (job) => void (await add(job)),
    addAll: async (all) => void (await queue.addBulk(all.map((data) => ({ name, data, opts: settings.job?.(data) })))),
    async addAndRollBack(job) {
      const client = new Client(database.url);
      await client.connect();
      await client.query('BEGIN');
      await add(job);
      await client.query('ROLLBACK');
      await client.end();
    },
    async move({ key, at }) {
      const job = (await queue.getJob(key!))!;
      await (typeof at === 'number' ? job.changeDelay(Math.max(1, at - Date.now())) : job.remove());
    },
    async addAndWait(data) {
      const events = keep(new QueueEvents(name, { connection }));
      await events.waitUntilReady();
      const job = await add(data);
      return await job.waitUntilFinished(events).then(
        () => 'succeeded',
        () => 'rejected',
      );
    },
    counts: async () => Object.values(await queue.getJobCounts('wait', 'completed', 'failed')).slice(0, 3),
    empty: () => queue.drain(),
    schedule: async (data, every) => void (await queue.upsertJobScheduler(data.key!, { every }, { data })),
    unschedule: async (key) => void (await queue.removeJobScheduler(key)),
    async startWorker() {
      const worker = keep(new Worker<Job>(name, processor, { ...settings.worker, connection }));
      worker.on('failed', (job) => void (job?.finishedOn && jobs.givenUp.push(job.data.n)));
      await worker.waitUntilReady();
    },
    idle: async () => void (await until('the queue is empty', async () => (await count(...unfinished)) === 0)),
    async pass(ms) {
      if ((await queue.getWorkersCount()) === 0) await jobs.startWorker();
      waitedMs += ms;
      for (;;) {
        await until('no attempt is due', async () => (await count('waiting', 'active')) === 0);
        const [retry] = await queue.getDelayed();
        if (!retry || retry.delay > waitedMs) return;
        waitedMs -= retry.delay;
        await retry.promote();
      }
    },
    async stored() {
      const ended = await queue.getJobs(['completed', 'failed']);
      return ended.map((job) => JSON.stringify(job));
    },
  };
  return jobs;
}
