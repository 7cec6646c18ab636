// Runs groups of long tests, and prints the time of each. test/README.md says which change needs which group.
//
//   npm run test:long -- workers cost   these groups, one after the other
//   npm run test:long -- all            every group, which takes hours
import { spawnSync } from 'node:child_process';
import { findLongSpecs, groupOf, pathsByGroup, runsAlone } from '../test/support/long-specs.cjs';

const allGroups = [...Object.keys(pathsByGroup), 'mutants'];
const given = process.argv.slice(2);
const groups = given.includes('all') ? allGroups : given;
const unknown = given.filter((name) => name !== 'all' && !allGroups.includes(name));
if (given.length === 0 || unknown.length > 0) {
  const problem = unknown.length > 0 ? `There is no group "${unknown[0]}".` : 'Name a group.';
  console.error(`${problem} The groups are ${allGroups.join(', ')}. Pass "all" to run each of them.`);
  process.exit(1);
}

const ungrouped = findLongSpecs().filter((file) => groupOf(file) === undefined);
if (ungrouped.length > 0) {
  console.error(`No group runs ${ungrouped.join(', ')}. Add the folder to test/support/long-specs.cjs.`);
  process.exit(1);
}

function passes(args, variables = {}) {
  return spawnSync(process.execPath, args, { stdio: 'inherit', env: { ...process.env, ...variables } }).status === 0;
}

function specsPass(specs, workers) {
  // With paths as arguments, Jest's workers would share one server, which changes the costs that they count.
  const variables = { TEST_LONG: '1', TEST_LONG_SPECS: specs.join(',') };
  const args = ['node_modules/jest/bin/jest.js', `--maxWorkers=${workers}`];
  return specs.length === 0 || passes(args, variables);
}

function groupPasses(group) {
  if (group === 'mutants') return passes(['scripts/test-mutants.mjs']);
  const specs = findLongSpecs().filter((file) => groupOf(file) === group);
  const together = specs.filter((file) => !runsAlone(file));
  return [specsPass(together, 3), specsPass(specs.filter(runsAlone), 1)].every(Boolean);
}

const results = groups.map((group) => {
  const startedAtMs = performance.now();
  const hasPassed = groupPasses(group);
  return { group, hasPassed, seconds: Math.round((performance.now() - startedAtMs) / 1_000) };
});
for (const { group, hasPassed, seconds } of results) {
  console.log(`The group ${group} ${hasPassed ? 'passed' : 'FAILED'} in ${seconds} s.`);
}
process.exitCode = results.every(({ hasPassed }) => hasPassed) ? 0 : 1;
