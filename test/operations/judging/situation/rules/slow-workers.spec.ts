import { type Changes, channel, forReceivers, headlines, lagging, type Row } from './facts';

const behind = 'warning: webhooks is behind';

it.each<Row<Changes<typeof channel>>>([
  ['sends, nearly 30 seconds late', { overdue: 29_999 }, []],
  ['sends, 30 seconds late', { overdue: 30_000 }, [behind]],
  ['has sent nothing for nearly a minute', { overdue: 59_999, isSending: false }, []],
  [
    'has sent nothing for a minute',
    { overdue: 60_000, isSending: false },
    ['critical: No worker has sent webhooks since 11:59'],
  ],
])('judges the workers of a channel that %s', (_, counts, expected) => {
  expect(headlines({ channels: [channel(counts)] })).toEqual(expected);
});

const receiversBehind = [0, 1, 2, 3].map((index) => `warning: shop${index} is behind`);

it.each([
  [4, 999, receiversBehind],
  [5, 999, [behind]],
  [5, 1_000, [behind, ...receiversBehind]],
])('blames the channel or its receivers if %d lag, at %d ms for each attempt', (count, averageMs, expected) => {
  const receivers = forReceivers(count, lagging({ channel: 'webhooks', averageMs }));
  expect(headlines({ channels: [channel({ due: 100 })], lagging: receivers })).toEqual(expected);
});
