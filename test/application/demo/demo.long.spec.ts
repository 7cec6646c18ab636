// @starts-first
import { join } from 'node:path';
import { runTs } from '../../support/ts-child';

const preloads = ['../../../scripts/ts-hook.cjs', 'hide-postgres.cjs'].map(
  (file) => `--require ${join(__dirname, file)}`,
);

it.each([
  ['DATABASE_URL', process.env.TEST_PG_ADMIN_URL],
  ['PGlite', undefined],
])('the demo succeeds with %s', async (database, url) => {
  const env = {
    DATABASE_URL: url,
    // Its replicas run in their own processes.
    NODE_OPTIONS: `--enable-source-maps ${preloads.join(' ')}`,
  };
  const { code, stdout, stderr } = await runTs('src/demo/main.ts', { env });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toContain(`Database: ${database}`);
  expect(stdout).toContain('Success after');
});
