import { channelBacklog } from '../../../../../libs/operations/src/judging/situation/rules/handler-backlog';
import { type Changes, channel, completeFacts, lagging, minutesAgo, plan, situation, waiting } from './facts';

// The channel's backlog has fallen by 10 a minute, to the 20 deliveries of crm. That trend would end in two minutes.
const minutes = [50, 40, 30, 20].map((due, index) => ({
  at: minutesAgo(3 - index),
  succeeded: 10,
  retried: 0,
  failed: 0,
  due,
}));
const slowRuns = { running: 1, averageMs: 30_000 };

it.each<[string, Changes<typeof waiting>, number, number | null]>([
  ['the duration of its runs', slowRuns, 0, 10],
  ['the duration of its runs, with a lateAfter', { ...slowRuns, plan: plan({ lateAfter: 3_600_000 }) }, 0, 10],
  ['runs of a second', { running: 1, averageMs: 1_000 }, 0, 1 / 3],
  ['nothing, if its runs are shorter', { running: 1, averageMs: 999 }, 0, null],
  ['nothing, while new work arrives', { ...slowRuns, newest: minutesAgo(0.5) }, 20, null],
  ['the duration of its runs, a minute after new work', { ...slowRuns, newest: minutesAgo(1) }, 0, 10],
  ['the trend, if its 20 attempts explain that', {}, 20, 2],
  ['nothing, if its 19 attempts don’t explain the trend', {}, 19, null],
])('estimates the backlog of a handler and of its channel from %s', (_, work, attempts, minutesLeft) => {
  const counts = channel({ channel: 'handlers', due: 20, minutes });
  const facts = { channels: [counts], waiting: [waiting(work)], lagging: [lagging({ attempts })] };
  const goneAt = minutesLeft === null ? null : minutesAgo(-minutesLeft);
  expect(situation(facts).backlog?.goneAt ?? null).toEqual(goneAt);
  expect(channelBacklog(counts, completeFacts(facts)).goneAt).toEqual(goneAt);
});

it.each([
  [22, minutesAgo(-2)],
  [23, null],
])('uses the trend of a channel only for a lane within a tenth of it: %d of 20', (count, goneAt) => {
  const channels = [channel({ channel: 'handlers', due: 20, minutes })];
  expect(situation({ channels, lagging: [lagging({ waiting: count, attempts: 20 })] }).backlog?.goneAt ?? null).toEqual(
    goneAt,
  );
});
