import type { Type } from '@nestjs/common';
import { type DeliveryEvent, deliveryEvent, DeliveryWorkers } from 'nest-deliveries';
import { WakeUps } from '../../../../libs/queue/src';
import { notificationChannel } from '../../../../libs/queue/src/database/wake-up/notification';
import { ChannelWorker } from '../../../../libs/queue/src/workers/worker/channel-worker';
import { handlerOf, orderPaid, orders } from '../../../support/handlers/handlers';
import type { DeliveriesApp, TestOptions } from '../../../support/deliveries-app';
import { gate, until } from '../../../support/until';
import { becomesIdle, noPolls, useReplicas, workersOf } from '../../../support/handlers/idle-replicas';
import { watchStatements } from '../../../support/database/statements';

const { fixture, startWorker } = useReplicas();
const videoAsked = deliveryEvent<{ id: string }>('video_asked');
const videos = (count: number) => Array.from({ length: count }, (_, n) => videoAsked({ id: String(n) }));
const crm = handlerOf(orderPaid, { name: 'crm' });
const video = handlerOf(videoAsked, { name: 'video' });

/** A process that only records. The test sends its notifications, as late as it likes. */
async function startRecorder(handlers: Type[]) {
  const { recorder } = await fixture.start('api', handlers, { ...noPolls, workers: 0, listen: false });
  return async (events: DeliveryEvent[]) => (await recorder.emit(events)).map(({ eventId }) => eventId);
}

/** Sends a notification for each event, and waits each time until `worker` has dealt with it. */
async function announce(worker: DeliveriesApp, events: string[], path = 'lane') {
  const heard = jest.spyOn(ChannelWorker.prototype, 'wakeFor');
  for (const event of events) {
    heard.mockClear();
    const payload = { from: 'api', work: [{ channel: 'handlers', path, count: 1, events: [event] }] };
    await fixture.database.query('SELECT pg_notify($1, $2)', [
      notificationChannel('deliveries'),
      JSON.stringify(payload),
    ]);
    await until('it is notified', () => heard.mock.calls.length > 0);
    await becomesIdle(worker);
  }
}

/** Does what a poll does, until this many deliveries have succeeded. */
async function scan(worker: DeliveriesApp, succeeded: number) {
  worker.module.get(DeliveryWorkers).wake();
  await fixture.reach(succeeded);
  await becomesIdle(worker);
}

/** The claims that follow a notification: one by id from a process that takes part, and a scan after a rest. */
async function claimsFor(worker: DeliveriesApp, events: string[], path?: string) {
  const statements = watchStatements();
  await announce(worker, events, path);
  await until('all have succeeded', async () => (await fixture.rows(`status <> 'succeeded'`)).length === 0);
  await becomesIdle(worker);
  statements.stop();
  return { byId: statements.claims().length - statements.scans().length, scans: statements.scans().length };
}

describe('a process keeps following notifications', () => {
  it('after its scan was ahead of them', async () => {
    const [worker, record] = [await startWorker('worker', [crm]), await startRecorder([crm])];
    const early = await record(orders(4));
    await scan(worker, 4);
    await announce(worker, early);
    expect(await claimsFor(worker, await record(orders(1)))).toEqual({ byId: 1, scans: 0 });
  });

  it('after it went on with an ordering key ahead of them', async () => {
    const ordered = handlerOf(orderPaid, { name: 'crm', orderingKey: () => 'all' });
    const [worker, record] = [await startWorker('worker', [ordered]), await startRecorder([ordered])];
    const early = await record(orders(6));
    await scan(worker, 6);
    await announce(worker, early, 'ordered');
    expect(await claimsFor(worker, await record(orders(1)), 'ordered')).toEqual({ byId: 1, scans: 0 });
  });

  it('after it was told of the same event repeatedly', async () => {
    const [worker, record] = [await startWorker('worker', [crm]), await startRecorder([crm])];
    const [event] = await record(orders(1));
    await announce(worker, [event!, event!, event!, event!]);
    expect(await claimsFor(worker, await record(orders(1)))).toEqual({ byId: 1, scans: 0 });
  });

  it.each<[string, Type[], TestOptions]>([
    ['of another application', [crm], {}],
    ['with concurrency: 0', [crm, video], { handlers: { byName: { video: { concurrency: 0 } } } }],
  ])('after another process ran a handler %s', async (_, handlers, options) => {
    const worker = await startWorker('worker', handlers, options);
    const [other, record] = [
      await startWorker('videos', [video], { listen: false }),
      await startRecorder([crm, video]),
    ];
    const foreign = await record(videos(4));
    await scan(other, 4);
    await announce(worker, foreign);
    expect(await claimsFor(worker, await record(orders(1)))).toEqual({ byId: 1, scans: 0 });
  });
});

it('a process that rests beside a quicker one still runs the handler that only it has, without a poll', async () => {
  const worker = await startWorker('worker', [crm, video]);
  const [rival, record] = [await startWorker('rival', [crm], { listen: false }), await startRecorder([crm, video])];
  const lost = await record(orders(4));
  await scan(rival, 4);
  await announce(worker, lost.slice(0, 3));

  const claims = await claimsFor(worker, [...(await record(videos(1))), lost[3]!]);
  expect(claims.scans).toBeGreaterThan(0);
  expect(await claimsFor(worker, await record(orders(1)))).toEqual({ byId: 1, scans: 0 });
});

it('a process whose handler has no room calls the others once, although it has free slots', async () => {
  let held = gate();
  const running: string[] = [];
  const limited = (process: string) =>
    handlerOf(orderPaid, { name: 'crm', concurrency: 2 }, () => (running.push(process), held.passed));
  const first = await startWorker('worker', [limited('first')]);
  const second = await startWorker('worker', [limited('second')]);
  fixture.onCleanup(() => held.open());
  const calls = jest.spyOn(first.module.get(WakeUps), 'overflow');
  const scanAgain = async () => {
    first.module.get(DeliveryWorkers).wake();
    await until('it has scanned', () => workersOf(first).every((worker) => !worker['claiming']));
  };

  await first.recorder.emit(orders(8));
  await until('each runs two', () => running.length === 4);
  expect(running.toSorted()).toEqual(['first', 'first', 'second', 'second']);
  await scanAgain();
  await scanAgain();
  expect(calls.mock.calls).toEqual([['handlers', ['lane']]]);

  held.open();
  await fixture.reach(8);
  await Promise.all([first, second].map(becomesIdle));
  held = gate();
  calls.mockClear();
  await first.recorder.emit(orders(8));
  await until('each runs two again', () => running.length === 12);
  expect(calls).toHaveBeenCalledTimes(1);
});

it('a process that has room for a batch of deliveries calls no other', async () => {
  const worker = await startWorker('worker', [crm]);
  const record = await startRecorder([crm]);
  await announce(worker, await record(orders(1)));
  const calls = jest.spyOn(worker.module.get(WakeUps), 'overflow');
  await record(orders(8));
  await scan(worker, 9);
  expect(calls).not.toHaveBeenCalled();
});
