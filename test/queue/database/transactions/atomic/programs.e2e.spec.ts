// Random programs: what resolved is stored, nothing else is, and no connection stays in a transaction. TEST_SEED chooses other programs.
import { isLongRun } from '../../../../support/long-run';
import { combinationsWithEmails, useSearcher } from './support/searcher';

const search = useSearcher();
const count = 5;
const inBothModes: string[] = ['TypeORM', 'typeorm-transactional'];
// `../clients` has the contract of each client.
const joinedInCi: string[] = ['pg', 'Prisma', 'nestjs-cls with Prisma'];
// The long file has the mode `separate` with every client.
const chosen = combinationsWithEmails.filter(
  ({ client, mode }) => inBothModes.includes(client) || (mode === 'join' && (isLongRun || joinedInCi.includes(client))),
);

it.each(chosen)('stores all or nothing with $client in the mode $mode (seed $seed)', async (combination) => {
  expect(await search({ ...combination, count })).toEqual({ ran: count });
});
