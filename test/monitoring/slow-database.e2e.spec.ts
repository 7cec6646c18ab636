import { expectCalm, slowSpell } from './support/slow-database';

// BL-097: a slow database fails the liveness check, so the orchestrator restarts every worker.

it('only readiness fails, and recovers, if statements take 5 s, the pool is exhausted and a receiver is down [BL-097]', async () => {
  const spell = await slowSpell(20);
  expectCalm(spell);
  expect(spell.arrived).toEqual(['before', 'after']);
});
