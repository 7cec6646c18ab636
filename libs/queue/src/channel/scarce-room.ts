/** An attempt or a transaction that takes this long makes its handler or lane a slow one, in ms. */
export const slowFromMs = 1_000;

/** Work counts as far longer than other work from this ratio of their durations. */
const farLonger = 3;

/**
 * Slots and transactions both keep some room that slow work doesn't get, so that quick work never waits. Slow work may still borrow one
 * place of it, if it has nothing running and would otherwise wait for work that takes far longer than itself.
 *
 * @param expectedMs how long the waiting work takes
 * @param startTimes of the work that takes the room, by `performance.now()`
 */
export function waitsForLongerWork(expectedMs: number, startTimes: readonly number[]): boolean {
  const startedBy = performance.now() - Math.max(slowFromMs, farLonger * expectedMs);
  return 2 * startTimes.filter((time) => time <= startedBy).length > startTimes.length;
}
