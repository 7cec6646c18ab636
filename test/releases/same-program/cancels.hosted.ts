// A worker with one running job, which counts how often a notification has woken its workers.
import { DeliveryRecorder, DeliveryWorkers, deliveryEvent, DeliveryHandler, type Handling } from 'nest-deliveries';
import type { Hosted } from '../../support/releases/host.child';
import { gate, until } from '../../support/until';
import { openApp } from './small-app';
import { closeAll, stage } from './stage';

const exportAsked = deliveryEvent<object>('export_asked');

/** Starts with the id of its job. A request waits for the notification of a cancel, and returns its effects. */
export async function start([, url]: string[]): Promise<Hosted> {
  const ended = gate();
  let running: Handling | undefined;

  class Exports {
    @DeliveryHandler(exportAsked, { name: 'export' })
    run(_: object, handling: Handling): Promise<void> {
      running = handling;
      return ended.passed;
    }
  }

  stage.connection = url!;
  const { app } = await openApp({ providers: [Exports], hasWorkers: true, lease: '1h', sendTimeout: '30m' });
  const workers = app.get(DeliveryWorkers);
  const { wakeUps } = workers as any;
  await until('it listens', () => wakeUps.state === 'listening');
  await app.get(DeliveryRecorder).emit(exportAsked({}));
  const { delivery, signal } = await until('the job runs', () => running);

  const received: unknown[] = [];
  wakeUps.listener.client.on('notification', ({ payload }: { payload: string }) => received.push(JSON.parse(payload)));
  let wakeCount = 0;
  Object.assign(workers, { wake: () => (wakeCount += 1), wakeFor: () => (wakeCount += 1) });
  return {
    started: delivery.id,
    async answer() {
      await until('the cancel has arrived', () => received.some((each: any) => each.cancelled));
      return { wakeCount, isAborted: signal.aborted };
    },
    stop: () => (ended.open(), closeAll()),
  };
}
