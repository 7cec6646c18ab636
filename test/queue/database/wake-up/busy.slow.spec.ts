import { deliveryEvent, DeliveryWorkers } from 'nest-deliveries';
import { Client } from 'pg';
import { ChannelWorker } from '../../../../libs/queue/src/workers/worker/channel-worker';
import { handlerOf, orderPaid, orders } from '../../../support/handlers/handlers';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { until } from '../../../support/until';
import { range } from '../../../support/database/holds';
import { becomesIdle, useReplicas, workersOf } from '../../../support/handlers/idle-replicas';
import { watchStatements } from '../../../support/database/statements';

const { fixture, startWorker, startWebServer } = useReplicas();
const videoAsked = deliveryEvent<{ orderId: string }>('video_asked');
const order = (orderId: string | number) => orderPaid({ orderId: String(orderId) });
const hasClaimed = (...apps: DeliveriesApp[]) =>
  until('no claim is on its way', () => apps.flatMap(workersOf).every((worker) => !worker['claiming']));

/** A handler whose runs last until the test ends them, oldest first. */
function held(name: string, event = orderPaid, options = {}) {
  const [started, running]: [string[], (() => void)[]] = [[], []];
  let isOpen = false;
  const provider = handlerOf(event, { name, ...options }, ({ orderId }) => {
    started.push(orderId);
    return isOpen ? undefined : new Promise<void>((end) => running.push(end));
  });
  const open = () => {
    isOpen = true;
    for (const end of running.splice(0)) end();
  };
  const reaches = (count: number) => until(`${count} of ${name} have started`, () => started.length >= count);
  return { provider, started, running, open, reaches, endOne: () => running.shift()!() };
}

/** Lets a worker learn that the handler is quick, which gives it 18 of the 20 slots. */
async function warmUp(worker: DeliveriesApp, handler: ReturnType<typeof held>, event = order('first')) {
  await worker.recorder.emit(event);
  await handler.reaches(1);
  handler.endOne();
  handler.started.length = 0;
  await becomesIdle(worker);
}

it('a process claims nothing for a handler that only others run', async () => {
  const [crm, video] = [handlerOf(orderPaid, { name: 'crm' }), handlerOf(videoAsked, { name: 'video' })];
  const [worker, api] = [await startWorker('worker', [crm]), await startWebServer([crm, video])];
  const [statements, heard] = [watchStatements(), jest.spyOn(ChannelWorker.prototype, 'wakeFor')];
  await api.recorder.emit(videoAsked({ orderId: '1' }));
  await until('it is notified', () => heard.mock.calls.length > 0);
  await hasClaimed(worker);
  expect(statements.claims()).toEqual([]);
});

