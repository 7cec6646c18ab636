import { type Changes, channel, line, minutesAgo, type Row } from './facts';

/** Ten deliveries, of which these many took up to 10 ms, 20 ms and 50 ms. */
const delivered = (...delays: number[]) => [
  { at: minutesAgo(1), succeeded: 10, retried: 0, failed: 0, due: 0, delays },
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
])('sums up a healthy queue that %s', (_, counts, text) => {
  expect(line({ channels: [channel(counts)] })).toContain(text);
});
