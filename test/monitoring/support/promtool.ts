import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { checkout } from '../../releases/support/checkout';

const rulesIn = (root: string): string => join(root, 'docs/observability/alert-rules.yml');

export const todaysRules = rulesIn(join(__dirname, '../../..'));

/** @returns promtool's complaint, or nothing if the rules pass these tests */
export function testRules(promtool: string, tests: readonly object[], rules = todaysRules): string {
  const folder = mkdtempSync(join(tmpdir(), 'alerts-'));
  const file = join(folder, 'test.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', file], { encoding: 'utf8' });
  rmSync(folder, { recursive: true });
  return status === 0 ? '' : `promtool: ${stdout}${stderr}`;
}

/** The last rules that knew nothing of queues. */
export const rulesOfRelease = (): string => rulesIn(checkout('1.2.0'));
