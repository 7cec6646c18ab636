import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { load } from 'js-yaml';
import { checkout, lastRelease } from '../releases/checkout';
import { namesIn, neededRules, type RuleGroup } from './needed-rules';

const rulesIn = (root: string): string => join(root, 'docs/observability/alert-rules.yml');

export const todaysRules = rulesIn(join(__dirname, '../../..'));

const readGroups = (file: string): RuleGroup[] => (load(readFileSync(file, 'utf8')) as { groups: RuleGroup[] }).groups;

interface QueryTest {
  readonly interval: string;
  readonly input_series: readonly { readonly series: string }[];
  readonly promql_expr_test: readonly { readonly expr: string }[];
}

/** @returns promtool's complaint, or nothing if the rules pass these tests */
export const testRules = (promtool: string, tests: readonly object[], rules = todaysRules): string =>
  runTests(promtool, tests, readGroups(rules));

/** Like {@link testRules}, but faster, because it leaves out the rules and series on which the queries don't depend. */
export function testQueries(promtool: string, test: QueryTest, rules = todaysRules): string {
  const queries = test.promql_expr_test.map(({ expr }) => expr).join('\n');
  const groups = neededRules(readGroups(rules), queries);
  const read = new Set([queries, ...groups.flatMap((group) => group.rules.map(({ expr }) => expr))].flatMap(namesIn));
  const input_series = test.input_series.filter(({ series }) => read.has(namesIn(series)[0]!));
  return runTests(promtool, [{ ...test, input_series }], groups);
}

function runTests(promtool: string, tests: readonly object[], groups: readonly RuleGroup[]): string {
  const folder = mkdtempSync(join(tmpdir(), 'alerts-'));
  const file = join(folder, 'test.yml');
  const rules = join(folder, 'rules.yml');
  writeFileSync(rules, JSON.stringify({ groups }));
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  // Fewer garbage collections on one thread take less CPU time.
  const env = { ...process.env, GOGC: '400', GOMAXPROCS: '1' };
  const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', file], { encoding: 'utf8', env });
  rmSync(folder, { recursive: true });
  return status === 0 ? '' : `promtool: ${stdout}${stderr}`;
}

/** The rules of the last release, which a team may keep after an upgrade. */
export const rulesOfRelease = (): string => rulesIn(checkout(lastRelease));
