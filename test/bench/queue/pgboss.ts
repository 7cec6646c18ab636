import { setTimeout as sleep } from 'node:timers/promises';
import type { Transaction } from './clients';
import type { Peers } from './peers';
import {
  accounts,
  creditAllSql,
  creditSql,
  emptyNames,
  keptConnections,
  payload,
  realWorkSlots,
  transactionsAtOnce,
  type Contender,
  type Handle,
  type HandlerOptions,
  type Worker,
} from './contender';
import { senderByHand, type WebhookJob } from './webhooks/by-hand';

const queue = 'deliveries';

export interface PgBoss {
  on(event: 'error', listener: (error: Error) => void): void;
  start(): Promise<void>;
  stop(options: { graceful: boolean }): Promise<void>;
  createQueue(name: string, options: object): Promise<void>;
  send(name: string, data: object, options: object): Promise<unknown>;
  insert(name: string, jobs: object[]): Promise<unknown>;
  fetch(name: string, options: object): Promise<Job[]>;
  complete(name: string, ids: string[]): Promise<unknown>;
  work<Data = Job['data']>(
    name: string,
    options: object,
    handler: (jobs: Job<Data>[], tx: Db) => Promise<unknown>,
  ): Promise<string>;
  notifyWorker(id: string): void;
  supervise(name: string): Promise<void>;
  getDb(): { open(): Promise<void>; listen: (...values: unknown[]) => Promise<unknown> };
}

interface Db {
  executeSql(text: string, values: unknown[]): Promise<unknown>;
}

interface Job<Data = { seq: number }> {
  id: string;
  data: Data;
}

const batches = {
  batchSize: 1_000,
  localConcurrency: 2,
  pollingIntervalSeconds: 0.5,
  burstWhenBatchFull: true,
  perJobResults: true,
};

async function inBatches(boss: PgBoss, handle: Handle): Promise<Worker> {
  await boss.work(queue, batches, async (jobs) => {
    await Promise.all(jobs.map(async ({ data }) => handle(data.seq)));
    return jobs.map(({ id }) => ({ id, status: 'completed' }));
  });
  return { stop: () => boss.stop({ graceful: false }) };
}

/**
 * Ordered work with `fetch`, as the documentation describes it. pg-boss hands out one job per key at a time, so batches
 * are rarely full, and after a partial batch `work` would wait half a second for its next poll.
 */
function fetchLoops(boss: PgBoss, batchSize: number, handle: Handle): Worker {
  const stopped = new AbortController();
  const loop = async (): Promise<void> => {
    while (!stopped.signal.aborted) {
      const jobs = await boss.fetch(queue, { batchSize });
      await Promise.all(jobs.map(async ({ data }) => handle(data.seq)));
      const ids = jobs.map(({ id }) => id);
      if (ids.length > 0) await boss.complete(queue, ids);
      else await sleep(5);
    }
  };
  const loops = Promise.all([loop(), loop()]);
  return {
    async stop() {
      stopped.abort();
      await loops;
      await boss.stop({ graceful: false });
    },
  };
}

/**
 * One transaction per job, as ours has. With batches of one, `burstWhenBatchFull` is ignored, and
 * `burstWhenReadyExceeds` follows a cached count. So `notifyWorker` keeps a worker from waiting for its next poll.
 */
async function transactionalWorkers(boss: PgBoss, handle: Handle): Promise<Worker> {
  const options = { transactional: true, pollingIntervalSeconds: 0.5 };
  for (let count = 0; count < transactionsAtOnce; count += 1) {
    const id: string = await boss.work(queue, options, async ([job], tx) => {
      await handle(job!.data.seq);
      await tx.executeSql(creditSql, [job!.data.seq % accounts]);
      boss.notifyWorker(id);
    });
  }
  return { stop: () => boss.stop({ graceful: false }) };
}

/** One transaction per batch, and one batch at a time, as ours has. */
async function transactionalBatches(boss: PgBoss, handle: Handle, batchSize: number): Promise<void> {
  const options = { transactional: true, batchSize, pollingIntervalSeconds: 0.5, burstWhenBatchFull: true };
  await boss.work(queue, options, async (jobs, tx) => {
    await Promise.all(jobs.map(async ({ data }) => handle(data.seq)));
    await tx.executeSql(creditAllSql, [jobs.map(({ data }) => data.seq % accounts)]);
  });
}

function startHandlers(boss: PgBoss, handle: Handle, { isTransactional, batchSize }: HandlerOptions): Promise<unknown> {
  if (!isTransactional) return inBatches(boss, handle);
  return batchSize ? transactionalBatches(boss, handle, batchSize) : transactionalWorkers(boss, handle);
}

async function deleteCompleted(boss: PgBoss): Promise<void> {
  await sleep(1_100);
  await boss.supervise(queue);
}

/**
 * pg-boss 12: batches of 1,000 and two pollers were the best of eight settings tried; `key_strict_fifo` for ordered
 * work.
 *
 * @param options.notify `useListenNotify`, its quickest way to start a job. Polling is its cheapest
 */
