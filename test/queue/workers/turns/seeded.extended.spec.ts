import { useSimulator } from '../../simulation/simulator';
import type { Plan } from './support/plan';
import { plansOf } from './support/seeds';
import { longTest } from '../../../support/long-run';

const simulator = useSimulator();

async function playWithinBound(_seed: number, plan: Plan): Promise<void> {
  const { violations } = await simulator.playBacklog(plan);
  expect({ plan, violations: violations.slice(0, 3) }).toEqual({ plan, violations: [] });
}

// With seed 19, two processes share the seats of a handler.
it.each(plansOf([19, 104]))('no delivery is overtaken beyond the bound, with seed %i', playWithinBound);

// These add the other options, disturbances, and ways to name tenants and keys.
longTest.each(plansOf([1, 2, 3, 4, 5, 6, 9, 10, 12]))(
  'no delivery is overtaken beyond the bound, with seed %i',
  playWithinBound,
);
