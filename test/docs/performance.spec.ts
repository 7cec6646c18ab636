import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { page } from '../bench/report/page';
import type { Result } from '../bench/report/result';

const read = (name: string): string => readFileSync(resolve(__dirname, '../../docs', name), 'utf8');
const result = JSON.parse(read('performance/result.json')) as Result;

/** Ignores the column widths, which the formatter decides. */
const words = (text: string): string => text.replaceAll(/-{3,}/g, '---').replaceAll(/\s+/g, ' ');

test('the performance page matches the benchmark results', () => {
  expect(words(read('../test/bench/benchmarks.md'))).toBe(words(page(result)));
});