export function pgboss({ load }: Peers, { notify = false } = {}): Contender {
  const start = async (url: string, listenUrl?: string, poolOptions = {}): Promise<PgBoss> => {
    const { PgBoss: Class } = (await load('pg-boss')) as { PgBoss: new (options: object) => PgBoss };
    const options = { connectionString: url, max: 12, schedule: false, supervise: false, useListenNotify: notify };
    const boss = new Class({ ...options, ...poolOptions, maintenanceIntervalSeconds: 1 });
    if (notify && listenUrl !== undefined) {
      // Its LISTEN doesn't work through a pooler, and no option gives it another address.
      const direct = new Class({ connectionString: listenUrl }).getDb();
      await direct.open();
      boss.getDb().listen = direct.listen.bind(direct);
    }
    boss.on('error', (error) => process.stderr.write(`pg-boss: ${error.message}\n`));
    await boss.start();
    return boss;
  };
  return {
    async setUp(url, { ordered }) {
      const boss = await start(url);
      const policy = ordered ? 'key_strict_fifo' : 'standard';
      // Finished jobs still stay until `deleteCompleted`, because the maintenance is off.
      await boss.createQueue(queue, { policy, retryLimit: 5, notify, deleteAfterSeconds: 1 });
      await boss.stop({ graceful: false });
    },

    async lists(url) {
      const boss = await start(url);
      return {
        record: (kinds) =>
          boss.insert(
            queue,
            kinds.map(({ n, key }) => {
              if (key === undefined) return { data: payload(n) };
              // Jobs inserted by one statement share `created_on`, and pg-boss breaks ties by id, so ascending ids keep the order.
              const id = `00000000-0000-7000-8000-${n.toString(16).padStart(12, '0')}`;
              return { id, data: payload(n), singletonKey: key };
            }),
          ),
        close: () => boss.stop({ graceful: false }),
      };
    },

    async work(url, { keys }, handle) {
      const boss = await start(url);
      if (keys !== undefined) return fetchLoops(boss, Math.min(1_000, keys), handle);
      return inBatches(boss, handle);
    },

    async shop(url, work, emptyQueues, listenUrl) {
      const boss = await start(url, listenUrl);
      for (const name of emptyNames(emptyQueues)) {
        await boss.createQueue(name, { notify });
        await boss.work(name, {}, () => Promise.resolve());
      }
      const send = (client: Transaction, job: object): Promise<unknown> =>
        boss.send(queue, job, { db: { executeSql: (text: string, values: unknown[]) => client.query(text, values) } });
      const laterDeletions = [() => deleteCompleted(boss)];
      if (work.kind === 'handlers') {
        if (!work.onlyRecords) await startHandlers(boss, work.handle, work);
        return {
          publish: (client, _tenant, n) => send(client, payload(n)),
          laterDeletions,
          emitAll: (numbers) =>
            boss.insert(
              queue,
              numbers.map((n) => ({ data: payload(n) })),
            ),
          stop: () => boss.stop({ graceful: false }),
        };
      }
      const sender = await senderByHand(url, work.receiver, work.tenants);
      await boss.work<WebhookJob>(queue, batches, async (jobs) => {
        const endpoints = await sender.endpointsOf(jobs.map(({ data }) => data.tenant));
        return Promise.all(
          jobs.map(({ id, data }) =>
            sender.post(endpoints.get(data.tenant)!, id, data.body).then(
              () => ({ id, status: 'completed' }),
              () => ({ id, status: 'failed' }),
            ),
          ),
        );
      });
      return {
        publish: (client, tenant, n) => send(client, { tenant, body: JSON.stringify(payload(n)) }),
        laterDeletions,
        async stop() {
          await boss.stop({ graceful: false });
          await sender.close();
        },
      };
    },

    async realWork(url, { run, keyOf }) {
      const boss = await start(url, undefined, keptConnections);
      // Each slot is a worker, because a batch would hold its slots until its slowest job has ended.
      for (let count = 0; count < realWorkSlots; count += 1) {
        const id: string = await boss.work(queue, { pollingIntervalSeconds: 0.5 }, async ([job]) => {
          await run(job!.data);
          boss.notifyWorker(id);
        });
      }
      return {
        add(tx, job, n) {
          const db: Db = { executeSql: async (text, values) => ({ rows: await tx.query(text, values) }) };
          return boss.send(queue, job, { db, ...(keyOf && { singletonKey: keyOf(n) }) });
        },
        stop: () => boss.stop({ graceful: false }),
      };
    },

    async isDrained(query) {
      const open = await query(
        `SELECT 1 FROM pgboss.job WHERE name = $1 AND state = 'active'
          UNION ALL (SELECT 1 FROM pgboss.job WHERE name = $1 AND state = 'created' AND NOT blocked AND start_after <= now() LIMIT 1) LIMIT 1`,
        [queue],
      );
      return open.length === 0;
    },
  };
}
