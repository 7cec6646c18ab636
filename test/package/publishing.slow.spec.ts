import { execSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { scripts } from '../../package.json';

const commit = 'git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q -m change';
let folder: string;

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-publishing-'))));
afterEach(() => rmSync(folder, { recursive: true }));

/** Creates a repository with our `prepublishOnly`, whose long tests are the given shell command. */
function commitProject(longTests: string): void {
  const script = 'scripts/before-publish.mjs';
  cpSync(join(__dirname, '../..', script), join(folder, script));
  const manifest = { scripts: { prepublishOnly: scripts.prepublishOnly, build: 'true', 'test:long': longTests } };
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  execSync(`git init -q && git add . && ${commit}`, { cwd: folder });
}

function runHook(...flags: string[]): { status: number | null; stderr: string } {
  return spawnSync('npm', ['run', 'prepublishOnly', ...flags], { cwd: folder, encoding: 'utf8' });
}

it('allows publishing after the long tests, which run without its flags', () => {
  commitProject('test -z "$npm_config_tag$npm_config_dry_run"');
  expect(runHook('--tag=next', '--dry-run').status).toBe(0);
});

it.each([
  ['the long tests fail', 'false', '"npm run test:long" failed'],
  ['a file changes during the tests', 'touch late.ts', 'late.ts'],
  ['the commit changes during the tests', `${commit} --allow-empty`, 'another one is checked out now'],
])('refuses to publish if %s', (_, longTests, reason) => {
  commitProject(longTests);
  expect(runHook()).toMatchObject({ status: 1, stderr: expect.stringContaining(reason) });
});

it('refuses uncommitted changes before it runs the tests', () => {
  commitProject('false');
  writeFileSync(join(folder, 'draft.ts'), '');
  expect(runHook()).toMatchObject({ status: 1, stderr: expect.stringContaining('draft.ts') });
});
