import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { page } from './page';
import type { Result } from './result';

const docs = join(__dirname, '../../../../../docs');

/**
 * Writes the page and the result that it is made from; a test renders it again.
 *
 * @returns The written files
 */
export function writeDocs(result: Result): string[] {
  const files = [join(docs, 'reference/benchmarks.md'), join(docs, 'performance/result.json')] as const;
  writeFileSync(files[0], page(result));
  writeFileSync(files[1], JSON.stringify(result));
  const root = join(docs, '..');
  execFileSync('npm', ['run', '--silent', 'format', ...files], { cwd: root });
  return files.map((file) => relative(root, file));
}
