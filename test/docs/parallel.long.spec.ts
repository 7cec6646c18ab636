import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { createTestDatabase } from '../support/test-database';

test('two Jest workers share a database with the set-up of docs/guide/testing.md', async () => {
  const database = await createTestDatabase({ empty: true });
  const config = {
    ...require('../../jest.config.cjs').projects[0],
    testRegex: 'test/docs/parallel/.*\\.child\\.ts$',
    testTimeout: 150_000,
    maxWorkers: 2,
    // Without a limit, Jest runs files that were quick last time in its own process.
    workerIdleMemoryLimit: '4GB',
  };
  try {
    await database.query('CREATE TABLE emitted (worker int)');
    const { stderr } = await promisify(execFile)(
      process.execPath,
      [require.resolve('jest/bin/jest'), '--config', JSON.stringify(config)],
      { env: { ...process.env, DATABASE_URL: database.url } },
    );

    expect(stderr).toContain('2 passed');
    expect(await database.query('TABLE emitted ORDER BY 1')).toEqual([{ worker: 1 }, { worker: 2 }]);
  } finally {
    await database.drop();
  }
});
