import { join } from 'node:path';
import { createTestDatabase } from '../../support/test-database';
import { runTs } from '../../support/ts-child';

/** What differs after the entry points have been used and closed, each with its reason. Loading them changes nothing. */
const remaining = {
  'Logger.logBuffer': 'Nest replaces the list whenever an application starts',
  'Logger.staticInstanceRef': "Nest's testing module installs its own logger",
};

it('leaves the process as it was, after loading, using and closing every entry point', async () => {
  const database = await createTestDatabase({ empty: true });
  const env = { DATABASE_URL: database.url };
  const { code, stdout, stderr } = await runTs(join(__dirname, 'process.child.ts'), { env });
  await database.drop();
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(JSON.parse(stdout)).toEqual({
    seen: {
      sent: Array(5).fill(expect.stringMatching(/ succeeded$/)),
      pages: [200, 200],
      hasMetrics: true,
      drained: ['succeeded'],
    },
    loaded: [],
    closed: Object.keys(remaining),
  });
});
