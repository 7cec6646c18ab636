import { triedReceivers } from '../../../libs/operations/src';
import { chooseNextProbe, maxProbeFailures } from '../../../libs/operations/src/changing/background/next-probe';

it.each([
  [10, ['401', '402', '403', '404', '405']],
  [5, ['500', '530', 'unknown_product', null]],
  [3, ['407', '429', '503', '520', 'ECONNREFUSED', 'timeout', 'crashed']],
])('an operation gives up on a receiver after %i failed probes in a row with the errors %j', (limit, errors) => {
  expect(errors.map(maxProbeFailures)).toEqual(errors.map(() => limit));
});

it('probes the newest delivery after the oldest, and then halves the gaps', () => {
  const candidates = Array.from({ length: 9 }, (_, n) => ({ id: String(n), part: 0, error: '503', attempts: 1 }));
  expect([1, 2, 3, 4, 5].map((failures) => chooseNextProbe(candidates, failures, [])!.id).join()).toBe('8,4,2,6,1');
});

it('tries the last 20 receivers that began to fail within a day', () => {
  const since = (hours: number) => ({ failingSince: new Date(Date.now() - hours * 3_600_000) }) as never;
  const recent = Array.from({ length: 21 }, (_, n) => since(23 - n));
  expect(triedReceivers([since(24), recent[0]!])).toEqual([recent[0]]);
  expect(triedReceivers(recent)).toEqual(recent.slice(1));
});
