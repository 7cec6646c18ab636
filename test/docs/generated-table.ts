import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cellsOf } from './headline-figures';

/**
 * Reads the cells of the table between a page's comments `<!-- marker:begin -->` and `<!-- marker:end -->`, with its
 * head. If it is outdated, run `npm run docs:tables`, which writes the given cells first.
 */
export function generatedTable(page: string, marker: string, [head, ...rows]: string[][]): string[][] {
  const path = join(__dirname, '../..', page);
  const [begin, end] = [`<!-- ${marker}:begin -->`, `<!-- ${marker}:end -->`];
  const [before, rest] = readFileSync(path, 'utf8').split(begin);
  if (rest === undefined) throw new Error(`${page} has no table "${marker}"`);
  const [table, after] = rest.split(end) as [string, string];
  if (!process.env.WRITE_DOCS) return cellsOf(table);

  const written = [head!, head!.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');
  writeFileSync(path, `${before}${begin}\n\n${written}\n${end}${after}`);
  return cellsOf(written);
}

/** Formats text as code. */
export const code = (text: string): string => `\`${text}\``;
