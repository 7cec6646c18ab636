import { setTimeout as sleep } from 'node:timers/promises';

/** How long to wait for a condition, in ms: several leases, on a slow machine. */
const patience = 120_000;

/**
 * Waits until `look` returns a value, and returns it.
 *
 * @param what describes the condition. The error message is "Timed out after 120 s waiting until" and this text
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
