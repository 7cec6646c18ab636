import { read } from '../../libs/operations/src';
import { Clock } from '../../libs/admin/src/dashboard/view/clock';
import { spanText } from '../../libs/admin/src/dashboard/view/text';

const at = (text: string): Date => new Date(text);
const now = at('2026-12-22T07:07:20Z');
const berlin = new Clock('Europe/Berlin', now);

it('writes times in the reader’s zone, with the day if it is another one', () => {
  expect(berlin.text(at('2026-12-22T06:12:00Z'))).toBe('07:12');
  // Still yesterday in UTC.
  expect(berlin.text(at('2026-12-21T23:30:00Z'))).toBe('00:30');
  expect(berlin.text(at('2026-12-20T06:12:00Z'))).toBe('20 Dec 07:12');
  expect(berlin.plainSentence(['from ', at('2026-12-20T01:05:00Z'), ' to ', at('2026-12-20T02:10:00Z')])).toBe(
    'from 20 Dec 02:05 to 03:10',
  );
});

it.each([undefined, '', 'Nowhere/City', '<script>'])('writes UTC if the zone is %p', (zone) => {
  expect(new Clock(zone, now).text(at('2026-12-22T06:12:00Z'))).toBe('06:12 UTC');
});

it.each([
  // In summer, in winter, and on both sides of the hour that is skipped in March.
  '2026-07-01T12:30:00.000Z',
  '2026-12-22T06:12:00.000Z',
  '2026-03-29T00:59:00.000Z',
  '2026-03-29T01:00:00.000Z',
])('reads the time field that it wrote for %s', (text) => {
  for (const clock of [berlin, new Clock('America/New_York', now), new Clock(undefined, now)]) {
    expect(read.time(clock.inputValue(at(text)), 'from', clock.zone ?? 'UTC')).toEqual(at(text));
  }
});

it('writes a span in minutes from 90 seconds on, in hours from 90 minutes, and in days from 36 hours', () => {
  const span = (seconds: number) => spanText(new Date(0), new Date(seconds * 1_000));
  const spans = [-1, 89, 90, 5_399, 5_400, 129_599, 129_600].map(span);
  expect(spans).toEqual(['0 s', '89 s', '2 min', '90 min', '2 h', '36 h', '2 days']);
});

it('takes the zone from its encoded cookie', () => {
  const headers = { cookie: 'nest-deliveries-zone=Asia%2FTokyo' };
  expect(Clock.fromRequest({ method: 'GET', url: '/', headers }).zone).toBe('Asia/Tokyo');
});
