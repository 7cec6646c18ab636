import {
  type Changes,
  channel,
  crm,
  dayMinutes,
  failing,
  forReceivers,
  headlines,
  line,
  minutesAgo,
  type Row,
} from './facts';

type Outage = Changes<typeof failing>;

it.each<Row<Outage, string>>([
  ['a status', {}, 'acme has answered 503 since 11:55. 3 deliveries are safe and waiting; everyone else is fine.'],
  ['timeouts', { error: 'timeout' }, 'acme has accepted nothing since 11:55 (timeout). 3 deliveries'],
  ['several errors', { errorsDiffer: true }, 'acme has accepted nothing since 11:55 (last with 503).'],
  ['no connection', { error: 'ECONNREFUSED' }, 'since 11:55. Last error: connection failed (ECONNREFUSED). 3'],
  [
    'refusals',
    { refuses: true, waiting: 0, failed: 4 },
    'refused every delivery since 11:55 (503). 4 deliveries failed',
  ],
  ['refusals and one more', { refuses: true, waiting: 1, failed: 4 }, 'failed and need a decision; 1 more waits'],
  ['an expiry in an hour', { oldest: minutesAgo(dayMinutes - 60) }, '3 deliveries are safe and waiting'],
  ['an earlier expiry', { oldest: minutesAgo(dayMinutes - 59) }, '3 deliveries wait, and the first expires at 12:59'],
  ['a near deadline', { deadline: minutesAgo(-10) }, 'the first expires at 12:10'],
  [
    'a handler',
    crm,
    'crm has failed every attempt since 11:55. Last error: 503. 3 deliveries are safe and waiting; everything',
  ],
  [
    'a missing key',
    { error: 'unknown_key' },
    "Deliveries of webhooks wait, because the application can't decrypt them.",
  ],
])('describes an outage with %s', (_, outage, text) => {
  expect(line({ failing: [failing(outage)] })).toContain(text);
});

it.each([
  ['404', 'warning: 5 of 5 receivers of webhooks answer 404'],
  ['dns:ESERVFAIL', 'critical: DNS lookups fail for 5 of 5 receivers of webhooks'],
  ['timeout:resolve', 'critical: DNS lookups fail for 5 of 5 receivers of webhooks'],
  ['refused:private', 'critical: The addresses of 5 of 5 receivers of webhooks are not allowed'],
  ['timeout:connect', 'critical: 5 of 5 receivers of webhooks cannot be reached'],
  ['timeout', 'critical: 5 of 5 receivers of webhooks do not answer in time'],
  ['CERT_NOT_YET_VALID', 'critical: TLS fails for 5 of 5 receivers of webhooks'],
  ['TypeError', 'critical: 5 of 5 receivers of webhooks fail with TypeError'],
])('names %s as the common cause of five outages', (error, headline) => {
  const facts = { failing: forReceivers(5, failing({ error })) };
  expect(headlines(facts)).toEqual([headline]);
  expect(line(facts).includes('your own network')).toBe(['timeout', 'timeout:connect'].includes(error));
});

it('speaks of handlers if five fail alike', () => {
  const facts = { failing: forReceivers(5, failing({ ...crm, error: 'ECONNREFUSED' })) };
  expect(headlines(facts)).toEqual(['critical: 5 of 5 handlers fail with connection failed (ECONNREFUSED)']);
});

const succeeded = (count: number, minutes: number) => ({ successes: Array(count).fill(minutesAgo(minutes).getTime()) });
const shared = ['note: 5 receivers of webhooks keep failing'];

it.each<[string, Outage, Changes<typeof channel>, string[]]>([
  ['four others have succeeded since', {}, succeeded(4, 1), ['warning: 5 of 9 receivers of webhooks answer 503']],
  ['five others have succeeded since', {}, succeeded(5, 1), shared],
  ['the others have been idle', {}, succeeded(5, 6), ['warning: 5 of 5 receivers of webhooks answer 503']],
  ['five others succeeded four seconds before', {}, succeeded(5, 5 + 4 / 60), shared],
  [
    'five others succeeded six seconds before',
    {},
    succeeded(5, 5.1),
    ['warning: 5 of 5 receivers of webhooks answer 503'],
  ],
  [
    'they have never worked, among nine',
    { hasWorked: false },
    { knownReceivers: 9 },
    ['warning: 5 of 5 receivers of webhooks answer 503'],
  ],
  ['they have never worked, among ten', { hasWorked: false }, { knownReceivers: 10 }, shared],
])('suspects a common cause only if most tried receivers fail: five fail, and %s', (_, outage, counts, expected) => {
  expect(headlines({ failing: forReceivers(5, failing(outage)), channels: [channel(counts)] })).toEqual(expected);
});

it.each<Row<Outage, string>>([
  ['used to work', {}, 'warning: acme has answered 503 since 11:55'],
  ['has 99 deliveries', { hasWorked: false, waiting: 99 }, 'note: 9 receivers of webhooks keep failing'],
  ['has 100 deliveries', { hasWorked: false, waiting: 100 }, 'warning: acme has answered 503 since 11:55'],
  [
    'has failed for nearly a day',
    { since: minutesAgo(dayMinutes - 1) },
    'warning: acme has answered 503 since 2026-02-28 12:01',
  ],
  ['has failed for a day', { since: minutesAgo(dayMinutes) }, 'note: 9 receivers of webhooks keep failing'],
])('decides whether a receiver that %s stands out from eight dead ones', (_, outage, headline) => {
  const dead = forReceivers(8, failing({ error: '404', hasWorked: false }));
  expect(headlines({ failing: [failing(outage), ...dead] })[0]).toBe(headline);
});

it.each([
  [149, 'note'],
  [150, 'warning'],
])('needs five times the usual 30 deliveries to stand out: %d is a %s', (waiting, severity) => {
  const dead = forReceivers(8, failing({ hasWorked: false, waiting: 30 }));
  expect(headlines({ failing: [failing({ hasWorked: false, waiting }), ...dead] })[0]).toMatch(severity);
});

it.each(['storage_key_missing', 'seal_broken', 'not_authentic'])('blames the storage keys for %s', (error) => {
  expect(headlines({ failing: [failing({ error })] })).toEqual([expect.stringMatching(/^critical: .*decrypt/)]);
});

it('names each of four failing receivers, and up to five that have just answered 401', () => {
  expect(headlines({ refusing: forReceivers(6, failing({ error: '401' })) })).toHaveLength(5);
  expect(headlines({ failing: forReceivers(4, failing()) })).toHaveLength(4);
});

it('only notes disabled receivers, and one that has just answered 401', () => {
  const disabled = forReceivers(5, failing({ cause: 'disabled', failedLately: 3 }));
  expect(line({ failing: disabled })).toContain(
    '15 deliveries to them failed in the last 24 hours. This is no outage.',
  );
  expect(headlines({ failing: disabled, refusing: [failing({ error: '401' })] })).toEqual([
    'note: acme has answered 401 since 11:55',
    'note: 5 receivers of webhooks were disabled or removed',
  ]);
});
