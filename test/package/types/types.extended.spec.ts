import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const root = join(__dirname, '../../..');

const sourcesIn = (folder: string) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.includes('node_modules'))
    .map((path) => join(root, folder, path));

/** The compiler's errors for these files and what they import. */
function errorsOf(files: string[]) {
  const folder = join(root, '.data/types');
  const config = join(folder, 'tsconfig.json');
  mkdirSync(folder, { recursive: true });
  const include = [join(root, 'src/**/*.d.ts')];
  writeFileSync(
    config,
    JSON.stringify({ extends: join(root, 'tsconfig.json'), compilerOptions: { incremental: false }, include, files }),
  );
  const tsc = join(root, 'node_modules/.bin/tsc');
  const { status, stdout, stderr } = spawnSync(tsc, ['--noEmit', '--checkers', '1', '-p', config], {
    encoding: 'utf8',
  });
  return { status, output: stdout + stderr };
}

// One run of the compiler checks both, because most of its time goes into the libraries and their dependencies.
test('the code of the guides and of generated channels compiles, and type tests have just the expected errors', () => {
  const examples = [...sourcesIn('test/docs'), ...sourcesIn('templates')].filter((path) => !path.endsWith('.spec.ts'));
  const typeTests = sourcesIn('test').filter((path) => /^\s*\/\/ @ts-expect-error/m.test(readFileSync(path, 'utf8')));
  expect(examples.length).toBeGreaterThan(20);
  expect(typeTests).toContain(join(root, 'test/webhooks/types.ts'));
  expect(errorsOf([...examples, ...typeTests])).toEqual({ status: 0, output: '' });
});
