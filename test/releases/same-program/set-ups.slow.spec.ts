import { longOnly } from '../../support/long-run';
import { type StartOld, useRelease } from '../../support/releases/release-process';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { programs } from './set-ups.hosted';

describe.each(['today', ...longOnly('1.7.0')] as const)('%s', (release) => {
  const start = useRelease(release);
  let database: TestDatabase;
  let hosted: Awaited<ReturnType<StartOld>>;
  beforeAll(async () => {
    database = await createTestDatabase({ empty: true });
    hosted = await start('../same-program/set-ups.hosted.ts', [database.url]);
  });
  afterAll(() => database.drop());

  it.each(Object.entries(programs))('gives the result of 1.7.0 for %s', async (name, { kept }) => {
    expect(await hosted.ask(name)).toEqual(kept);
  });
});
