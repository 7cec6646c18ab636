import type { RuleName } from './judge/rules';
import { plantedFaults } from './planted-faults';
import { useSimulator } from './simulator';
import { firstInCi } from '../../support/long-run';

const simulator = useSimulator();
const faults = Object.keys(plantedFaults) as RuleName[];

test.each(firstInCi(faults, 2))('the rule %s catches its planted fault', async (fault) => {
  const { violations } = await simulator.play({ seed: 1, plan: plantedFaults[fault].plan, fault });
  expect(violations.map(({ rule }) => rule)).toContain(fault);
});
