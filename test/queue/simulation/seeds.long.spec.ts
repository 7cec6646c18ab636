// @starts-first
import { range } from '../../support/database/holds';
import { lastRelease } from '../../support/releases/checkout';
import { withRun } from './problems';
import { randomPlan, randomPlanWithBatches } from './random-plan';
import type { LaneReport } from './report';
import { type Simulator, useSimulator } from './simulator';

const today = useSimulator();
const released = useSimulator(lastRelease);

// `seeds.e2e.spec.ts` has the first twenty.
test.each(range(120, 21))('the plan of seed %i breaks no rule', async (seed) => {
  const run = { seed, plan: randomPlan(seed) };
  expect(withRun(run, (await today.play(run)).violations)).toEqual([]);
});

/** Plays thirty plans, and adds up the figures of all their lanes. */
async function sumsOn(simulator: Simulator) {
  const lanes: LaneReport[] = [];
  for (const seed of range(30, 1)) {
    lanes.push(...Object.values((await simulator.play({ seed, plan: randomPlanWithBatches(seed) })).lanes));
  }
  const waits = lanes.flatMap((lane) => Object.values(lane.waits));
  const sum = (numbers: number[]): number => numbers.reduce((total, each) => total + each, 0);
  return {
    ended: sum(lanes.map(({ ended }) => ended)),
    attempts: sum(lanes.map(({ attempts }) => attempts)),
    medianWaitsMs: sum(waits.map(({ medianMs }) => medianMs)),
    longestWaitsMs: sum(waits.map(({ maxMs }) => maxMs)),
  };
}

// In a single plan, a race can decide which job a crash hits, and so multiply a lane's waits. `npm run simulate` with
// `--compare` finds the seeds behind a difference.
test(`random plans together go no worse than on ${lastRelease}`, async () => {
  const [now, before] = await Promise.all([sumsOn(today), sumsOn(released)]);
  process.stdout.write(`The sums of the random plans: ${JSON.stringify({ now, before })}\n`);

  expect(now.ended).toBeGreaterThan(0.98 * before.ended);
  expect(now.attempts / now.ended).toBeLessThan((1.05 * before.attempts) / before.ended);
  expect(now.medianWaitsMs).toBeLessThan(1.25 * before.medianWaitsMs);
  expect(now.longestWaitsMs).toBeLessThan(1.25 * before.longestWaitsMs);
});
