import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { flatOut } from '../bench/parts/whole-way';
import { page } from '../bench/report/page';
import type { Result } from '../bench/report/result';
import { textReport } from '../bench/report/text-report';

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
  expect(text).toContain('| Webhooks per second | 400 | 790 | **800** |\n');
  expect(text).toContain('| Webhook: CPU time, µs | **400** | 790 | 800 |\n');
  expect(text).toContain('20 per second: not measured in this run.');
});

test('the report of the bench marks what misses its limit or its aim', () => {
  const ratios = { webhook_200_cpu: 0.8, pooled_200_cpu: 1.3, prisma_cpu: 0.7, drain_vs_pgboss: 2 };
  const text = words(textReport({ ...result, ratios }));
  expect(text).toContain('webhook_200_cpu 0.80 0.9 1.2 MISSED');
  expect(text).toContain('pooled_200_cpu 1.30 1.5 1.1 must reached');
  expect(text).toContain('prisma_cpu 0.70 – 1 below the aim');
  expect(text).toContain('drain_vs_pgboss 2.00 1.2 1.6 aim reached');
});
