// Random programs: what resolved is stored, nothing else is, and no connection stays in a transaction. TEST_SEED chooses other programs.
import { combinationsWithEmails, useSearcher } from './support/searcher';

const search = useSearcher();
const count = 5;
// The long run has the mode `separate` with every client.
const chosen = combinationsWithEmails.filter(
  ({ client, mode }) => mode === 'join' || client === 'TypeORM' || client === 'typeorm-transactional',
);

it.each(chosen)('stores all or nothing with $client in the mode $mode (seed $seed)', async (combination) => {
  expect(await search({ ...combination, count })).toEqual({ ran: count });
});
