// Only the long run tries the mutants. These tests notice at once when a change leaves one behind.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

const root = join(__dirname, '../../..');
const { findStaleMutants } = require('../../../scripts/mutate.cjs');

it('the file, the texts and the test of each mutant exist; otherwise, update test/race-mutants.mjs', () => {
  // Jest can't import an ES module on every supported Node.
  const script = `import('./test/race-mutants.mjs').then(({ mutants }) => console.log(JSON.stringify(mutants)))`;
  const mutants = JSON.parse(execFileSync(process.execPath, ['--eval', script], { cwd: root, encoding: 'utf8' }));

  expect(mutants).not.toEqual([]);
  expect(findStaleMutants(mutants, root)).toEqual([]);
});

it.each([
  [{ file: 'moved.ts' }, "moved.ts doesn't exist"],
  [{ test: 'moved.spec.ts' }, "moved.spec.ts doesn't exist"],
  [{ test: 'test/releases/large-upgrade.long.spec.ts' }, 'is a long test'],
  [{ changes: [['"name": "other"', '']] }, 'package.json no longer contains "name": "other"'],
])('reports a mutant with %j', (change, problem) => {
  const test = 'test/package/structure/mutants.spec.ts';
  const mutant = { rule: 'A rule', file: 'package.json', test, changes: [['{ "name":', '']], ...change };

  expect(findStaleMutants([mutant], root)).toEqual([expect.stringContaining(problem)]);
});
