// The random programs again, with events for handlers, which are recorded with their lease.
import { combinations, useSearcher } from './support/searcher';
import { isLongRun } from '../../../../support/long-run';

const search = useSearcher();
const count = isLongRun ? 100 : 12;

/** Both drivers, a client that hides its connection, and a transaction package. */
const clientsInCi = ['pg', 'TypeORM', 'Postgres.js', 'Prisma', 'typeorm-transactional'];

// Only the mode `join` has savepoints.
it.each(combinations.filter(({ client, mode }) => isLongRun || (mode === 'join' && clientsInCi.includes(client))))(
  'runs a handler exactly for the events that committed, with $client in the mode $mode (seed $seed)',
  async (combination) => {
    const { fromMemory, ...result } = await search({ ...combination, count, toHandlers: true });
    expect(result).toEqual({ ran: count });
    expect(fromMemory).toBeGreaterThan(0);
  },
);
