import { setTimeout as delay } from 'node:timers/promises';
import { withWait } from './waits';

const waitOf = async (work: () => Promise<unknown>) => (await withWait(work)).waited;
const stall = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

it('adds up timers that follow each other, but not the time in which the process stands still', async () => {
  expect(await waitOf(() => delay(150).then(() => (stall(200), delay(160))))).toBe(310);
});

it('counts neither cancelled timers nor those of other work', async () => {
  const other = delay(10).then(() => delay(200));
  const work = async () => {
    const cancelled = setTimeout(() => undefined, 60_000);
    await Promise.all([delay(150), other]);
    clearTimeout(cancelled);
  };
  expect(await waitOf(work)).toBe(150);
});
