// @starts-first
import { expectCalm, slowSpell } from './support/slow-database';

it('only readiness fails while the database is slow for two minutes, longer than any lease', async () => {
  const spell = await slowSpell(120);
  expectCalm(spell);
  expect(spell.arrived).toEqual(['before', 'after']);
});
