import { Logger } from '@nestjs/common';
import { SchedulerRegistry } from '@nestjs/schedule';
import { AsyncLocalStorage } from 'node:async_hooks';
import { singleFlight } from '../../../../libs/utils/src';
import { Loop } from '../../../../libs/queue/src';
import { gate } from '../../../support/until';

const pass = (ms: number) => jest.advanceTimersByTimeAsync(ms);
const timers = () => ({ scheduler: new SchedulerRegistry(), options: { timers: 'test' } });

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers().restoreAllMocks());

/** A loop that notes when each pass begins. */
function loopOf(work: () => unknown = () => undefined, onError?: (error: unknown) => void) {
  const began: number[] = [];
  return { began, loop: new Loop(() => (began.push(performance.now()), work()), onError) };
}

it('has no timer until it is started or woken, and none after its pass', async () => {
  const { loop, began } = loopOf();
  expect(jest.getTimerCount()).toBe(0);
  loop.wake(10);
  await pass(1_000);
  expect([began, jest.getTimerCount()]).toEqual([[10], 0]);
});

it('runs once for several wake-ups, at the earliest', async () => {
  const { loop, began } = loopOf();
  for (const ms of [50, 20, 90]) loop.wake(ms);
  await pass(1_000);
  expect(began).toEqual([20]);
});

it('sets no timer with a negative delay, of which Node warns', () => {
  const set = jest.spyOn(globalThis, 'setTimeout');
  loopOf().loop.wake(-3);
  expect(set).toHaveBeenCalledWith(expect.any(Function), 0);
  set.mockRestore();
});

it('runs one more pass after the one during which it was woken', async () => {
  const slow = gate();
  const { loop, began } = loopOf(() => slow.passed);
  void loop.runOnce();
  for (let times = 0; times < 3; times += 1) {
    loop.wake();
    await pass(10);
  }
  expect(began).toEqual([0]);
  slow.open();
  await pass(1_000);
  expect(began).toEqual([0, 30]);
});

it('runs at its interval with jitter, and skips the ticks during a pass and those that are not wanted', async () => {
  jest.spyOn(Math, 'random').mockReturnValue(0.5);
  const slow = gate();
  const { loop, began } = loopOf(() => slow.passed);
  const registry = timers();
  const start = () => loop.start(registry, 'work', 100, { jitter: 20, onlyIf: () => performance.now() !== 500 });
  start();
  start();
  await pass(350);
  slow.open();
  await pass(300);
  expect(began).toEqual([110, 410, 610]);
  expect(registry.scheduler.getIntervals()).toEqual(['test:work']);
});

it('goes on after errors, and gives them to the caller or else to onError', async () => {
  const [error, onError] = [new TypeError('secret'), jest.fn()];
  const { loop } = loopOf(() => {
    throw error;
  }, onError);
  await expect(loop.runOnce()).rejects.toBe(error);
  loop.start(timers(), 'work', 100);
  await pass(250);
  expect(onError.mock.calls).toEqual([[error], [error]]);
});

it('logs only the class of an error by default', async () => {
  const logged = jest.spyOn(Logger.prototype, 'error').mockImplementation();
  loopOf(() => Promise.reject(new TypeError('secret'))).loop.wake();
  await pass(10);
  expect(logged.mock.calls).toEqual([['Background work failed (TypeError).']]);
});

it('stops its timers at once, waits for the pass in progress, and starts no other', async () => {
  const slow = gate();
  const { loop, began } = loopOf(() => slow.passed.then(() => Promise.reject(new Error('late'))), jest.fn());
  const registry = timers();
  loop.start(registry, 'work', 100);
  loop.wake();
  await pass(10);
  loop.wake();
  await pass(10);
  const stopped = jest.fn();
  void loop.stop().then(stopped);
  loop.start(registry, 'work', 100);
  loop.wake();
  expect([registry.scheduler.getIntervals(), jest.getTimerCount()]).toEqual([[], 0]);
  await pass(1_000);
  expect(stopped).not.toHaveBeenCalled();
  slow.open();
  await pass(1_000);
  expect([began, stopped.mock.calls.length]).toEqual([[0], 1]);
});

it('stops after the application has deleted its interval', async () => {
  const [{ loop }, registry] = [loopOf(), timers()];
  loop.start(registry, 'work', 100);
  registry.scheduler.deleteInterval('test:work');
  await expect(loop.stop()).resolves.toBeUndefined();
});

it('runs outside the async context of its caller', async () => {
  const request = new AsyncLocalStorage<string>();
  const { loop } = loopOf(() => request.getStore() ?? 'none');
  expect(await request.run('ada', () => loop.runOnce())).toBe('none');
});

it('shares a call until it has ended, also if it fails', async () => {
  const call = singleFlight((text: string) =>
    text === 'bad' ? Promise.reject(new Error(text)) : Promise.resolve(text),
  );
  expect(await Promise.all([call('first'), call('second'), call.running])).toEqual(['first', 'first', 'first']);
  await expect(call('bad')).rejects.toThrow('bad');
  expect([call.running, await call('third')]).toEqual([undefined, 'third']);
});
