import { duration, excerpt, InputReader, integerAsText, keepNames, names, OptionPath } from '../../libs/options/src';
import { recognizeAcrossCopies } from '../../libs/options/src/copies';
import { printable } from '../../libs/options/src/printable';
import { formatForError } from '../../libs/options/src/format-value';
import { findSimilarName, milliseconds, parseBoolean, parseNumber, parseUuid } from '../../libs/options/src/values';

const reader = new InputReader((name, rule) => new Error(`${name} ${rule}`));
const id = '0190f7e2-0000-7000-8000-00000000000a';
const states = ['pending', 'succeeded', 'cancelled', 'not_sent'];
const kinds = { q: 'text', n: 'number', age: 'duration', ids: 'ids', status: { someOf: states } } as const;
const spans = { from: 'time', until: 'time', createdAfter: 'time', createdBefore: 'time' } as const;
const fields = (query: string, keepEmpty?: true) =>
  reader.fields(new URLSearchParams(query), { ...kinds, ...spans }, { keepEmpty });
const state = (text: string) => reader.choice(text, 'status', states);
const at = new OptionPath('Module', Error);
const similar = (text: string) => findSimilarName(text, ['Run', 'pollInterval']);

it.each<[unknown, unknown[], (value: any) => unknown]>([
  [true, ['true', '1', 'Yes', 'on'], parseBoolean],
  [false, ['false', '0', 'no', 'OFF'], parseBoolean],
  [5, ['“5”', '„5“', '‘5’', '‚5‘', "' 5 '", '`5`', '<5>', '«5»', '\u200b5\u00ad', '5.0'], parseNumber],
  [1000, ['1000.000'], parseNumber],
  [undefined, ['999.000', '1e3', '-1'], parseNumber],
  [2, ['2 MS', '2 msec', '2 msecs', '2 millis', '2 millisecond', '2 milliseconds'], milliseconds],
  [2_000, ['2S', '2 sec', '2 secs', '2 second', '2 seconds'], milliseconds],
  [900_000, ['15 mins', '15 minute', '0,25H', '0.25 hr', '0.25 hrs', '0.25 hours'], milliseconds],
  [604_800_000, ['7D', '7 day', '7 days', '1 WK', '1 wks', '1 week', '1 weeks'], milliseconds],
  [undefined, ['30m1h', Infinity, -1], milliseconds],
  [id, [id.toUpperCase(), `{${id}}`, `urn:uuid:${id}`, `msg_${id.replaceAll('-', '')}`], parseUuid],
  [id, [`"${id}",`, `${id}.`, `${id};`, id.replace('-', '\u2010'), id.replace('-', '\u2212')], parseUuid],
  ['pending', ['Waiting', '"pending"'], state],
  ['succeeded', ['delivered', 'accepted'], state],
  ['cancelled', ['canceled'], state],
  ['not_sent', ['not sent', 'not-sent'], state],
  ['Run', ['RUNxx'], similar],
  ['pollInterval', ['pollInte'], similar],
  [undefined, ['runxxx', 'pollInt'], similar],
  [2, [1.5, '2.4ms'], (value) => duration(1, 5).read(value, at)],
  [['a', 'b.c:d-e'], ['"a , b.c:d-e"'], (text) => names('', '').read(text, at)],
  ['7', [7, 7n], integerAsText],
  [2 ** 53, [2 ** 53], integerAsText],
])('reads as %j: %p', (expected, values, read) => {
  expect(values.map((value) => read(value))).toEqual(values.map(() => expected));
});

it.each<[string, object]>([
  ['q=&n=+&age=', {}],
  ['q=+😀&n=0&age=365000d', { q: ' 😀', n: 0, age: 365_000 * 86_400_000 }],
  ['status=canceled,waiting', { status: ['pending', 'cancelled'] }],
  ['status=pending&status=waiting', { status: 'pending' }],
  [`ids=${id};${id},+${id}+${id},`, { ids: [id, id, id, id] }],
  ['utm_source&fbclid&gclid&dclid&twclid&msclkid&mc_cid&mc_eid&_hsenc&_hsmi&mkt_tok&_gl&_ga', {}],
  ['from=2026-03-01&until=2026-03-01T00:00Z', { from: new Date('2026-03-01'), until: new Date('2026-03-01') }],
])('reads the fields %s', (query, expected) => expect(fields(query)).toEqual(expected));

