import { useApp } from '../../support/fixture';
import { isLongRun } from '../../support/long-run';
import { useRelease } from '../../support/releases/release-process';
import { createTestDatabase } from '../../support/test-database';
import { programs, start } from './rollbacks.hosted';

const fixture = useApp({ database: 'shared' });

describe("today's code", () => {
  const hosted = fixture.share(async () => {
    const started = await start(['today', fixture.database.url]);
    fixture.onCleanup(() => started.stop());
    return started;
  });

  it.each(Object.entries(programs))('gives the right result for %s', async (name, { kept }) => {
    expect(await hosted().answer(name)).toEqual(kept);
  });
});

if (isLongRun) {
  describe('2.0.0', () => {
    const startOld = useRelease('2.0.0');
    const hosted = fixture.share(async () => {
      const database = await createTestDatabase({ empty: true });
      fixture.onCleanup(() => database.drop());
      return await startOld(require.resolve('./rollbacks.hosted'), [database.url]);
    });

    it.each(Object.entries(programs))('gives the same result for %s', async (name, { kept }) => {
      expect(await hosted().ask(name)).toEqual(kept);
    });
  });
}
