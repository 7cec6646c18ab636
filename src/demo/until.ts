import { setTimeout as sleep } from 'node:timers/promises';

/** How long to wait for a condition, in ms: several leases, on a slow machine. */
const patience = 120_000;

/**
 * Calls `poll` until it returns something other than undefined, and returns that value.
 *
 * @param description completes the error message "Timed out after 120 s waiting until …"
 */
export async function until<T>(what: string, look: () => Promise<T | undefined> | T | undefined): Promise<T> {
  const deadline = performance.now() + patience;
  for (;;) {
    const found = await look();
    if (found !== undefined) return found;
    if (performance.now() > deadline) throw new Error(`Timed out after ${patience / 1_000} s waiting until ${what}.`);
    await sleep(30);
  }
}
