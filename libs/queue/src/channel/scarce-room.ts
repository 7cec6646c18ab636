/** An attempt or a transaction that takes this long makes its handler or lane a slow one, in ms. */
export const slowFromMs = 1_000;

/** Work counts as far longer than other work from this ratio of their durations. */
const farLonger = 3;

/**
 * Slots and transactions both keep some room that slow work doesn't get, so that quick work never waits. Slow work may
 * still borrow one place of it, if it has nothing running and would otherwise wait for work that takes far longer than
 * itself.
 *
 * @param startTimes of the work that takes the room, by `performance.now()`
 * @returns a test whether work of this duration would wait for far longer work
 */
export function waitsForLongerWork(startTimes: readonly number[]): (expectedMs: number) => boolean {
  const medianStart = startTimes.toSorted((a, b) => a - b)[Math.floor(startTimes.length / 2)] ?? Infinity;
  const runningMs = performance.now() - medianStart;
  return (expectedMs) => runningMs >= Math.max(slowFromMs, farLonger * expectedMs);
}
