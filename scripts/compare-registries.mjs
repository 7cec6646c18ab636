// Compares the address table with the IANA Special-Purpose Address Registries, given as the two CSV files that IANA
// publishes: node scripts/compare-registries.mjs <ipv4.csv> <ipv6.csv>. Exits with code 1 if they differ.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
require('./ts-hook.cjs');
const { ipv4Table, ipv6Table } = require('../libs/outbound-http/src/address-policy/address-tables.ts');

const files = process.argv.slice(2);
if (files.length !== 2) {
  console.error('Name the two CSV files: node scripts/compare-registries.mjs <ipv4.csv> <ipv6.csv>');
  process.exit(2);
}

/** RFC 4180 cells, which may contain line breaks in quotes. */
function readCsv(text) {
  const rows = [[]];
  for (const [, separator, quoted, plain] of text.matchAll(/(^|,|\r?\n)(?:"((?:[^"]|"")*)"|([^,\r\n]*))/g)) {
    if (separator.endsWith('\n')) rows.push([]);
    rows.at(-1).push(quoted?.replaceAll('""', '"') ?? plain);
  }
  return rows.slice(1).filter((row) => row.length > 1);
}

const column = { blocks: 0, name: 1, reachable: 8 };
const registries = new Map();
for (const file of files) {
  for (const row of readCsv(readFileSync(file, 'utf8'))) {
    // A cell may contain two blocks, and footnote marks.
    for (const block of row[column.blocks].replace(/\[\d+\]/g, '').split(',')) {
      registries.set(block.trim(), { name: row[column.name], reachable: /^True\b/.test(row[column.reachable] ?? '') });
    }
  }
}

// Blocks without a date of allocation aren't from the registries.
const table = new Map(
  [...ipv4Table, ...ipv6Table].filter(({ allocated }) => allocated !== '—').map((row) => [row.block, row]),
);

const state = (reachable) => (reachable ? 'globally reachable' : 'not globally reachable');
const found = [];
for (const [block, { name, reachable }] of registries) {
  if (!table.has(block)) found.push(`new in a registry: ${block} (${name}), ${state(reachable)}`);
}
for (const [block, { name }] of table) {
  if (!registries.has(block)) found.push(`gone from the registries: ${block} (${name})`);
}
for (const [block, { registry: verdict }] of table) {
  const row = registries.get(block);
  // The embedded address decides about translation ranges, regardless of their row.
  if (row && verdict !== 'embedded-ipv4' && row.reachable !== (verdict === 'allowed')) {
    const ours = row.reachable ? `refused as ${verdict}` : verdict;
    found.push(`changed: ${block} is ${state(row.reachable)} by the registry, and ${ours} by the table`);
  }
}

console.log(
  found.length > 0
    ? found.join('\n')
    : `The table has all ${table.size} blocks of the registries, with the same reachability.`,
);
process.exitCode = found.length > 0 ? 1 : 0;
