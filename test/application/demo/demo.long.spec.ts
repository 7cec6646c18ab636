// @starts-first
import { join } from 'node:path';
import { runTs } from '../../support/ts-child';

it('the demo succeeds', async () => {
  const env = {
    DATABASE_URL: process.env.TEST_PG_ADMIN_URL,
    // Its replicas run in their own processes.
    NODE_OPTIONS: `--enable-source-maps --require ${join(__dirname, '../../support/ts-hook.cjs')}`,
  };
  const { code, stdout, stderr } = await runTs('src/demo/main.ts', { env });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toContain('Success after');
});
