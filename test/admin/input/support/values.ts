import fc from 'fast-check';
import { isLongRun, longOnly } from '../../../support/long-run';

/** Set `INPUT_SEED` to repeat a run. */
export const seed = Number(process.env.INPUT_SEED ?? (isLongRun ? Date.now() % 2 ** 31 : 1));

/** None of these is an IP address, so none can become the destination of a request. */
const texts: readonly string[] = [
  ...['', ' ', '\n', 'a\r\nb: c', '\u001b[2J\u001b]0;x\u0007', '\u202egnp.exe', '\u200b', '\ud83d', '😀', 'İß', '٣'],
  ...[
    "'",
    '"',
    '\\',
    '%',
    '%zz',
    '_',
    '*',
    '?',
    '#',
    '../..',
    '<script>x</script>',
    "'; --",
    '=1+1',
    '{',
    '[]',
    '${x}',
  ],
  ...['__proto__', 'constructor', 'toString', 'null', 'undefined', 'NaN', 'Infinity', 'true', 'x'.repeat(3_000)],
  ...['0', '-1', '1.5', '1,5', '1.000', '1e999', '0x10', '2147483648', '9'.repeat(14), '9'.repeat(19), '9'.repeat(400)],
  ...['0.0001ms', '0s', '1M', '999w', '99999999999d', '1h1h'],
  ...[
    '2026-02-31',
    '2026-13-01',
    '0026-12-26',
    '0000-00-00',
    '0026-12-26T00:00:00Z',
    '1000-01-01',
    '1969-12-31T23:59:59Z',
  ],
  ...[
    '9999-12-31T23:59:59-23:59',
    '9999-12-31',
    '+275760-09-13T00:00:00Z',
    '2026-12-26T25:61Z',
    '01/02/2026',
    'infinity',
  ],
  ...['msg_', `msg_${'f'.repeat(32)}`, `msg_${'0'.repeat(32)}.99999999999999`, '00000000-0000-0000-0000-000000000000'],
  ...['ffffffff-ffff-ffff-ffff-ffffffffffff', `${'9'.repeat(18)}_ffffffff-ffff-ffff-ffff-ffffffffffff`],
  ...[
    `-${'9'.repeat(18)}_ffffffff-ffff-ffff-ffff-ffffffffffff`,
    'https://',
    'https://[',
    'https://a:b@hooks.example.com/#c',
  ],
];

const nested = (depth: number): unknown => (depth === 0 ? 'x' : [nested(depth - 1)]);

const json: readonly unknown[] = [
  ...[null, true, false, 0, -1, 0.5, 1e21, 2 ** 31, [], [null], [[]], ['a\0'], ['*', 1], nested(500)],
  ...[{}, { a: null }, { a: {} }, { 'a\0': 'b' }, { a: 'b\0' }, { toString: 1 }, { length: 1 }],
];

/** Chooses values for a field: one in CI. A field gets the same ones for a seed, whichever other fields exist. */
export function some<T>(field: string, values: readonly T[], countInLongRun: number): T[] {
  const count = isLongRun ? countInLongRun : 1;
  if (values.length <= count) return [...values];
  const subset = fc.shuffledSubarray([...values], { minLength: count, maxLength: count });
  return fc.sample(subset, { seed: seedOf(field), numRuns: 1 })[0]!;
}

const seedOf = (field: string): number => Buffer.from(field).reduce((sum, byte) => (sum * 31 + byte) | 0, seed);

/** NUL is always among them: PostgreSQL rejects it, so it finds every field that reaches a statement unread. */
export function garbageFor(field: string, valid: unknown, isJson: boolean): unknown[] {
  const random = fc.sample(fc.string({ unit: 'binary' }), { seed: seedOf(field), numRuns: 3 });
  // A damaged address of the test's receiver could be that of another server.
  const text = typeof valid === 'string' && !valid.includes('127.0.0.1') ? valid : '';
  const damaged = text ? [text.slice(0, -1), `${text}\0`, `${text}${text}`, text.replaceAll(/\d/g, '9')] : [];
  const furtherTexts = longOnly(...some(field, [...texts, ...random, ...damaged], 18));
  return ['a\0b', ...furtherTexts, ...(isJson ? some(field, json, 12) : [])];
}

export const uuids = /(?:msg_)?\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|msg_[0-9a-f]{32}/g;

/** Compared exactly, or made by the pages and never typed. */
const exact =
  /^(lane|orderingKey|ordering-key|subject|destination|customer|token|back|after|before|replaces|idempotencyKey|key)$/;

/** Other ways to write a valid value, which must give the same result. Empty if the kind of value has none. */
export function spellingsOf(name: string, valid: unknown, isChoice: boolean): string[] {
  if (exact.test(name) || typeof valid === 'object' || valid === undefined || valid === '') return [];
  const text = typeof valid === 'string' ? valid : JSON.stringify(valid);
  const around = [` ${text} `, `${text}\r\n`, `"${text}"`, `“${text}”`, `\ufeff${text}\u200b`, `${text}\u00a0`];
  if (text.match(uuids)?.[0] === text) {
    const digits = text.replaceAll(/^msg_|-/g, '');
    const hyphenated = digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    return [...around, text.toUpperCase(), digits, `msg_${digits}`, hyphenated, `\`${text}\``, `${text}.`];
  }
  if (/^\d{4}-\d\d-\d\dT[\d:]{8}(\.\d{3})?Z$/.test(text)) {
    const local = text.slice(0, -1).replace('T', ' ');
    const ahead = new Date(Date.parse(text) + 19_800_000).toISOString().slice(0, -1);
    return [...around, `${local} UTC`, `${local}+00`, `${ahead}+05:30`, `${ahead}+0530`, text.toLowerCase()];
  }
  if (text === '10m') return [...around, '10 min', '10 Minutes', '600000', '9m60s'];
  if (text.startsWith('https://')) return [...around, `<${text}>`];
  if (isChoice || typeof valid === 'boolean') return [...around, text.toUpperCase()];
  return typeof valid === 'number' || /^\d{4}-\d\d-\d\d$/.test(text) ? around : [];
}
