import { type Changes, failing, headlines, lost } from './facts';

const refused = (handler: string, changes: Changes<typeof lost> = {}) =>
  lost({ channel: 'email.handlers', handler, key: handler, error: '550', areAddressesRefused: true, ...changes });
const outage = 'warning: acme has answered 503 since 11:55';
const givenUp = (text: string): string => `warning: reset has given up on ${text}`;
const mixed = { sameError: false };

it.each([
  ['99 refusals', [refused('reset', { failed: 99 })], [outage, givenUp('99 deliveries with 550')]],
  ['100 refusals', [refused('reset', { failed: 100 })], [givenUp('100 deliveries with 550'), outage]],
  ['different refusals', [refused('reset', mixed)], [outage, givenUp('2 deliveries, mostly with 550')]],
  [
    'a bug among refusals',
    [refused('reset', { ...mixed, areAddressesRefused: false })],
    [givenUp('2 deliveries, mostly with 550'), outage],
  ],
  [
    'refusals in two handlers',
    [refused('reset'), refused('welcome')],
    [outage, 'warning: 4 deliveries of email.handlers failed with 550 and need a decision'],
  ],
])('ranks only a few refused addresses below a customer’s outage: %s', (_, works, expected) => {
  expect(headlines({ lost: works.map((work) => ({ ...work, failedJustNow: 3 })), failing: [failing()] })).toEqual(
    expected,
  );
});
