import { parseTime } from '../../libs/options/src/times';

const read = (text: string, zone?: string): Date =>
  parseTime(text, zone, (rule) => {
    throw new Error(rule);
  });

it.each([
  ['12:30 am', '2026-03-01T00:30Z'],
  ['1:00 am', '2026-03-01T01:00Z'],
  ['11:59 am', '2026-03-01T11:59Z'],
  ['12:30 pm', '2026-03-01T12:30Z'],
  ['1:00 pm', '2026-03-01T13:00Z'],
  ['11:59:59 pm', '2026-03-01T23:59:59Z'],
  ['12:30', '2026-03-01T12:30Z'],
  ['8:30:15,5', '2026-03-01T08:30:15.500Z'],
  ['8:30:15.123999', '2026-03-01T08:30:15.123Z'],
  ['24:00', '2026-03-02T00:00Z'],
])('reads the time of day %s as %s', (clock, instant) => {
  expect(read(`2026-03-01 ${clock} UTC`)).toEqual(new Date(instant));
});

it.each(['13:00 am', '13:00 pm', '24:00:01', '8:60', '8:30:60'])('refuses the time of day %s', (clock) => {
  expect(() => read(`2026-03-01 ${clock} UTC`)).toThrow('must have a time of day from 00:00 to 24:00');
});

it.each<[string, string[], string?]>([
  ['2026-09-01T08:30Z', ['2026/9/1  8:30Z', '“2026\u201009\u221201 10:30+02”', '2026-09-01T14:00 05:30']],
  ['2026-09-01T08:30Z', ['Tue, 01 Sep 2026 08:30:00 GMT', '1 September, 2026, 3:30am -0500 CDT']],
  ['2026-09-01T08:30Z', ['Tuesday Sep 1, 2026 at 10:30 GMT+0200 (Summer Time)', 'Tue Sep  1 08:30:00 UTC 2026']],
  ['2028-02-29T00:00Z', ['2028-02-29', '2028-02-29 23:59 UTC+23:59']],
  ['2026-03-29T00:30Z', ['2026-03-29 01:30', '2026-03-29 00:30Z'], 'Europe/Berlin'],
  ['2026-01-01T03:30Z', ['2026-01-01'], 'America/St_Johns'],
])('reads as %s: %j', (...[instant, texts, zone]) => {
  expect(texts.map((text) => read(text, zone))).toEqual(texts.map(() => new Date(instant)));
});

it.each([
  ['an ambiguous order', ['01.03.2026', '1/3/26', '01-03-2026'], 'ambiguous'],
  ['a short year', ['0999-03-01'], 'whole year'],
  ['an unknown month', ['2026-13-01', '2026-00-01', '1 Foo 2026'], 'month from'],
  ['an unknown day', ['2026-02-29', '2026-03-00'], 'day that exists'],
  [
    'no clear zone',
    ['2026-03-01 08:30', '2026-03-01 08:30 CST', '2026-03-01 08:30+24', '2026-03-01 8:30+1:60'],
    'zone',
  ],
])('refuses a time with %s', (_, texts, cause) => {
  texts.forEach((text) => expect(() => read(text)).toThrow(cause));
});
