import { parseTime } from '../../libs/options/src/times';

const read = (clock: string): Date =>
  parseTime(`2026-03-01 ${clock} UTC`, undefined, (rule) => {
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
  ['24:00', '2026-03-02T00:00Z'],
])('reads the time of day %s as %s', (clock, instant) => {
  expect(read(clock)).toEqual(new Date(instant));
});

it.each(['13:00 am', '13:00 pm', '24:00:01', '8:60', '8:30:60'])('refuses the time of day %s', (clock) => {
  expect(() => read(clock)).toThrow('must have a time of day from 00:00 to 24:00');
});
