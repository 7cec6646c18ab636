import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { flatOut } from '../bench/parts/whole-way';
import { page } from '../bench/report/page';
import type { Result } from '../bench/report/result';

const read = (name: string): string => readFileSync(resolve(__dirname, '../../docs', name), 'utf8');
const result = JSON.parse(read('performance/result.json')) as Result;

/** Ignores the column widths, which the formatter decides. */
const words = (text: string): string => text.replaceAll(/-{3,}/g, '---').replaceAll(/\s+/g, ' ');

test('the performance page matches the benchmark results', () => {
  expect(words(read('performance.md'))).toBe(words(page(result)));
});

test('the page marks the best figure of a row, also if another queue has it', () => {
  const figures = { ours: 400, 'graphile-worker': 790, 'pg-boss': 800 };
  const measured = Object.entries(figures).flatMap(([contender, value]) =>
    ['rate', 'CPU of both'].map((figure) => ({
      part: 'whole-way',
      what: flatOut('webhooks'),
      contender,
      figure,
      each: [value],
    })),
  );
  const text = page({ ...result, measured });
  expect(text).toContain('| Webhooks per second | 400 | 790 | **800** | – |');
  expect(text).toContain('| Webhook: CPU time, µs | **400** | 790 | 800 | – |');
  expect(text).toContain('20 per second: not measured in this run.');
});

test('the page lists what falls short of its aim, and marks what misses its limit', () => {
  const ratios = { webhook_200_cpu: 0.8, pooled_200_cpu: 1.3, handler_20_cpu: 0.7, drain_vs_pgboss: 2 };
  const text = page({ ...result, ratios });
  expect(text).toContain('at 200 per second: graphile-worker / ours | **0.8** | ≥ 0.9 | ≥ 1.2 |');
  expect(text).toContain('behind PgBouncer / direct | 1.3 | ≤ 1.5 | ≤ 1.1 |');
  expect(text).toContain('at 20 per second: graphile-worker / ours | 0.7 | – | ≥ 1.2 |');
  expect(text).not.toContain('Sent per second: ours / pg-boss');
});
