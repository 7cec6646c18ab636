// @starts-first
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import packageJson from '../../../package.json';
import { nest12, oldest } from './support/combinations';
import { installNode } from './support/install-node';
import { installPnpm } from './support/install-pnpm';
import { makeApplication } from './support/make-application';
import { packPackage, type Tarball } from './support/tarball';
import { useApplication, whatIsSeen } from './support/use-application';

let folder: string;
let tarball: Tarball;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-consumers-'));
  tarball = await packPackage();
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

const combinations = [nest12('commonjs'), nest12('esm'), oldest];

test.each(combinations)('$name can be built with the package, and delivers', async (combination) => {
  const application = join(folder, combination.name);
  await makeApplication(application, tarball.path, combination);
  expect(await useApplication(application)).toMatchObject(whatIsSeen);
});

// Version 11 doesn't run on Node 20.
test.each(['10', '12'])('installed with pnpm %s, the package delivers', async (major) => {
  const pnpm = await installPnpm(join(folder, `pnpm-${major}`), major);
  const application = join(folder, `with-pnpm-${major}`);
  await makeApplication(application, tarball.path, { ...nest12('commonjs'), locked: false }, pnpm);
  expect(await useApplication(application)).toMatchObject(whatIsSeen);
});

test('every entry point loads with the lowest supported version of each peer', () => {
  const names = Object.keys(packageJson.exports).map((door) => join(packageJson.name, door));
  const program = names.map((name) => `require('${name}');`).join('');
  const cwd = join(folder, oldest.name);
  expect(execFileSync(process.execPath, ['-e', program], { cwd, encoding: 'utf8' })).toBe('');
});

// Reuses the applications installed above; only the Node version changes.
test.each(['22', '24'])('all of them deliver on Node %s', async (major) => {
  const node = await installNode(join(folder, `node-${major}`), major);
  for (const { name } of combinations) {
    expect([name, await useApplication(join(folder, name), node)]).toMatchObject([name, whatIsSeen]);
  }
});
