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
