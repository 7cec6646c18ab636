import type { DueWork } from '../../../libs/queue/src/delivery/due-work';
import { Contest } from '../../../libs/queue/src/worker/contest';

const work = (event: string, path: DueWork['path'] = 'lane'): DueWork => ({
  channel: 'a',
  path,
  count: 1,
  events: [event],
});

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

it('a process that came too late three times tries only the newest work, and scans for the rest if that was left', () => {
  const claim = jest.fn();
  const contest = new Contest(claim);
  for (const wasLate of [true, true, false, true, true]) contest.ended(wasLate);
  expect(contest.skips(work('first'))).toBe(false);
  contest.ended(true);
  expect([contest.skips(work('second', 'ordered')), contest.skips(work('third'))]).toEqual([true, true]);
  jest.advanceTimersByTime(1_000);
  expect(claim.mock.calls).toEqual([[work('third')]]);
  expect(contest.ended(true)).toEqual([]);
  expect(contest.skips(work('fourth'))).toBe(true);
  expect(contest.ended(false)).toEqual(['ordered', 'lane']);
  expect(contest.skips(work('fifth'))).toBe(false);
});
