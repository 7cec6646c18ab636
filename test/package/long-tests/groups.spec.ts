import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';

const { findLongSpecs, groupOf, pathsByGroup } = require('../../support/long-specs.cjs');
const root = join(__dirname, '../../..');
const read = (path: string) => readFileSync(join(root, path), 'utf8');
const specs: string[] = findLongSpecs();
const groups = [...Object.keys(pathsByGroup), 'mutants'];

it('the long specs are the long files and the specs with further cases', () => {
  expect(specs).toContain('test/releases/large-upgrade.long.spec.ts');
  expect(specs).toContain('test/releases/upgrade.slow.spec.ts');
  expect(specs).not.toContain('test/releases/frozen-migrations.spec.ts');
});

it('each long spec is in a group, and a longer path goes before a shorter one', () => {
  expect(specs.filter((spec) => groupOf(spec) === undefined)).toEqual([]);
  expect(groupOf('test/releases/large-upgrade.long.spec.ts')).toBe('release');
  expect(groupOf('test/releases/upgrade.slow.spec.ts')).toBe('upgrades');
  expect(groupOf('test/new-library/load.long.spec.ts')).toBeUndefined();
});

it('each path of a group is listed once, and leads to a long spec', () => {
  const paths = Object.values<string[]>(pathsByGroup).flat();
  expect(paths).toEqual([...new Set(paths)]);
  expect(paths.filter((path) => !specs.some((spec) => spec.startsWith(`test/${path}`)))).toEqual([]);
});

it('the weekly workflow runs every group, and the recipes say when each is needed', () => {
  const workflow = load(read('.github/workflows/long.yml')) as any;
  expect(workflow.jobs.test.strategy.matrix.group).toEqual(groups);
  const section = read('test/recipes.md').split('## The long tests')[1]!.split('\n## ')[0]!;
  expect([...section.matchAll(/^\| `(\w+)`/gm)].map(([, group]) => group)).toEqual(groups);
});

it.each([
  [[], 'Name a group.'],
  [['workers', 'wrokers'], 'There is no group "wrokers".'],
])('the command refuses %j, and lists the groups', (args, problem) => {
  const { status, stderr } = spawnSync(process.execPath, ['scripts/test-long.mjs', ...args], { cwd: root });
  expect([status, String(stderr)]).toEqual([1, expect.stringContaining(`${problem} The groups are release, `)]);
});