it.each([
  ['q=%00', 'NUL'],
  ['q=a&q=b', 'once'],
  ['statsu=', 'did you mean "status"'],
  ['age=365001d', '1000 years'],
  ...['1,000', '1.000', '1 000', "1'000", '1’000'].map((number) => [`n=${number}`, 'separator']),
  ['from=2026-03-02&until=2026-03-01', 'from must not be later'],
  ['createdAfter=2026-03-01&createdBefore=2026-03-01', 'next day'],
])('refuses the fields %s', (query, cause) => expect(() => fields(query)).toThrow(cause));

it.each<[string, unknown, unknown, (value: any) => unknown]>([
  ['1,000 ids', Array(1_000).fill(id), Array(1_001).fill(id), (list) => reader.ids(list, 'ids')],
  ['numbers from 0', 0, -1, (value) => reader.number(value, 'n')],
  ['numbers up to the maximum', 5, 5.1, (value) => reader.number(value, 'n', 1, 5)],
  ['whole numbers from the minimum', 1, 0, (value) => reader.wholeNumber(value, 'n', 1, 5)],
  ['whole numbers up to the maximum', 5, 6, (value) => reader.wholeNumber(value, 'n', 1, 5)],
  ['whole numbers', '2', '2.5', (value) => reader.wholeNumber(value, 'n', 1, 5)],
  ['whole surrogate pairs', '😀', '\ud83d', (text) => reader.text(text, 'q')],
  ['times before the year 10000', '9999-12-31 23:59:59.999Z', '9999-12-31 24:00Z', (time) => reader.time(time, 'at')],
  ['dates from the year 68', new Date(-6e13), new Date(-6e13 - 1), (time) => reader.time(time, 'at')],
  ['times of 200 characters', '2026-03-01'.padEnd(200), '2026-03-01'.padEnd(201), (time) => reader.time(time, 'at')],
  ['filled fields with keepEmpty', 'n=1', 'n=', (query) => fields(query, true)],
  ['the exact case of choices that differ only in it', 'aB', 'AB', (text) => reader.choice(text, 'n', ['ab', 'aB'])],
  ['objects as a body', {}, [], (body) => reader.fields(body, kinds)],
])('accepts only %s', (_, accepted, refused, read) => {
  expect(() => read(accepted)).not.toThrow();
  expect(() => read(refused)).toThrow(' must ');
});

it('errors show 260 whole characters, 12 choices, and no credentials or control characters', () => {
  const start = 'x'.repeat(259);
  expect(['y', 'yz', '😀'].map((end) => excerpt(start + end))).toEqual([`${start}y`, `${start}y…`, `${start}…`]);
  expect(() => reader.choice('', 'n', 'abcdefghijkl'.split(''))).toThrow(/k, l(?!,)/);
  expect(() => reader.choice('', 'n', 'abcdefghijklm'.split(''))).toThrow('k, l, …');
  expect(formatForError(['smtp://ada:p@s\ns@host', () => 'secret'])).toBe('["smtp://…@host", a function]');
  expect(printable('é\u001b\u2028\u2029\u202a\u202e\u2066\u2069')).toMatch(/^é\\u001b(\\u20\w\w){6}$/);
});

it('gives a minified class its exported name, but not its alias', () => {
  const [type, helper] = [class extends Error {}, () => undefined];
  keepNames({ Recorder: type, Alias: type, helper });
  expect([type.name, helper.name]).toEqual(['Recorder', '']);
});

it('suggests the option that contains a name of five letters or more', () => {
  const shape = { sendTimeout: duration(1, 5), name: duration(1, 5) };
  expect(() => at.read(shape, { timeo: 1 })).toThrow('nearest is "sendTimeout"');
  expect(() => at.read(shape, { time: 1 })).toThrow('nearest is "name"');
});

it('recognizes instances of the same class in another copy of the package', () => {
  const [Ours, Theirs, Other] = [class extends Error {}, class extends Error {}, class extends Error {}];
  [Ours, Theirs, Other].forEach((type) => recognizeAcrossCopies(type, type === Other ? 'Other' : 'Same'));
  expect([new Theirs(), new Other(), null].map((value) => value instanceof Ours)).toEqual([true, false, false]);
});
