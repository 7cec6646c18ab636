// @starts-first
import { unexpectedDifferences, withRun } from './problems';
import { lastRelease } from './intended-differences';
import { randomPlan, randomPlanWithBatches } from './random-plan';
import { useSimulator } from './simulator';

const today = useSimulator();
const released = useSimulator(lastRelease);
const seedsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => first + index);

test.each(seedsFrom(21, 500))('the plan of seed %i breaks no rule', async (seed) => {
  const run = { seed, plan: randomPlan(seed) };
  expect(withRun(run, (await today.play(run)).violations)).toEqual([]);
});

test.each(seedsFrom(1, 40))(`the plan of seed %i goes no worse than on ${lastRelease}`, async (seed) => {
  const run = { seed, plan: randomPlanWithBatches(seed) };
  const differences = unexpectedDifferences(seed, await released.play(run), await today.play(run));
  expect(withRun(run, differences)).toEqual([]);
});
