// @starts-first
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { nest12 } from './support/combinations';
import { installPnpm } from './support/install-pnpm';
import { makeApplication } from './support/make-application';
import { copyRepository, packPackage, type Tarball } from './support/tarball';
import { useApplication, whatIsSeen } from './support/use-application';

const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-git-'));
const repository = join(folder, 'repository');
let tarball: Tarball;

afterAll(() => rmSync(folder, { recursive: true, force: true }));

beforeAll(async () => {
  tarball = await packPackage();
  const git = (...args: string[]) => execFileSync('git', args, { cwd: repository, stdio: 'pipe' });
  copyRepository(repository);
  git('init');
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--no-gpg-sign', '--message=Test');
});

function installedFiles(application: string): string[] {
  const installed = join(application, 'node_modules/nest-deliveries');
  return readdirSync(installed, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(installed, join(entry.parentPath, entry.name)))
    .filter((path) => !path.startsWith('node_modules/'))
    .toSorted();
}

test('installed from a git URL with npm, the package has the files of the tarball, and delivers', async () => {
  const application = join(folder, 'with-npm');
  await makeApplication(application, `git+file://${repository}`, nest12('esm'));
  expect(installedFiles(application)).toEqual(tarball.files);
  expect(await useApplication(application)).toMatchObject(whatIsSeen);
});

// Each build from git installs all development dependencies, so only package.long.spec.ts tries further versions.
test('the lines of the manual do the same with pnpm 10', async () => {
  const pnpm = await installPnpm(join(folder, 'pnpm'), '10');
  const application = join(folder, 'with-pnpm');
  await makeApplication(application, `git+file://${repository}`, { ...nest12('commonjs'), locked: false }, pnpm);
  expect(installedFiles(application)).toEqual(tarball.files);
  expect(await useApplication(application)).toMatchObject(whatIsSeen);
});
