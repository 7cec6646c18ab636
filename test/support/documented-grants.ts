import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Today's page about rights, and those of earlier releases. */
const pages = ['docs/operations/rights.md', 'docs/rights.md', 'docs/running.md'];

const readPage = (root: string): string =>
  readFileSync(pages.map((page) => join(root, page)).find(existsSync)!, 'utf8');

/**
 * The GRANT statements of a block in docs/operations/rights.md, with the test's role instead of the documented one.
 *
 * @param root the folder of a release, for its grants instead of today's
 */
export const grantsOf = (marker: string, documented: string, name: string, root = join(__dirname, '../..')): string[] =>
  new RegExp(`<!-- ${marker}:begin -->\\s+\`\`\`sql\\n(.*?)\`\`\``, 's')
    .exec(readPage(root))![1]!
    .replaceAll(/^--.*$/gm, '')
    .replaceAll(`TO ${documented}`, `TO ${name}`)
    .split(';')
    .map((grant) => grant.trim())
    .filter((grant) => grant !== '');
