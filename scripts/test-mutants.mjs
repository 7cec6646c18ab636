// Breaks the rules in test/race-mutants.mjs one at a time, in a copy of the tree, and checks that a test notices.
//
//   npm run test:mutants           all of them
//   npm run test:mutants -- lane   only those with "lane" in their rule
import { spawn } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { mutants } from '../test/race-mutants.mjs';
import { findStaleMutants, mutate } from './mutate.cjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const require = createRequire(import.meta.url);
require('./ts-hook.cjs');
const { startTestServer } = require('./test-server/test-server.ts');

/** More than two cores can run, since the tests mostly wait. */
const copies = 4;
/** In ms. A mutant may make tests wait until their own timeouts. */
const patience = 600_000;

const wanted = process.argv[2] ?? '';
const chosen = mutants.filter(({ rule }) => rule.toLowerCase().includes(wanted.toLowerCase()));
const tests = new Set(chosen.map(({ test }) => test));
const problems = [];

const stale = findStaleMutants(chosen, root);
if (stale.length > 0) {
  console.log(stale.join('\n'));
  process.exit(1);
}

const server = await startTestServer();
const folders = await Promise.all(Array.from({ length: copies }, copyTree));
try {
  await inParallel([...tests], async (test, folder) => {
    const { failed, passed, message } = await run(test, folder);
    if (failed > 0 || passed === 0) problems.push(`${test} fails without a mutant.\n${message}`);
  });
  if (problems.length === 0) await inParallel(chosen, tryMutant);
} finally {
  await Promise.all(folders.map((folder) => rm(folder, { recursive: true, force: true })));
  await server.stop();
}
console.log(problems.length === 0 ? `${chosen.length} mutants, all noticed.` : problems.join('\n'));
process.exitCode = problems.length === 0 && chosen.length > 0 ? 0 : 1;

async function copyTree() {
  const folder = await mkdtemp(join(tmpdir(), 'nest-deliveries-mutants-'));
  const left = ['node_modules', 'dist', 'build', 'coverage', '.git', '.data'];
  await cp(root, folder, { recursive: true, filter: (path) => !left.includes(relative(root, path)) });
  // Some tests run an earlier release from git.
  for (const shared of ['node_modules', '.git']) await symlink(join(root, shared), join(folder, shared));
  return folder;
}

async function tryMutant({ rule, file, changes, test }, folder) {
  const path = join(folder, file);
  const original = await readFile(path, 'utf8');
  await writeFile(path, mutate(original, changes));
  const { failed, passed } = await run(test, folder);
  await writeFile(path, original);
  console.log(`${String(failed).padStart(4)} failed, ${String(passed).padStart(3)} passed: ${rule}`);
  if (failed === 0) problems.push(`"${rule}": ${test} doesn't notice.`);
  // For example invalid SQL, which proves nothing about the rule.
  if (passed === 0) problems.push(`"${rule}": no test of ${test} passes.`);
}

async function run(test, folder) {
  const output = join(folder, 'results.json');
  const args = [
    'node_modules/jest/bin/jest.js',
    '--runInBand',
    '--forceExit',
    '--env=./test/support/until-failure.cjs',
    '--json',
    `--outputFile=${output}`,
    test,
  ];
  const env = { ...process.env, TEST_DATABASE_URL: server.url };
  const child = spawn(process.execPath, args, { cwd: folder, env, stdio: 'ignore', timeout: patience });
  await new Promise((resolve) => child.once('close', resolve));
  const {
    numFailedTests: failed,
    numPassedTests: passed,
    testResults,
  } = JSON.parse(await readFile(output, 'utf8').catch(() => '{}'));
  await rm(output, { force: true });
  return { failed: failed ?? 0, passed: passed ?? 0, message: testResults?.[0]?.message ?? '' };
}

/** Each copy of the tree takes the next item when it has finished the previous one. */
async function inParallel(items, work) {
  const queue = [...items];
  await Promise.all(
    folders.map(async (folder) => {
      for (let item = queue.shift(); item !== undefined; item = queue.shift()) await work(item, folder);
    }),
  );
}
