// Runs the release's scripts in a tiny package, whose build and tests are shell commands.
import { execSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { scripts } from '../../../package.json';
import { longOnly } from '../../support/long-run';

const commit = 'git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q -m change';
const tarball = '.data/release/tiny-1.0.0.tgz';
let folder: string;

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-release-'))));
afterEach(() => rmSync(folder, { recursive: true }));

const write = (path: string, text: string) => writeFileSync(join(folder, path), text, { mode: 0o755 });

function commitProject({ build = 'mkdir build && date > build/index.js', ci = 'true', longTests = 'true' } = {}): void {
  cpSync(join(__dirname, '../../../scripts/release'), join(folder, 'scripts/release'), { recursive: true });
  mkdirSync(join(folder, '.ci'));
  write('.ci/run', `#!/bin/sh\n${ci}\n`);
  write('long-tests', `#!/bin/sh\n${longTests}\n`);
  write('.gitignore', '.data\nbuild\nnode_modules\n');
  const identity = { name: 'tiny', version: '1.0.0' };
  const manifest = {
    ...identity,
    // Whatever a test gets wrong, npm refuses to publish such a package.
    private: true,
    files: ['build'],
    exports: { '.': { default: './build/index.js' }, './package.json': './package.json' },
    scripts: {
      prepublishOnly: scripts.prepublishOnly,
      'build:package': build,
      'test:extended': 'true',
      'test:long': './long-tests',
    },
  };
  write('package.json', JSON.stringify(manifest));
  write('package-lock.json', JSON.stringify({ ...identity, lockfileVersion: 3, packages: { '': identity } }));
  execSync(`git init -q && git add . && ${commit}`, { cwd: folder });
}

const run = (command: string, env = {}) =>
  spawnSync(command, { shell: true, cwd: folder, encoding: 'utf8', env: { ...process.env, ...env } });
const check = (env = {}) => run(scripts['release:check'], env);

it('leaves the very tarball that both kinds of tests have got, also if npm ignores scripts', () => {
  commitProject({ ci: 'cp "$TEST_TARBALL" .data/ci.tgz', longTests: 'cp "$TEST_TARBALL" ".data/$1.tgz"' });

  const { status, stdout } = check({ npm_config_ignore_scripts: 'true' });

  expect([status, stdout]).toEqual([0, expect.stringContaining(`The tested package is ./${tarball}`)]);
  expect(stdout).toMatch(
    /\d s {2}\.ci\/run\n +\d+ s {2}npm run test:extended\n +\d+ s {2}npm run test:long -- release\n/,
  );
  const bytesOf = (path: string) => readFileSync(join(folder, path));
  expect([bytesOf('.data/ci.tgz'), bytesOf('.data/release.tgz')]).toEqual([bytesOf(tarball), bytesOf(tarball)]);
  expect(run(`tar -tzf ${tarball}`).stdout).toContain('package/build/index.js');
});

type Failure = [when: string, commands: Parameters<typeof commitProject>[0], reason: string];

it.each<Failure>([
  ['the tarball lacks the build', { build: 'true', ci: 'false' }, 'lacks these files of the build:\nbuild/index.js'],
  ['CI fails', { ci: 'false' }, '".ci/run" failed'],
  ['a file changes during the tests', { ci: 'touch late.ts' }, 'late.ts'],
  ...longOnly<Failure>(
    ['the long tests fail', { longTests: 'false' }, '"npm run test:long -- release" failed'],
    ['the commit changes during the tests', { ci: `${commit} --allow-empty` }, 'another one is checked out now'],
  ),
])('leaves no tarball if %s', (_, commands, reason) => {
  commitProject(commands);

  expect(check()).toMatchObject({ status: 1, stderr: expect.stringContaining(reason) });
  expect(existsSync(join(folder, tarball))).toBe(false);
});

it('refuses uncommitted changes before it builds, and deletes the tarball of an earlier check', () => {
  commitProject({ build: 'false' });
  mkdirSync(join(folder, '.data/release'), { recursive: true });
  write(tarball, '');
  write('draft.ts', '');

  expect(check()).toMatchObject({ status: 1, stderr: expect.stringContaining('draft.ts') });
  expect(existsSync(join(folder, tarball))).toBe(false);
});

it('the hook that npm runs before it publishes a folder refuses, and names the check', () => {
  commitProject();

  expect(run('npm run prepublishOnly')).toMatchObject({ status: 1, stderr: expect.stringContaining('release:check') });
});
