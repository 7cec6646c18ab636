import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { grantsScript } from '../../libs/queue/src';

/** The pages about rights in earlier releases. */
const pages = ['docs/operations/rights.md', 'docs/rights.md', 'docs/running.md'];

/** Returns a block of SQL in the manual of a release. */
function blockOfRelease(marker: string, root: string): string {
  const page = readFileSync(pages.map((path) => join(root, path)).find(existsSync)!, 'utf8');
  return new RegExp(`<!-- ${marker}:begin -->\\s+\`\`\`sql\\n(.*?)\`\`\``, 's').exec(page)![1]!;
}

/** Returns what the command `grants` prints. `rights-of-comparing` are the statements that it prints as comments. */
function blockOfToday(marker: string, role: string): string {
  const script = grantsScript('deliveries', role, marker !== 'rights').replaceAll('"', '');
  return marker === 'rights-of-comparing' ? script.match(/(?<=^-- )GRANT .*/gm)!.join('\n') : script;
}

/**
 * The GRANT statements that users are told to run, with the test's role instead of the documented one.
 *
 * @param marker `rights`, `rights-of-recording` or `rights-of-comparing`
 * @param root the folder of a release, for its grants instead of today's
 */
export const grantsOf = (marker: string, documented: string, name: string, root?: string): string[] =>
  (root === undefined ? blockOfToday(marker, documented) : blockOfRelease(marker, root))
    .replaceAll(/^--.*$/gm, '')
    .replaceAll(`TO ${documented}`, `TO ${name}`)
    .split(';')
    .map((grant) => grant.trim())
    .filter((grant) => grant !== '');
