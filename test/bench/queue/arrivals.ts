import { setTimeout as sleep } from 'node:timers/promises';
import { monotonic } from './contender';

/** The {@link monotonic} times of a Poisson process that begins at `from`. The same seed gives the same intervals. */
export function randomTimes(count: number, rate: number, seed: number, from = monotonic()): number[] {
  const modulus = 2 ** 31 - 1;
  let [state, at] = [seed * 1_234_567, from];
  return Array.from({ length: count }, () => {
    state = (state * 48_271) % modulus;
    at -= (Math.log(state / modulus) * 1_000) / rate;
    return at;
  });
}

/** Starts each call at its time, whether or not earlier ones have ended. */
export async function callAt(times: readonly number[], call: (index: number) => Promise<void>): Promise<void> {
  const calls: Promise<void>[] = [];
  for (const [index, at] of times.entries()) {
    const delayMs = at - monotonic();
    if (delayMs > 0) await sleep(delayMs);
    calls.push(call(index));
  }
  await Promise.all(calls);
}
