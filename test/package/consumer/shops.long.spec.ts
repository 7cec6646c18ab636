// @starts-first
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createTestDatabase } from '../../support/test-database';
import { packPackage, root, type Tarball } from './support/tarball';

const run = promisify(execFile);

let folder: string;
let tarball: Tarball;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-shops-'));
  tarball = await packPackage();
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test.each(['shop-typeorm', 'shop-prisma'])('the example %s works after npm install', async (name) => {
  const cwd = join(folder, name);
  cpSync(join(root, 'examples', name), cwd, { recursive: true });
  await run('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', tarball.path], { cwd });
  const database = await createTestDatabase({ empty: true });
  // Its own tests send an order, find it by its id, and ask the health check.
  const { stdout } = await run('npm', ['test'], { cwd, env: { ...process.env, DATABASE_URL: database.url } });
  expect(stdout).toMatch(/^(#|ℹ) pass 3$/m);
  await database.drop();
});
