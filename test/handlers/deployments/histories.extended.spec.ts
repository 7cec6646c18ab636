// One history of business events ends the same in an application that never stops, and in an API and a worker that keep being deployed.
/* oxlint-disable jest/no-standalone-expect -- testHistory declares a test */
import { longTest } from '../../support/long-run';
import { deployments, History } from './support/history';
import { useSetUps } from './support/play';

const usualSeeds = [1, 6];
const differencesOf = useSetUps();

it('the usual seeds have every kind of deployment', () => {
  expect(new Set(usualSeeds.flatMap((seed) => new History(seed).deployments))).toEqual(new Set(deployments));
});

// A history mixes the deployments that CI checks one by one in recipes.extended.spec.ts.
const testHistory = process.env.TEST_SEED ? it : longTest;

testHistory.each(process.env.TEST_SEED?.split(',').map(Number) ?? usualSeeds)(
  'deployments change nothing but the time (seed %d)',
  async (seed) => {
    expect(await differencesOf(seed)).toEqual([]);
  },
);
