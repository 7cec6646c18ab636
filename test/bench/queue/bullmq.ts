import { type Contender, emptyNames, payload, type Worker } from './contender';
import type { Peers } from './peers';
import { senderByHand, type WebhookJob } from './webhooks/by-hand';

const name = 'deliveries';

interface Connected {
  on(event: 'error', listener: (error: Error) => void): unknown;
  waitUntilReady(): Promise<unknown>;
  close(): Promise<void>;
}

interface Queue extends Connected {
  add(name: string, data: object): Promise<unknown>;
  addBulk(jobs: object[]): Promise<unknown>;
}

interface Job<Data = { seq: number }> {
  id: string;
  data: Data;
}

type Processor = (job: never) => Promise<void>;

interface BullMq {
  Queue: new (name: string, options: object, backend: unknown) => Queue;
  Worker: new (name: string, processor: Processor, options: object, backend: unknown) => Connected;
  createPostgresBackend: unknown;
}

async function ready<Part extends Connected>(part: Part): Promise<Part> {
  part.on('error', (error) => process.stderr.write(`BullMQ: ${error.message}\n`));
  await part.waitUntilReady();
  return part;
}

/**
 * BullMQ 6 on PostgreSQL, with `removeOnComplete` as its guide advises. `add` takes no transaction, so it follows the
 * commit.
 */
export function bullMq({ load }: Peers): Contender {
  const openQueue = async (connectionString: string, migrate = false): Promise<Queue> => {
    const lib = (await load('bullmq')) as BullMq;
    const options = { connection: { connectionString, migrate }, defaultJobOptions: { removeOnComplete: true } };
    return ready(new lib.Queue(name, options, lib.createPostgresBackend));
  };
  const start = async (url: string, processor: Processor, concurrency = 100, emptyQueues = 0): Promise<Worker> => {
    const lib = (await load('bullmq')) as BullMq;
    const open = (queue: string): Promise<Connected> =>
      ready(new lib.Worker(queue, processor, { connection: url, concurrency }, lib.createPostgresBackend));
    const workers = await Promise.all([name, ...emptyNames(emptyQueues)].map(open));
    return { stop: async () => void (await Promise.all(workers.map((worker) => worker.close()))) };
  };
  return {
    async setUp(url) {
      await (await openQueue(url, true)).close();
    },

    async lists(url) {
      const queue = await openQueue(url);
      return {
        record: (kinds) => queue.addBulk(kinds.map(({ n }) => ({ name, data: payload(n) }))),
        close: () => queue.close(),
      };
    },

    work: (url, { concurrency }, handle) => start(url, async ({ data }: Job) => handle(data.seq), concurrency),

    async shop(url, work, emptyQueues) {
      const queue = await openQueue(url);
      const sender = work.kind === 'webhooks' ? await senderByHand(url, work.receiver, work.tenants) : undefined;
      const send = async ({ id, data: { tenant, body } }: Job<WebhookJob>): Promise<void> => {
        const endpoints = await sender!.endpointsOf([tenant]);
        await sender!.post(endpoints.get(tenant)!, id, body);
      };
      const processor = work.kind === 'handlers' ? async ({ data }: Job) => work.handle(data.seq) : send;
      const worker = await start(url, processor, undefined, emptyQueues);
      return {
        emit: (tenant, n) => queue.add(name, sender ? { tenant, body: JSON.stringify(payload(n)) } : payload(n)),
        async stop() {
          await worker.stop();
          await Promise.all([queue.close(), sender?.close()]);
        },
      };
    },

    async isDrained(query) {
      return (await query('SELECT FROM bullmq.job LIMIT 1')).length === 0;
    },
  };
}
