import type { Search } from './support/search.child';
import { combinations, combinationsWithEmails, useSearcher } from './support/searcher';

describe('10,000 random programs', () => {
  const search = useSearcher();
  const count = Math.ceil(10_000 / combinationsWithEmails.length);

  it.each(combinationsWithEmails)(
    'store all or nothing with $client in the mode $mode (seed $seed)',
    async (combination) => {
      expect(await search({ ...combination, count })).toEqual({ ran: count });
    },
  );
});

describe('random programs with ordering keys', () => {
  const search = useSearcher();
  const count = 40;

  it.each(combinations)('store all or nothing with $client in the mode $mode (seed $seed)', async (combination) => {
    expect(await search({ ...combination, count, isOrdered: true })).toEqual({ ran: count });
  });
});

// Each search leaves out the steps with which another fault would break the same rule.
describe('the same search finds the faults of 1.0.0', () => {
  const search = useSearcher('1.0.0');

  it.each<[string, Search['client'], Search['only'], NonNullable<Search['without']>, RegExp]>([
    ['REQUIRES_NEW during a rollback', 'typeorm-transactional', 'left in a transaction', ['nest'], /requiresNew/],
    ['a failing call that is not awaited', 'Knex', 'lost', ['fail', 'timeOut'], /void nest/],
    ['a failing call that is not awaited', 'Prisma', 'lost', ['fail', 'timeOut'], /void nest/],
    ['a swallowed SQL error', 'Knex', 'lost', ['nest', 'timeOut'], /catch fail/],
    ['a swallowed SQL error', 'Prisma', 'lost', ['nest', 'timeOut'], /catch fail/],
  ])('%s, with %s', async (_, client, only, steps, program) => {
    const without = [
      ...steps,
      'emit',
      'emitOutside',
      'outside',
      'void write',
      'void record',
      'void recordKeyed',
      'void fail',
    ] as const;
    const { counterexample } = await search({ client, mode: 'join', seed: 1, count: 2_000, without, only });
    expect(counterexample?.program).toMatch(program);
  });
});
