import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isMissing } from '../../support/find-program';
import { newerNode } from '../../support/newer-node';

// From Node 22 on, `fetch` can't use every dispatcher of the package undici, which shares a global with it.
const node = newerNode(22);
const withNode = isMissing('Node 22 or micromamba', node, "the application's fetch") ? describe.skip : describe;

withNode('the first webhook of a process', () => {
  it.each(['no dispatcher', 'own dispatcher'])('leaves fetch as it was, with %s', async (setUp) => {
    const args = [
      '--require',
      require.resolve('../../../scripts/ts-hook.cjs'),
      join(__dirname, 'fetch.child.ts'),
      setUp,
    ];
    const { stdout } = await promisify(execFile)(node!, args);
    expect(JSON.parse(stdout)).toEqual({ webhook: 'responded', own: 204, isUnchanged: true });
  });
});