describe.each(['the same', 'another'])('beyond half of the slots, events of %s process', (process) => {
  async function startBusy(options = {}, others: ReturnType<typeof held>[] = []) {
    const crm = held('crm', orderPaid, options);
    const providers = [crm, ...others].map(({ provider }) => provider);
    const worker = await startWorker('worker', providers);
    // In a worker's first two seconds, a handler whose runs pass a second is held to its share until the next poll.
    for (const { lanes } of workersOf(worker)) Object.assign(lanes['shares'], { createdAt: -Infinity });
    const { recorder } = process === 'another' ? await startWebServer(providers) : worker;
    for (const { open } of [crm, ...others]) fixture.onCleanup(open);
    await warmUp(worker, crm);
    const heard = jest.spyOn(ChannelWorker.prototype, 'wakeFor');
    /** Resolves when the worker has started the event, or has decided not to. */
    const emit = async (event = order('next')) => {
      const count = () => heard.mock.calls.length + [crm, ...others].flatMap(({ started }) => started).length;
      const before = count();
      await recorder.emit(event);
      await until('the worker knows of it', () => count() > before);
      await hasClaimed(worker);
    };
    for (const n of range(11)) await emit(order(n));
    await crm.reaches(11);
    return { crm, worker, emit };
  }

  it("keep to the handler's concurrency", async () => {
    const { crm, emit } = await startBusy({ concurrency: 12 });
    for (const _ of range(4)) await emit();
    expect(crm.running).toHaveLength(12);
  });

  it('leave the last slots to other handlers', async () => {
    const video = held('video', videoAsked);
    const { crm, emit } = await startBusy({}, [video]);
    for (const _ of range(12)) await emit();
    expect(crm.running.length).toBeLessThanOrEqual(18);
    await emit(videoAsked({ orderId: '1' }));
    await video.reaches(1);
  });

  it('give free slots to a handler that waits below its share', async () => {
    const video = held('video', videoAsked);
    const { crm, emit } = await startBusy({}, [video]);
    for (const n of range(15)) await emit(videoAsked({ orderId: String(n) }));
    while (crm.running.length > 9) crm.endOne();
    for (const _ of range(3)) await emit();
    expect(crm.running).toHaveLength(9);
  });

  it('pass no delivery that waits', async () => {
    const { crm, emit } = await startBusy({ concurrency: 12 });
    for (const n of range(10)) await emit(order(11 + n));
    for (const n of range(9)) {
      crm.endOne();
      await emit(order(21 + n));
      await crm.reaches(13 + n);
    }
    expect(crm.started.map(Number)).toEqual(range(21));
  });

  it('do not start while the handler is paused', async () => {
    const { crm, worker, emit } = await startBusy();
    await worker.operations.pause({ channel: 'handlers', lane: 'crm' }, { actor: 'test' });
    for (const _ of range(3)) await emit();
    expect(crm.started).toHaveLength(11);
  });
});

it('a new event passes no waiting delivery when the room of its handler has grown with time', async () => {
  const [crm, video] = [held('crm'), held('video', videoAsked)];
  const worker = await startWorker('worker', [crm.provider, video.provider]);
  fixture.onCleanup(crm.open);
  // A handler that is not known to be quick keeps to its share for two seconds after another one has run.
  await warmUp(worker, video, videoAsked({ orderId: '1' }));
  await worker.recorder.emit(orders(20));
  await crm.reaches(1);
  await hasClaimed(worker);
  const before = crm.started.length;
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + 3_000);

  const heard = jest.spyOn(ChannelWorker.prototype, 'wakeFor');
  await worker.recorder.emit(order('new'));
  await until('the worker knows of it', () => heard.mock.calls.length > 0 || crm.started.length > before);
  await hasClaimed(worker);
  expect(crm.started).not.toContain('new');
});

describe('a scan that finds its choice locked by another process', () => {
  async function scansUntilIdle(losses: number, options = {}) {
    const crm = handlerOf(orderPaid, { name: 'crm', concurrency: 1, ...options });
    const worker = await startWorker('worker', [crm], { listen: false });
    await (await startWebServer([crm])).recorder.emit(orders(2));
    const rival = new Client(fixture.database.url);
    await rival.connect();
    fixture.onCleanup(() => rival.end());
    await rival.query('BEGIN; SELECT FROM deliveries.deliveries FOR UPDATE');
    let scans = 0;
    watchStatements(async (_, name) => {
      if (name.startsWith('deliveries_claim_lanes') && ++scans === losses + 1) await rival.query('COMMIT');
    });
    worker.module.get(DeliveryWorkers).wake();
    await becomesIdle(worker);
    return scans;
  }

  it('tries again, also after nine other replicas were first', async () => {
    expect(await scansUntilIdle(9)).toBeGreaterThan(9);
    await fixture.reach(2);
  });

  it('also if that was the only delivery of its priority', async () => {
    const priority = ({ orderId }: { orderId: string }) => 1 + Number(orderId);
    expect(await scansUntilIdle(1, { priority })).toBeGreaterThan(1);
    await fixture.reach(2);
  });

  it('leaves a row that stays locked to the polls', async () => {
    expect(await scansUntilIdle(Infinity)).toBe(10);
  });
});
