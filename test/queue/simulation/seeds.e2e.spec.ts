import { withRun } from './problems';
import { randomPlan } from './random-plan';
import { useSimulator } from './simulator';
import { firstInCi, longOnly } from '../../support/long-run';

const simulator = useSimulator();
const seeds = Array.from({ length: 20 }, (_, index) => index + 1);
const traceHashes = new Map<number, string>();

test.each(firstInCi(seeds, 2))('the plan of seed %i breaks no rule', async (seed) => {
  const run = { seed, plan: randomPlan(seed) };
  const report = await simulator.play(run);
  traceHashes.set(seed, report.traceHash);
  expect(withRun(run, report.violations)).toEqual([]);
});

test.each([2, ...longOnly(3, 7, 8, 11)])('seed %i gives the same trace again', async (seed) => {
  const run = { seed, plan: randomPlan(seed) };
  const firstHash = traceHashes.get(seed) ?? (await simulator.play(run)).traceHash;
  expect(await simulator.play(run)).toMatchObject({ isReplayable: true, traceHash: firstHash });
});
