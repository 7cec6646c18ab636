// Shows that the right results of these programs are those of 1.5.0.
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import type { Release } from '../../support/releases/checkout';
import { type StartOld, useRelease } from '../../support/releases/release-process';
import { type ProgramName, programNames, programs } from './guesses.hosted';

function usePrograms(release: Release) {
  const start = useRelease(release);
  let database: TestDatabase;
  let hosted: Awaited<ReturnType<StartOld>>;
  beforeAll(async () => {
    database = await createTestDatabase({ empty: true });
    hosted = await start('../same-program/guesses.hosted.ts', [database.url]);
  });
  afterAll(() => database.drop());
  return (name: ProgramName) => hosted.ask<object>(name);
}

describe('1.5.0', () => {
  const run = usePrograms('1.5.0');
  // That release always waited for the application's pool.
  const differences: Partial<Record<ProgramName, object>> = {
    'a rollback of 200 emails, without standaloneCalls': { 'some are stored': false, warnings: 0 },
    '30 transactions that send emails, with a bound wrapper around obtainMasterConnection': { 'all end': false },
  };

  it.each(programNames)('differs only as intended for %s', async (name) => {
    expect(await run(name)).toEqual({ ...programs[name].right, ...differences[name] });
  });
});
