// @starts-first
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { nest12 } from './support/combinations';
import { makeApplication } from './support/make-application';
import { packPackage } from './support/tarball';
import { useApplication, whatIsSeen } from './support/use-application';

const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-git-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('installed from a git URL, the package has the files of the tarball, and delivers', async () => {
  const tarball = await packPackage(folder);
  const git = (...args: string[]) => execFileSync('git', args, { cwd: tarball.source, stdio: 'pipe' });
  rmSync(join(tarball.source, 'node_modules'));
  git('init');
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--no-gpg-sign', '--message=Test');
  expect(String(git('ls-files', 'build'))).toBe('');

  const application = join(folder, 'application');
  await makeApplication(application, `git+file://${tarball.source}`, nest12('commonjs'));
  const installed = join(application, 'node_modules/nest-deliveries');
  const files = readdirSync(installed, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(installed, join(entry.parentPath, entry.name)))
    .filter((path) => !path.startsWith('node_modules/'));
  expect(files.toSorted()).toEqual(tarball.files);
  expect(await useApplication(application)).toMatchObject(whatIsSeen);
});
