// Upper limits on time that a busy machine can't break.
import assert from 'node:assert';
import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';

/** Shorter timers are left out, in ms. They pace polls, which go on for as long as a busy machine makes the work last. */
const shortest = 150;

/** Notes the timers that are set from now on while `counts` is true, and that run out. */
export function watchTimers(counts: () => boolean = () => true) {
  const running = new Map<number, [from: number, to: number]>();
  const ranOut: [from: number, to: number][] = [];
  const hook = createHook({
    init(id, type, _trigger, timer) {
      if (type !== 'Timeout' || !counts()) return;
      const { _idleTimeout: length, _repeat: repeats } = timer as { _idleTimeout: number; _repeat: number | null };
      const from = performance.now();
      if (length >= shortest && !repeats) running.set(id, [from, from + length]);
    },
    before(id) {
      if (running.has(id)) ranOut.push(running.get(id)!);
    },
  }).enable();
  return {
    /** @returns how long they were set for, in ms. Timers that ran side by side count once */
    stop(): number {
      hook.disable();
      let [sum, end] = [0, 0];
      for (const [from, to] of ranOut.toSorted(([a], [b]) => a - b)) {
        sum += Math.max(0, to - Math.max(from, end));
        end = Math.max(end, to);
      }
      return Math.round(sum);
    },
  };
}

const measured = new AsyncLocalStorage<object>();

/**
 * Measures how long `work` waits for the timers that it sets, in ms. Computing, waiting for a core and waiting for
 * answers don't count.
 */
export async function withWait<T>(work: () => Promise<T>): Promise<{ result: T; waited: number }> {
  const mark = {};
  const timers = watchTimers(() => measured.getStore() === mark);
  const ended = measured.run(mark, work);
  await ended.catch(() => undefined);
  const waited = timers.stop();
  return { result: await ended, waited };
}

/**
 * Starts a clock in ms that is as slow as the machine. It advances by 100 after each pause of that length and the
 * `probe` that follows it, so it stands still while this process, or the server that `probe` asks, gets no core.
 */
export function startSlowingClock(probe?: () => Promise<unknown>) {
  let now = 0;
  const stopped = new AbortController();
  const ticking = (async () => {
    for (; !stopped.signal.aborted; now += 100) await delay(100).then(probe);
  })();
  return { now: () => now, stop: () => (stopped.abort(), ticking) };
}

/**
 * Watches the attempts that start from now on, so that a test can give them a long `sendTimeout` and skip it.
 *
 * @returns a function that ends the watch, and makes the newest of those attempts time out at once
 */
export function controlSendTimeout(): () => Promise<void> {
  const timers = jest.spyOn(globalThis, 'setTimeout');
  return async () => {
    // An attempt sets its timer after the turn of the event loop in which it started.
    await nextTurn();
    const timer = timers.mock.calls.findLast((given: unknown[]) => given[2] === 'timeout');
    timers.mockRestore();
    assert(timer, 'No attempt has started.');
    const [abort] = timer;
    Reflect.apply(abort, undefined, ['timeout']);
  };
}

/** Lets `performance.now()` run 20 times slower until the mocks are restored, so that a busy machine seems quick. */
export function slowDownClock(): void {
  const realNow = performance.now.bind(performance);
  const beganAt = realNow();
  jest.spyOn(performance, 'now').mockImplementation(() => beganAt + (realNow() - beganAt) / 20);
}

/** Lets timers and `performance.now()` stand still until the test advances them. Sockets go on. */
export function stopClock(): void {
  jest.useFakeTimers({ doNotFake: ['Date', 'hrtime', 'nextTick', 'queueMicrotask', 'setImmediate', 'clearImmediate'] });
}
