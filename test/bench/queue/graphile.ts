import { randomUUID } from 'node:crypto';
import { Pool, type PoolConfig } from 'pg';
import type { Transaction } from './clients';
import type { Peers } from './peers';
import { emptyNames, keptConnections, payload, realWorkSlots, type Contender, type Worker } from './contender';
import { senderByHand, type WebhookJob } from './webhooks/by-hand';
import { type CarefulJob, carefulSender } from './webhooks/careful';

const task = 'deliver';

interface Graphile {
  run: (options: object) => Promise<{ stop(): Promise<void>; promise: Promise<void> }>;
  runMigrations: (options: object) => Promise<void>;
  makeWorkerUtils: (
    options: object,
  ) => Promise<{ addJobs(jobs: object[]): Promise<unknown>; release(): Promise<void> }>;
  Logger: new (factory: () => (level: string, message: string) => void) => object;
}

/** $1 tasks · $2 payloads */
const addListSql = `SELECT FROM graphile_worker.add_jobs(ARRAY(
  SELECT (task, payload::json, NULL, NULL, NULL, NULL, NULL, NULL)::graphile_worker.job_spec
    FROM unnest($1::text[], $2::text[]) job (task, payload)))`;

const addJobSql = `SELECT FROM graphile_worker.add_job('${task}', $1::text::json)`;
const addToQueueSql = `SELECT FROM graphile_worker.add_job('${task}', $1::text::json, $2::text)`;

/**
 * Otherwise PostgreSQL plans the statements of `add_jobs` again for each call. A function's setting also works behind a
 * pooler.
 */
const genericPlans = 'ALTER FUNCTION graphile_worker.add_jobs SET plan_cache_mode = force_generic_plan';

/**
 * graphile-worker has no option for the connection that listens, and would only poll behind a pooler. This pool gives
 * it a direct one.
 */
function behindPooler(url: string, listenUrl: string, max: number): { pgPool: Pool; end: () => Promise<unknown> } {
  const [pgPool, direct] = [openPool(url, max), openPool(listenUrl, 1)];
  const connect = pgPool.connect.bind(pgPool);
  Reflect.set(pgPool, 'connect', (callback?: () => void) =>
    callback?.name === 'listenForChanges' ? direct.connect(callback) : connect(callback!),
  );
  return {
    pgPool,
    end() {
      if (direct.totalCount === 0) throw new Error('graphile-worker did not take the direct connection for LISTEN.');
      return Promise.all([pgPool.end(), direct.end()]);
    },
  };
}

function openPool(url: string, max: number, options: PoolConfig = {}): Pool {
  const report = (error: Error): void => void process.stderr.write(`graphile-worker: ${error.message}\n`);
  return new Pool({ connectionString: url, max, ...options })
    .on('error', report)
    .on('connect', (client) => client.on('error', report));
}

/** For a backlog: the configuration of its performance page, which was also the best of seven that were tried. */
const forBacklog = { concurrentJobs: 24, maxPoolSize: 26, completeJobBatchDelay: 0 };
/**
 * While orders arrive: as many slots as the other contenders make requests. Its documentation recommends 250 ms for
 * batched completion, which halves its statements at 200 per second.
 */
const forOrders = { concurrentJobs: 100, maxPoolSize: 8, completeJobBatchDelay: 250 };
/** For jobs that take time: its default pool, and as many slots as the other contenders have. */
const forRealWork = { ...forOrders, concurrentJobs: realWorkSlots, maxPoolSize: 10 };

/**
 * graphile-worker 0.18, with a local queue of 500.
 *
 * @param options.isCareful sends webhooks with {@link carefulSender}
 * @param options.isTuned false leaves out the local queue, batched completion and generic plans, which are off by
 *   default
 */
