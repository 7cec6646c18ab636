import { fork } from 'node:child_process';
import { once } from 'node:events';
import { monotonic, type Contender, type Handle, type WorkOptions, type Worker } from './contender';

/** Numbers of deliveries with the monotonic times of their handler calls. */
export type Handled = readonly (readonly [n: number, at: number])[];

/** Starts a worker in its own process, as in production: it learns of new deliveries only through the database. */
export async function workerProcess(
  name: string,
  url: string,
  order: WorkOptions,
  onHandled: (handled: Handled) => void,
): Promise<Worker> {
  const child = fork(process.argv[1]!, ['work', name, url, JSON.stringify(order)], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit').then(() => {
    throw new Error(`the worker process of ${name} ended`);
  });
  exited.catch(() => undefined);
  await Promise.race([once(child, 'message'), exited]);
  child.on('message', onHandled);
  return {
    async stop() {
      child.disconnect();
      await exited.catch(() => undefined);
    },
  };
}

/** Entry point of that process; runs until the parent disconnects. */
export async function runWorkerProcess(contender: Contender, url: string, order: WorkOptions): Promise<void> {
  let handled: [number, number][] = [];
  const handle: Handle = (n, at = monotonic()) => {
    handled.push([n, at]);
  };
  const worker = await contender.work!(url, order, handle);
  // Sent in batches, so that reporting costs the sends almost nothing.
  const telling = setInterval(() => {
    if (handled.length === 0 || !process.connected) return;
    process.send!(handled);
    handled = [];
  }, 100);
  process.send!([]);
  await once(process, 'disconnect');
  clearInterval(telling);
  await worker.stop();
}
