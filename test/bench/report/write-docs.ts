import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { page } from './page';
import type { Result } from './result';

const root = join(__dirname, '../../../../..');

/**
 * Writes the page and the result that it is made from; a test renders the page again.
 *
 * @returns The written files
 */
export function writeDocs(result: Result): string[] {
  const contents = {
    'test/bench/benchmarks.md': page(result),
    'docs/performance/result.json': JSON.stringify(result),
  };
  for (const [file, text] of Object.entries(contents)) {
    writeFileSync(join(root, file), text);
  }
  const files = Object.keys(contents);
  execFileSync('npm', ['run', '--silent', 'format', ...files], { cwd: root });
  return files;
}
