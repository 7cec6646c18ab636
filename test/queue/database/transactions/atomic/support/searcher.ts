import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { type Release, spawnRelease } from '../../../../../support/releases/checkout';
import { createTestDatabase, type TestDatabase } from '../../../../../support/test-database';
import { endOf, spawnTs, type TsChildEnd } from '../../../../../support/ts-child';
import { type ClientName, clients } from './clients';
import type { Result, Search } from './search.child';

export const firstSeed = Number(process.env.TEST_SEED ?? 1);

/** Each client in both modes, and each with other programs. */
export const combinations = (Object.keys(clients) as ClientName[])
  .flatMap((client) => (['join', 'separate'] as const).map((mode) => ({ client, mode })))
  .map((combination, index) => ({ ...combination, seed: firstSeed * 100 + index }));

/** The same with emails. Each client gets both values of `standaloneCalls`, and so does each mode. */
export const combinationsWithEmails = combinations.map((combination, index) => ({
  ...combination,
  standaloneCalls: (['direct', 'transaction', 'transaction', 'direct'] as const)[index % 4]!,
}));

/** Keeps a process that searches for counterexamples. */
export const useSearcher = (): ((search: Search) => Promise<Result>) => useChild('search');

/** Keeps a process with its own database. The returned function sends it a message, and waits for the answer. */
export function useChild(name: string, release?: Release): (message: object) => Promise<any> {
  const file = `test/queue/database/transactions/atomic/support/${name}.child.ts`;
  let database: TestDatabase;
  let child: ChildProcess;
  let ended: Promise<TsChildEnd>;
  beforeAll(async () => {
    database = await createTestDatabase({ empty: true });
    const options = { args: [database.url] };
    child = release ? spawnRelease(release, file, options) : spawnTs(file, options);
    ended = endOf(child);
  });
  afterAll(async () => {
    child.kill('SIGKILL');
    await ended;
    await database.drop();
  });
  return (message) => {
    child.send(message);
    return Promise.race([
      once(child, 'message').then(([answer]) => answer),
      ended.then(({ stderr }) => Promise.reject(new Error(`${file} has crashed: ${stderr}`))),
    ]);
  };
}
