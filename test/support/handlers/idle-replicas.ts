import type { Type } from '@nestjs/common';
import { DeliveryWorkers } from 'nest-deliveries';
import { WakeUps } from '../../../libs/queue/src';
import { useApplications } from './named-applications';
import type { DeliveriesApp, TestOptions } from '../deliveries-app';
import { until } from '../until';

export const noPolls: TestOptions = { pollInterval: '1h', wakeUps: true, runsOperations: false };
export const workersOf = ({ module }: DeliveriesApp) => module.get(DeliveryWorkers)['workers'].forChannel();
export const becomesIdle = (app: DeliveriesApp) =>
  until('it is idle', () => workersOf(app).every(({ isIdle }) => isIdle));

/** Applications on one database that only wake-ups make claim. */
export function useReplicas() {
  const fixture = useApplications();
  return {
    fixture,
    startWorker: async (name: string, handlers: Type[], options: TestOptions = {}) => {
      const app = await fixture.start(name, handlers, { ...noPolls, ...options });
      await until('it listens', () => options.listen === false || app.module.get(WakeUps).state === 'listening');
      await becomesIdle(app);
      return app;
    },
    /** A process that records and notifies, and runs nothing. */
    startWebServer: (handlers: Type[]) => fixture.start('api', handlers, { ...noPolls, workers: 0 }),
  };
}
