import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const page = readFileSync(join(__dirname, '../../docs/operations/rights.md'), 'utf8');

/** The GRANT statements of a block in docs/operations/rights.md, with the test's role instead of the documented one. */
export const grantsOf = (marker: string, documented: string, name: string): string[] =>
  new RegExp(`<!-- ${marker}:begin -->\\s+\`\`\`sql\\n(.*?)\`\`\``, 's')
    .exec(page)![1]!
    .replaceAll(/^--.*$/gm, '')
    .replaceAll(`TO ${documented}`, `TO ${name}`)
    .split(';')
    .map((grant) => grant.trim())
    .filter((grant) => grant !== '');
