// Runs the commands that prepare a release on a copy of the files that they change.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import manifest from '../../../package.json';

const root = join(__dirname, '../../..');
const patterns = ['README.md', 'docs/*.md', 'examples/*.md', '*alert-rules*.yml', '*package*.json', '*/versions.ts'];
const files = String(execFileSync('git', ['ls-files', ...patterns], { cwd: root }))
  .trim()
  .split('\n');
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-edits-'));
  for (const file of files) cpSync(join(root, file), join(folder, file));
});
afterEach(() => rmSync(folder, { recursive: true }));

const read = (file: string) => readFileSync(join(folder, file), 'utf8');
const changedFiles = () => files.filter((file) => read(file) !== readFileSync(join(root, file), 'utf8'));
const run = (script: string, ...args: string[]) =>
  spawnSync(process.execPath, [join(root, 'scripts/release', script), ...args], { cwd: folder, encoding: 'utf8' });

it('release:version sets the version of the package, its source and the examples', () => {
  expect(run('set-version.mjs', 'v7.1.0-rc.1')).toMatchObject({ status: 0 });

  const lock = JSON.parse(read('package-lock.json'));
  const versions = [JSON.parse(read('package.json')).version, lock.version, lock.packages[''].version];
  expect(versions).toEqual(Array(3).fill('7.1.0-rc.1'));
  expect(read('package-lock.json').match(/7\.1\.0-rc\.1/g)).toHaveLength(2);
  expect(read('libs/options/src/versions.ts')).toContain("libraryVersion = '7.1.0-rc.1';");
  expect(JSON.parse(read('examples/shop-prisma/package.json')).dependencies['nest-deliveries']).toBe('^7.1.0-rc.1');
});

it.each([
  ['set-version.mjs', '7.1'],
  ['first-release.mjs', 'acme'],
])('%s refuses %s, and changes nothing', (script, argument) => {
  expect(run(script, argument)).toMatchObject({ status: 1, stderr: expect.stringContaining(`got "${argument}"`) });
  expect(changedFiles()).toEqual([]);
});

describe('release:first', () => {
  const isReleased = 'repository' in manifest;

  it.each(['acme/outbox.js', 'https://github.com/acme/outbox.js.git'])(
    'leaves pages that install the package by its name, and runs only once (%s)',
    (repository) => {
      expect(run('first-release.mjs', repository)).toMatchObject({ status: isReleased ? 1 : 0 });

      expect(files.filter((file) => file.endsWith('.md') && /on npm|npm pack\b|\.tgz/.test(read(file)))).toEqual([]);
      expect(read('README.md')).toContain('\nnpm install nest-deliveries\n');
      expect(read('docs/guide/install.md')).toContain('\nnpm install nest-deliveries @nestjs/config');
      const [, url] = /^git\+(https:\/\/github\.com\/.+)\.git$/.exec(JSON.parse(read('package.json')).repository.url)!;
      expect(read('docs/observability/alert-rules.yml')).toContain(`'${url}/blob/main/docs/operations/runbooks.md#`);
      expect(run('first-release.mjs', repository).stderr).toContain('Only the first release needs this.');
    },
  );

  it('changes no file if it misses a passage', () => {
    writeFileSync(join(folder, 'examples/shop-typeorm/README.md'), 'Rewritten.');

    expect(run('first-release.mjs', 'acme/outbox')).toMatchObject({ status: 1 });
    expect(changedFiles()).toEqual(['examples/shop-typeorm/README.md']);
  });
});