export function graphile({ load }: Peers, { isCareful = false, isTuned = true } = {}): Contender {
  const lib = async (): Promise<Graphile & { logger: object }> => {
    const loaded = (await load('graphile-worker')) as Graphile;
    const logger = new loaded.Logger(() => (level, message) => {
      if (level === 'error') process.stderr.write(`graphile-worker: ${message}\n`);
    });
    return { ...loaded, logger };
  };
  const start = async (
    url: string,
    settings: typeof forOrders & { readonly pgPool?: Pool },
    handler: (job: never) => Promise<void>,
    emptyQueues = 0,
    listenUrl?: string,
  ): Promise<Worker> => {
    const { run, logger } = await lib();
    const pooled = listenUrl === undefined ? undefined : behindPooler(url, listenUrl, settings.maxPoolSize);
    const worker = {
      connectionString: url,
      pollInterval: 2_000,
      preparedStatements: !pooled,
      concurrentJobs: settings.concurrentJobs,
      maxPoolSize: settings.maxPoolSize,
      ...(isTuned && {
        localQueue: { size: 500 },
        completeJobBatchDelay: settings.completeJobBatchDelay,
        failJobBatchDelay: 0,
      }),
    };
    const taskList = Object.fromEntries([task, ...emptyNames(emptyQueues)].map((name) => [name, handler]));
    const pgPool = pooled?.pgPool ?? settings.pgPool;
    const runner = await run({ preset: { worker }, pgPool, logger, noHandleSignals: true, taskList });
    runner.promise.catch(() => undefined);
    return {
      stop: () =>
        runner
          .stop()
          .catch(() => undefined)
          .then(async () => void (await pooled?.end())),
    };
  };
  return {
    async setUp(url) {
      const { runMigrations, logger } = await lib();
      await runMigrations({ connectionString: url, logger });
      if (!isTuned) return;
      const pool = openPool(url, 1);
      await pool.query(genericPlans);
      await pool.end();
    },

    async lists(url) {
      const { makeWorkerUtils, logger } = await lib();
      const pool = openPool(url, 2);
      const utils = await makeWorkerUtils({ pgPool: pool, logger });
      return {
        record: (kinds) => utils.addJobs(kinds.map(({ n }) => ({ identifier: task, payload: payload(n) }))),
        async close() {
          await utils.release();
          await pool.end();
        },
      };
    },

    work: (url, { concurrency = forBacklog.concurrentJobs }, handle) =>
      start(url, { ...forBacklog, concurrentJobs: concurrency }, async ({ seq }: { seq: number }) => handle(seq)),

    async shop(url, work, emptyQueues, listenUrl) {
      const name = listenUrl === undefined ? 'add_job' : undefined;
      const addJob = (tx: Transaction, job: object): Promise<unknown> =>
        tx.query(addJobSql, [JSON.stringify(job)], name);
      if (work.kind === 'handlers') {
        const run = async ({ seq }: { seq: number }): Promise<void> => work.handle(seq);
        const tasks = [task, ...emptyNames((work.types ?? 1) - 1)];
        const others = Math.max(emptyQueues, tasks.length - 1);
        const worker = work.onlyRecords ? undefined : await start(url, forOrders, run, others, listenUrl);
        const pool = openPool(url, 8);
        return {
          publish: (tx, _tenant, n) => addJob(tx, payload(n)),
          emit: (_tenant, n) => pool.query({ text: addJobSql, name, values: [JSON.stringify(payload(n))] }),
          emitAll: (numbers) =>
            pool.query(addListSql, [
              numbers.map((n) => tasks[n % tasks.length]),
              numbers.map((n) => JSON.stringify(payload(n))),
            ]),
          stop: async () => void (await Promise.all([worker?.stop(), pool.end()])),
        };
      }
      if (isCareful) {
        const careful = await carefulSender(url, work, (job) => `graphile_worker.add_job('${task}', ${job})`);
        const worker = await start(url, forOrders, (job: CarefulJob) => careful.send(job), emptyQueues, listenUrl);
        return {
          publish: (tx, tenant, n) => careful.publish(tx, tenant, JSON.stringify(payload(n))),
          laterDeletions: [() => careful.deleteHistory()],
          async stop() {
            await worker.stop();
            await careful.close();
          },
        };
      }
      const sender = await senderByHand(url, work.receiver, work.tenants);
      const send = async ({ id, tenant, body }: WebhookJob & { id: string }): Promise<void> => {
        const endpoints = await sender.endpointsOf([tenant]);
        await sender.post(endpoints.get(tenant)!, id, body);
      };
      const worker = await start(url, forOrders, send, emptyQueues, listenUrl);
      return {
        publish: (client, tenant, n) => addJob(client, { id: randomUUID(), tenant, body: JSON.stringify(payload(n)) }),
        async stop() {
          await worker.stop();
          await sender.close();
        },
      };
    },

    async realWork(url, { run, keyOf }) {
      // A named queue stays locked until its job's completion is written.
      const settings = keyOf ? { ...forRealWork, completeJobBatchDelay: 0 } : forRealWork;
      const pgPool = openPool(url, settings.maxPoolSize, keptConnections);
      const worker = await start(url, { ...settings, pgPool }, async (job) => void (await run(job)));
      return {
        add: (tx, job, n) => tx.query(addToQueueSql, [JSON.stringify(job), keyOf?.(n) ?? null]),
        stop: () => worker.stop().then(() => pgPool.end()),
      };
    },

    async isDrained(query) {
      return (await query('SELECT 1 FROM graphile_worker._private_jobs LIMIT 1')).length === 0;
    },
  };
}
