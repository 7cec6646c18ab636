import {
  deliveryEvent,
  type DeliveryHandlerOptions,
  failed,
  gaveUp,
  type Handling,
  postponed,
  scheduled,
} from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import type { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import type { Job, Jobs, Run } from './jobs';

/** The column "Here" of a row. */
export interface HandlerSettings extends Partial<DeliveryHandlerOptions<Job>> {
  /** The argument of `scheduled`. */
  readonly schedule?: string;
}

const asked = deliveryEvent<Job>('asked');
const due = deliveryEvent<{ n: number; at: string }>('due');

/** Starts an application that only records, and returns its queue. The fixture closes it after the test. */
export async function onDeliveries(
  fixture: ReturnType<typeof useApp>,
  { schedule, ...options }: HandlerSettings,
): Promise<Jobs> {
  const runOf = ({ delivery, signal }: Handling): Run => ({
    signal,
    giveUp: () => failed('given_up'),
    checkLater: () => postponed('1s', { onlyThis: true }),
    setProgress: (percent) => api.operations.setOutput(delivery, { percent }),
  });
  function handle(job: Job, handling: Handling): unknown {
    if (job.at === null) return undefined;
    jobs.runs.push(job.n ?? 0);
    return jobs.process(job, runOf(handling));
  }
  const noteFailure = ({ payload }: { payload: Job }): void => void jobs.givenUp.push(payload.n);
  const handlers = schedule
    ? [handlerOf<any>(scheduled(schedule), { name: 'job', ...options }, handle)]
    : [
        handlerOf(asked, { name: 'job', ...options }, handle),
        handlerOf(due, { name: 'due' }, ({ n }) => void jobs.runs.push(n)),
        handlerOf(gaveUp(asked, 'job'), { name: 'job-failed' }, noteFailure),
      ];
  // The testing kit starts no workers, and has the simulated clock.
  const api = await fixture.start(handlers, { imports: [DeliveriesTestingModule] });
  const add = async (job: Job): Promise<void> => void (await api.recorder.emit(asked(job)));

  const jobs: Jobs = {
    runs: [],
    givenUp: [],
    process: () => undefined,
    add,
    addAll: async (all) => void (await api.recorder.emit(all.map((job) => asked(job)))),
    async addAndRollBack(job) {
      const runner = api.dataSource.createQueryRunner();
      await runner.startTransaction();
      await api.recorder.record(runner.manager, asked(job));
      await runner.rollbackTransaction();
      await runner.release();
    },
    move: add,
    async addAndWait(job) {
      const { eventId } = await api.recorder.emit(asked(job));
      await fixture.ended();
      return await api.operations.waitFor(eventId, 'job', { timeout: '1m' }).then(
        ({ status }) => status,
        () => 'rejected',
      );
    },
    async counts() {
      const statuses = ['pending', 'succeeded', 'failed'] as const;
      const counts = await Promise.all(statuses.map((status) => api.operations.count({ handler: 'job', status })));
      return counts.map(({ count }) => count);
    },
    async empty() {
      await api.operations.begin('cancel', { handler: 'job', state: 'due' }, { actor: 'test', startIn: 0 });
      await fixture.ended();
    },
    async schedule({ n, key }, every) {
      const times = { key: key!, every, minInterval: '1s', payload: { n } } as const;
      await api.recorder.transaction((tx) => api.recorder.schedule(tx, due, times));
    },
    unschedule: async (key) => void (await api.recorder.transaction((tx) => api.recorder.unschedule(tx, due, key))),
    startWorker: async () => void (await fixture.start(handlers)),
    idle: async () => void (await fixture.ended()),
    pass: async (ms) => void (await api.module.get(DeliveriesTester).drain({ until: ms })),
    async stored() {
      await api.cleaner.runOnce();
      const ended = await fixture.rows(`lane = 'job' AND status <> 'pending'`);
      return ended.map((row) => JSON.stringify(row));
    },
  };
  return jobs;
}
