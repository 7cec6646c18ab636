import { longOnly } from '../../support/long-run';
import { lastRelease } from '../../support/releases/checkout';
import { type StartOld, useRelease } from '../../support/releases/release-process';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { programs } from './set-ups.hosted';

describe.each(['today', ...longOnly(lastRelease)] as const)('%s', (release) => {
  const start = useRelease(release);
  let database: TestDatabase;
  let hosted: Awaited<ReturnType<StartOld>>;
  beforeAll(async () => {
    database = await createTestDatabase({ empty: true });
    hosted = await start('../same-program/set-ups.hosted.ts', [database.url]);
  });
  afterAll(() => database.drop());

  it.each(Object.entries(programs))('gives the right result for %s', async (name, { kept }) => {
    expect(await hosted.ask(name)).toEqual(kept);
  });
});
