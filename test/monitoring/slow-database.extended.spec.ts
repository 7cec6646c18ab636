import { expectCalm, slowSpell } from './support/slow-database';
import { isLongRun } from '../support/long-run';

// This must not happen: a slow database fails the liveness check, so the orchestrator restarts every worker.

it('only readiness fails, and recovers, if statements take 5 s, the pool is exhausted and a receiver is down', async () => {
  const spell = await slowSpell(isLongRun ? 20 : 8);
  expectCalm(spell);
  expect(spell.arrived).toEqual(['before', 'after']);
});
