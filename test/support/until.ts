import { setTimeout as delay } from 'node:timers/promises';

/**
 * A limit that only catches what hangs, in ms. In the long run, heavy tests share the cores, and each is several times
 * slower.
 */
export const patient = (ms: number): number => (process.env.TEST_LONG ? 5 * ms : ms);

/**
 * Polls `fact` until it returns a truthy value and returns that value.
 *
 * @param what Describes the fact in the error message
 * @param within Timeout in ms. Generous, because only failing tests wait that long
 */
export async function until<T>(
  what: string,
  fact: () => T | Promise<T>,
  within = 20_000,
): Promise<Exclude<T, false | undefined | null | 0>> {
  const started = performance.now();
  for (let pause = 4; ; pause = Math.min(30, pause * 1.2)) {
    const found = await fact();
    if (found) return found as Exclude<T, false | undefined | null | 0>;
    const waited = performance.now() - started;
    if (waited > patient(within)) throw new Error(`Timed out after ${patient(within)} ms waiting until ${what}`);
    // Long waits poll less often, because 30 queries per second take 7 % of a core.
    await delay(Math.max(pause, Math.min(100, waited / 20)));
  }
}

/** A promise that the test resolves with `open()`. */
export interface Gate {
  readonly passed: Promise<void>;
  readonly open: () => void;
}

export function gate(): Gate {
  let open!: () => void;
  const passed = new Promise<void>((resolve) => (open = resolve));
  return { passed, open };
}
