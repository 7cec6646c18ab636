import {
  type Changes,
  failing,
  headlines,
  leftover,
  line,
  minutesAgo,
  plan,
  recovered,
  situation,
  waiting,
} from './facts';

const channel = 'email.handlers';
const relayDownSince = minutesAgo(4);
const handler = (lane: string, changes: Changes<typeof failing> = {}) =>
  failing({ channel, lane, error: '421', ...changes });
const both = (changes: Changes<typeof failing>) => [handler('welcome', changes), handler('reset', changes)];
const outage = 'warning: The relay of email.handlers has answered 421 since 11:56';
const alone = (name: string): string => `warning: ${name} has failed every attempt since 11:55`;

it.each([
  ['two handlers at a relay that is down', both({ relayDownSince }), [outage]],
  ['one handler that gets replies', [handler('reset', { relayDownSince })], [outage]],
  ['one handler beside emails that succeed', [handler('reset')], [alone('reset')]],
  ['one handler that cannot connect', [handler('reset', { relayDownSince, error: 'ECONNREFUSED' })], [alone('reset')]],
  [
    'queued emails that cannot connect',
    [handler('email-queue', { relayDownSince, error: 'ECONNREFUSED' })],
    ['warning: email.handlers has accepted nothing since 11:56'],
  ],
  [
    'an outage whose error has changed',
    [handler('welcome', { relayDownSince, error: 'timeout:greeting' }), handler('reset', { relayDownSince })],
    ['warning: email.handlers has accepted nothing since 11:56 (last with timeout:greeting)'],
  ],
  ['one error beside emails that succeed', both({}), ['warning: 2 email handlers have failed since 11:55 (421)']],
  [
    'two errors beside emails that succeed',
    [handler('welcome'), handler('reset', { error: '452' })],
    [alone('welcome'), alone('reset')],
  ],
  ['an error of their code', both({ error: 'TypeError' }), [alone('welcome'), alone('reset')]],
  ['handlers that send no email', both({ channel: 'handlers' }), [alone('welcome'), alone('reset')]],
])('folds only the failures that come from the relay: %s', (_, failingHandlers, expected) => {
  expect(headlines({ failing: failingHandlers })).toEqual(expected);
});

it('selects only the emails with the error, and offers no pause, while other emails succeed', () => {
  expect(situation({ failing: both({}) })).toMatchObject({
    waiting: 6,
    messages: { channel, status: 'pending', error: '421' },
    actions: ['send_all', 'see'],
  });
});

it('warns of late emails apart from the outage only if their handler sets lateAfter', () => {
  const late = (name: string, lateAfter: number | null) =>
    waiting({
      channel,
      key: name,
      handler: name,
      error: '421',
      since: minutesAgo(40),
      plan: plan({ name, lateAfter }),
    });
  const facts = { failing: both({ relayDownSince }), waiting: [late('welcome', null), late('reset', 120_000)] };

  expect(headlines(facts)).toEqual(['warning: reset is late', outage]);
});

it('reports the end of an outage once', () => {
  const leftoverRetries = ['welcome', 'reset'].map((lane) => leftover({ channel, lane, error: '421' }));

  expect(headlines({ leftoverRetries })).toEqual(['warning: email.handlers answers again, 6 deliveries wait']);
  expect(line({ recovered: [recovered({ channel, lane: null, receivers: 2, error: '421' })] })).toMatch(
    /^email.handlers was down from 11:55 to 11:59/,
  );
});
