import { maxProbeFailures } from '../../libs/operations/src/background/next-probe';

it.each([
  [10, ['401', '402', '403', '404', '405']],
  [5, ['500', '530', 'unknown_product', null]],
  [3, ['407', '429', '503', '520', 'ECONNREFUSED', 'timeout', 'crashed']],
])('an operation gives up on a receiver after %i failed probes in a row with the errors %j', (limit, errors) => {
  expect(errors.map(maxProbeFailures)).toEqual(errors.map(() => limit));
});
