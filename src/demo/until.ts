import { setTimeout as sleep } from 'node:timers/promises';

/** How long to wait for a condition, in ms: several leases, on a slow machine. */
const timeoutMs = 120_000;

/**
 * Calls `poll` until it returns something other than undefined, and returns that value.
 *
 * @param description completes the error message "Timed out after 120 s waiting until …"
 */
export async function until<T>(description: string, poll: () => Promise<T | undefined> | T | undefined): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const found = await poll();
    if (found !== undefined) return found;
    if (performance.now() > deadline) {
      throw new Error(`Timed out after ${timeoutMs / 1_000} s waiting until ${description}.`);
    }
    await sleep(30);
  }
}
