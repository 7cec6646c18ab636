import type { Channel } from '../../../../libs/queue/src/channels/registry/channel-registry';
import type { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { Floors } from '../../../../libs/queue/src/workers/claim/floors';
import { ChannelWorker } from '../../../../libs/queue/src/workers/worker/channel-worker';
import type { AttemptRunner } from '../../../../libs/queue/src/workers/attempt/attempt-runner';
import type { LaneScheduler } from '../../../../libs/queue/src/workers/worker/lane-scheduler';
import { ClaimBackoff } from '../../../../libs/queue/src/workers/worker/claim-backoff';
import { SoloGate } from '../../../../libs/queue/src/workers/limits/solo-gate';
import { Turns } from '../../../../libs/queue/src/workers/fairness/turns';

afterEach(() => jest.useRealTimers());

/** A worker whose scans of the ordering keys find nothing and take the given time. */
function workerOf(takes: () => number, lookups = 1_000): { worker: ChannelWorker; scans: () => number } {
  let scans = 0;
  const lanes: Pick<LaneScheduler, 'claim' | 'changed' | 'floors' | 'turns' | 'ahead'> = {
    ahead: { hasClaims: false, close: () => Promise.resolve() } as LaneScheduler['ahead'],
    turns: new Turns(),
    floors: new Floors(jest.fn()),
    changed: () => undefined,
    claim: async (path) => {
      if (path === 'lane') return { claims: [], more: [], lookups: 0 };
      scans += 1;
      await new Promise((resolve) => setTimeout(resolve, takes()));
      return { claims: [], more: [], lookups };
    },
  };
  const claimer: Pick<Claimer, 'claim'> = { claim: () => Promise.resolve([]) };
  const channel = {
    name: 'mail',
    lease: 60_000,
    sendTimeout: 10_000,
    concurrency: 10,
    workers: 1,
    lane: { share: 0.5 },
    retry: { first: 10_000, max: 3_600_000 },
  } as Channel;
  const nothing = (): void => undefined;
  const worker = new ChannelWorker(
    channel,
    claimer as Claimer,
    {} as AttemptRunner,
    lanes as LaneScheduler,
    new ClaimBackoff(nothing),
    new SoloGate(nothing),
    () => Promise.resolve(),
    nothing,
  );
  return { worker, scans: () => scans };
}

it('repeats a long scan that found nothing after four times its duration', async () => {
  jest.useFakeTimers();
  const { worker, scans } = workerOf(() => 100);
  worker.wake();
  await jest.advanceTimersByTimeAsync(110);
  worker.wake();
  await jest.advanceTimersByTimeAsync(350);
  expect(scans()).toBe(1);
  await jest.advanceTimersByTimeAsync(100);
  expect(scans()).toBe(2);
});

it('repeats a short scan immediately', async () => {
  jest.useFakeTimers();
  const { worker, scans } = workerOf(() => 100, 1);
  worker.wake();
  await jest.advanceTimersByTimeAsync(110);
  worker.wake();
  await jest.advanceTimersByTimeAsync(10);
  expect(scans()).toBe(2);
});

it('repeats the scan within three seconds after PostgreSQL stalled', async () => {
  jest.useFakeTimers();
  const { worker, scans } = workerOf(() => 9_000);
  worker.wake();
  await jest.advanceTimersByTimeAsync(9_010);
  worker.wake();
  await jest.advanceTimersByTimeAsync(3_100);
  expect(scans()).toBe(2);
});

it('leaves no timer behind when it stops during a scan', async () => {
  jest.useFakeTimers();
  const { worker } = workerOf(() => 100);
  worker.wake();
  await jest.advanceTimersByTimeAsync(50);
  const stopped = worker.stop();
  await jest.advanceTimersByTimeAsync(60);
  await stopped;
  expect(jest.getTimerCount()).toBe(0);
});

it('scans after a wake-up during the pause, even if the timer fires early', async () => {
  jest.useFakeTimers();
  const { worker, scans } = workerOf(() => 100);
  // Timers use the cached time of the event loop, so they can fire early by the clock. Here the clock runs at half speed.
  const real = performance.now.bind(performance);
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => real() / 2);
  try {
    worker.wake(['ordered']);
    await jest.advanceTimersByTimeAsync(110);
    worker.wake(['ordered']);
    await jest.advanceTimersByTimeAsync(50);
    expect(scans()).toBe(1);
    await jest.advanceTimersByTimeAsync(150);
    expect(scans()).toBe(2);
  } finally {
    clock.mockRestore();
  }
});
