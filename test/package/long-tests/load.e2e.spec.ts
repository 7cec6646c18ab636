// The long tests run once a week. These tests notice at once when a change has left one of them behind.
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { endOf, spawnTs } from '../../support/ts-child';

const root = join(__dirname, '../../..');
const sources = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts') && !path.includes('node_modules'))
  .map((path) => join('test', path));
const longFiles = sources.filter((path) => path.endsWith('.long.spec.ts'));
const scripts = sources.filter((path) => /\.(child|hosted)\.ts$/.test(path));

/** Writes a file for each way to go stale, which shows that the check notices it. */
function writeStaleFiles(): string[] {
  const contents = {
    'moved.spec.ts': `import { gone } from './gone';\nit('runs', gone);`,
    'renamed.spec.ts': `import { gone } from 'nest-deliveries';\nit('runs', () => gone());`,
    'throws.spec.ts': `describe.each([1])('a block', () => JSON.parse('{'));`,
    'empty.spec.ts': `describe('a block', () => {});`,
  };
  mkdirSync(join(root, '.data/stale'), { recursive: true });
  return Object.entries(contents).map(([name, content]) => {
    writeFileSync(join(root, '.data/stale', name), content);
    return `.data/stale/${name}`;
  });
}

it('each long file loads and declares a test, and each name that it or a script imports exists', async () => {
  const args = [...longFiles, ...scripts, ...writeStaleFiles()];
  const child = spawnTs('test/package/long-tests/load.child.ts', { args, env: { TEST_LONG: '1' } });
  const failed = endOf(child).then(({ stderr }) => Promise.reject(new Error(stderr)));
  const [problems] = await Promise.race([once(child, 'message'), failed]);

  expect(longFiles).toContain('test/releases/large-upgrade.long.spec.ts');
  expect(problems).toEqual({
    '.data/stale/moved.spec.ts': expect.stringContaining("Cannot find module './gone'"),
    '.data/stale/renamed.spec.ts': 'Error: nest-deliveries exports no gone.',
    '.data/stale/throws.spec.ts': expect.stringContaining('SyntaxError'),
    '.data/stale/empty.spec.ts': 'Error: It declares no test.',
  });
});

it('each script that a test names by its path exists', () => {
  const missing = sources.flatMap((source) => {
    const paths = readFileSync(join(root, source), 'utf8').match(/(?<=')test\/[\w./-]+\.child\.ts(?=')/g) ?? [];
    return paths.filter((path) => !existsSync(join(root, path))).map((path) => `${source}: ${path}`);
  });
  expect(missing).toEqual([]);
});
