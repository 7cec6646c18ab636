import type { RuleName } from './judge/rules';
import { plantedFaults } from './planted-faults';
import { useSimulator } from './simulator';

const simulator = useSimulator();

test.each(Object.keys(plantedFaults) as RuleName[])('the rule %s catches its planted fault', async (fault) => {
  const { violations } = await simulator.play({ seed: 1, plan: plantedFaults[fault].plan, fault });
  expect(violations.map(({ rule }) => rule)).toContain(fault);
});
