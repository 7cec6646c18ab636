import { builder, type Changes, channel, type Facts, line, minutesAgo, type Row } from './facts';

/** Ten deliveries, of which these many took up to 10 ms, 20 ms and 50 ms. */
const delivered = (...deliveryTimes: number[]) => [
  { at: minutesAgo(1), succeeded: 10, retried: 0, failed: 0, due: 0, deliveryTimes },
];

it.each<Row<Changes<typeof channel>, string>>([
  ['was never used', { isEmpty: true }, 'No deliveries yet.'],
  ['is idle', {}, 'Everything is delivered.'],
  ['has old failures', { failed: 2 }, 'Everything is delivered. 2 deliveries failed more than a day ago.'],
  ['is busy', { waiting: 3, minutes: delivered(10) }, '3 deliveries are on the way. 10 succeeded in the last hour,'],
  [
    'was quick for half',
    { minutes: delivered(5, 0, 5) },
    ': 10 deliveries in the last hour, half of them within 10 ms.',
  ],
  ['was quick for less than half', { minutes: delivered(4, 0, 6) }, 'half of them within 50 ms.'],
  [
    'has counts without delivery times',
    { minutes: [{ ...delivered(10)[0]!, deliveryTimes: null }] },
    ': 10 deliveries in the last hour.',
  ],
])('sums up a healthy queue that %s', (_, counts, text) => {
  expect(line({ channels: [channel(counts)] })).toContain(text);
});

const retries = builder<NonNullable<Facts['retries']>[number]>({
  channel: 'webhooks',
  lane: 'acme',
  count: 3,
  capped: false,
  error: '503',
  sameError: true,
});

it.each<Row<Changes<typeof retries>[], string>>([
  ['one delivery', [{ count: 1 }], '1 delivery to acme is being retried after 503. In all, 3 deliveries wait.'],
  ['a channel without lanes', [{ lane: '' }], '3 deliveries of webhooks are being retried after 503.'],
  [
    'several handlers and errors',
    [{ channel: 'handlers', lane: null, sameError: false }],
    '3 deliveries of several handlers are being retried after errors such as 503.',
  ],
  [
    'too many to count',
    [{ count: 1_000, capped: true }],
    '1,000 or more deliveries to acme are being retried after 503.',
  ],
  [
    'several channels',
    [{}, { channel: 'handlers', lane: 'crm', error: 'TypeError' }],
    '6 deliveries are being retried. 3 to acme after 503; 3 of crm after TypeError.',
  ],
])('names the first retries of %s', (_, all, text) => {
  expect(line({ channels: [channel({ waiting: 3 })], retries: all.map((each) => retries(each)) })).toBe(text);
});
