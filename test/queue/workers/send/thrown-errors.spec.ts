import { runInNewContext } from 'node:vm';
import { describeThrown } from '../../../../libs/queue/src/core/thrown/describe-thrown';
import { LoggedError } from '../../../../libs/queue/src/core/thrown/logged-error';

const stored = (error: unknown, withDetails = true) => describeThrown({ error, method: 'Crm.send' }, withDetails)!;
const logged = (error: unknown) => new LoggedError('It failed', error, {});
const thrownAt = (frames: string[], cause?: Error) =>
  Object.assign(new Error('No', { cause }), { stack: ['Error: No', ...frames].join('\n    at ') });

const secretNames = 'password passwd passphrase pwd secret TOKEN signature credential credentials authorization cookie';
const keyNames = 'apiKey api_key access-key accountKey private_key secretKey';

it.each([
  ...`${secretNames} ${keyNames}`.split(' ').map((name) => `${name}=# and {"${name}": #}`),
  ...['?key=#&page=2', '&sig=#;', '?pass=#', '?auth=#', 'X-Shop-Access-Token: # was refused', 'Bearer #', 'Basic #'],
  ...['postgres://#@db/shop', 'Failed query: SELECT $1\nparams: #'],
])('neither stores nor logs the secret in %j', (text) => {
  const error = new Error(text.replace('#}', '"a b"}').replace('#', 's3cr3t.8'));
  const hidden = text.replaceAll('#', '[hidden]');
  expect([stored(error).details?.message, logged(error).err.message]).toEqual([hidden, hidden]);
});

it.each(['Basic authentication failed', 'Bearer abc1234', 'token: expired', 'key=1', 'https://crm:8443/@ada'])(
  'finds no secret in %j',
  (text) => expect(stored(new Error(text)).details?.message).toBe(text),
);

it('stores 1,000 characters of a message, 200 of a place, 10 frames and 3 causes', () => {
  expect(stored('x'.repeat(1_000)).details?.message).toBe('x'.repeat(1_000));
  expect(stored('x'.repeat(1_001)).details?.message).toBe(`${'x'.repeat(999)}…`);
  expect(stored(thrownAt([`/${'a'.repeat(300)}.js:1:1`])).place).toHaveLength(200);
  expect(stored(thrownAt(Array(11).fill('/a.js:1:1'))).details?.stack?.match(/a\.js/g)).toHaveLength(10);
  const nested = [1, 2, 3, 4].reduce((cause) => thrownAt([], cause), thrownAt([]));
  expect(stored(nested).details?.stack?.match(/Caused by/g)).toHaveLength(3);
});

it('replaces characters that PostgreSQL or a terminal would not take as text', () => {
  expect(stored('a\0b\uD800').details?.message).toBe('a\uFFFDb\uFFFD');
  expect(logged('a\u001B\r\n\tb').err.message).toBe('a\uFFFD\uFFFD\n\tb');
});

it.each([
  [{ status: 100 }, { statusCode: 100 }],
  [{ response: { statusCode: 599 } }, { statusCode: 599 }],
  [{ errors: [{ responseCode: 550 }] }, { statusCode: 550 }],
  [{ status: 99, statusCode: 600, responseCode: 200.5 }, undefined],
])('without errorDetails, stores only the status of %j', (fields, details) => {
  expect(stored(Object.assign(new Error('No'), fields), false).details).toEqual(details);
});

it('logs the innermost code, and only the names of an object’s first 20 fields', () => {
  expect(logged({ code: 'outer', cause: { code: 'inner', cause: { code: 'free text' } } }).err.code).toBe('inner');
  const fields = Object.fromEntries(Array.from({ length: 21 }, (_, index) => [`f${index}`, 'private']));
  expect(logged(fields).err.message).toMatch(/^{ f0, [f\d, ]+ f19 }$/);
});

it.each([
  ['async Crm.sync [as run] (/srv/src/crm.ts:7:3)', 'Crm.sync (src/crm.ts:7)'],
  ...['dist', 'build', 'lib'].map((folder) => [`/srv/${folder}/crm.js:7:3`, `${folder}/crm.js:7`]),
  ['Object.<anonymous> (file:///home/ada/my%20crm.js:7:3)', 'my crm.js:7'],
  ['Proxy.sync (C:\\shop\\src\\crm.ts:7:3)', 'sync (src/crm.ts:7)'],
  ['webpack://shop/./app/crm.ts:7:3', 'app/crm.ts:7'],
  [`${process.cwd()}/app/crm.ts:7:3`, 'app/crm.ts:7'],
  ...['/srv/node_modules/pg/index.js', 'node:net', 'eval at run'].map((file) => [`${file}:7:3`, 'Crm.send']),
])('reads the place of an error from the frame %s', (frame, place) => {
  expect(stored(thrownAt([frame])).place).toBe(place);
});

it('takes the place of the innermost cause in the application', () => {
  expect(stored(thrownAt(['/outer.js:1:1'], thrownAt(['node:net:1:1', '/inner.js:2:1']))).place).toBe('inner.js:2');
});

it.each(['abc', 'CrmError2', 'Error'])("stores the class %s, and never the error's name", (className) => {
  const type = className === 'Error' ? className : `(class ${className} extends Error {})`;
  const error: Error = runInNewContext(`Object.assign(new ${type}(), { name: 'FromResponse' })`);
  expect(stored(error).class).toBe(className);
});
