import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { grantsScript } from '../../libs/queue/src';

/** The pages about rights in earlier releases. */
const pages = ['docs/operations/rights.md', 'docs/rights.md', 'docs/running.md'];

/** Returns what a release prints, or the block of SQL in the manual of one without the command `grants`. */
function blockOfRelease(marker: string, role: string, root: string): string {
  const source = join(root, 'libs/queue/src/database/rights/grants-script.ts');
  if (existsSync(source)) return printedBlock(marker, role, require(source).grantsScript);
  const page = readFileSync(pages.map((path) => join(root, path)).find(existsSync)!, 'utf8');
  return new RegExp(`<!-- ${marker}:begin -->\\s+\`\`\`sql\\n(.*?)\`\`\``, 's').exec(page)![1]!;
}

/** Returns what the command `grants` prints. `rights-of-comparing` are the statements that it prints as comments. */
function printedBlock(marker: string, role: string, print = grantsScript): string {
  const script = print('deliveries', role, marker !== 'rights').replaceAll('"', '');
  return marker === 'rights-of-comparing' ? script.match(/(?<=^-- )GRANT .*/gm)!.join('\n') : script;
}

/**
 * The GRANT statements that users are told to run, with the test's role instead of the documented one.
 *
 * @param marker `rights`, `rights-of-recording` or `rights-of-comparing`
 * @param root the folder of a release, for its grants instead of today's
 */
export const grantsOf = (marker: string, documented: string, name: string, root?: string): string[] =>
  (root === undefined ? printedBlock(marker, documented) : blockOfRelease(marker, documented, root))
    .replaceAll(/^--.*$/gm, '')
    .replaceAll(`TO ${documented}`, `TO ${name}`)
    .split(';')
    .map((grant) => grant.trim())
    .filter((grant) => grant !== '');
