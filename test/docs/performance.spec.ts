import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Measurement } from '../bench/part';
import { besideCareful } from '../bench/parts/careful';
import { flatOut } from '../bench/parts/whole-way';
import { page } from '../bench/report/page';
import type { Result } from '../bench/report/result';
import { resultsPage } from '../bench/report/results-page';
import { textReport } from '../bench/report/text-report';

const read = (name: string): string => readFileSync(resolve(__dirname, '../../docs', name), 'utf8');
const result = JSON.parse(read('performance/result.json')) as Result;

/** Ignores the column widths, which the formatter decides. */
const words = (text: string): string => text.replaceAll(/-{3,}/g, '---').replaceAll(/\s+/g, ' ');

test('the performance page matches the benchmark results', () => {
  expect(words(read('reference/benchmarks.md'))).toBe(words(page(result)));
});

test('the page of further results matches the benchmark results', () => {
  expect(words(read('../test/bench/results.md'))).toBe(words(resultsPage(result)));
});

/** @param rounds by contender */
const measuredAs = (what: string, figure: string, rounds: Record<string, number[]>, part = 'whole-way') =>
  Object.entries(rounds).map(([contender, each]): Measurement & { part: string } => ({
    part,
    what,
    contender,
    figure,
    each,
  }));

function webhookRows(rounds: Record<string, number[]>): string {
  const measured = ['rate', 'CPU of both'].flatMap((figure) => measuredAs(flatOut('webhooks'), figure, rounds));
  return page({ ...result, measured });
}

test('the page marks the best figure of a single round, also if another queue has it', () => {
  const text = webhookRows({ ours: [400], 'graphile-worker': [790], 'pg-boss': [800] });
  expect(text).toContain('| Webhooks per second | 400 | 790 | **800** |\n');
  expect(text).toContain('| Webhook: CPU time, µs | **400** | 790 | 800 |\n');
  expect(text).toContain('20 per second: not measured in this run.');
});

test('the page divides within each round, and marks a queue only if it won every round', () => {
  // The medians are 800 and 450, but the other queue reached three quarters of ours or more in two of three rounds.
  const alwaysAhead = webhookRows({ ours: [500, 800, 1_000], 'pg-boss': [450, 400, 750] });
  expect(alwaysAhead).toContain('| Webhooks per second | **800 (500–1,000)** | 0.75× (0.50–0.90) |\n');
  expect(alwaysAhead).toContain('| Webhook: CPU time, µs | 800 (500–1,000) | **0.75× (0.50–0.90)** |\n');
  const behindOnce = webhookRows({ ours: [500, 800, 1_000], 'pg-boss': [550, 400, 750] });
  expect(behindOnce).toContain('| Webhooks per second | 800 (500–1,000) | 0.75× (0.50–1.10) |\n');
  expect(behindOnce).toContain('| Webhook: CPU time, µs | 800 (500–1,000) | 0.75× (0.50–1.10) |\n');
});

test.each([
  [0.2, true],
  [0.4, false],
])('beside %d busy cores, the page shows the delays of the careful sender: %s', (load, hasDelays) => {
  const rounds = { ours: [10, 10], 'graphile-worker': [7, 8], 'graphile-worker, careful': [9, 11] };
  const measured = [
    ...['CPU of both', 'p50'].flatMap((figure) => measuredAs(besideCareful(20), figure, rounds, 'careful')),
    ...measuredAs(besideCareful(20), 'cores of others', { ours: [load] }, 'careful'),
  ];
  const text = resultsPage({ ...result, measured });
  expect(text).toContain('| 20 per second: CPU time | 0.75× (0.70–0.80) | 1.00× (0.90–1.10) |');
  expect(text.includes('| 20 per second: median delay |')).toBe(hasDelays);
});

test('the report of the bench has musts for counts, and only aims for ratios to other queues', () => {
  const ratios = { webhook_200_cpu: 0.8, idle_statements: 200, pooled_200_cpu: 1.3, drain_vs_pgboss: 2 };
  const text = words(textReport({ ...result, ratios }));
  expect(text).toContain('webhook_200_cpu 0.80 – 1.2 below the aim');
  expect(text).toContain('idle_statements 200.00 180 75 MISSED');
  expect(text).toContain('pooled_200_cpu 1.30 1.5 1.1 must reached');
  expect(text).toContain('drain_vs_pgboss 2.00 – 1.6 aim reached');
});

test('the report of the bench marks what falls below 0.9 of the last release', () => {
  const measured = [
    ...measuredAs('slower', 'rate', { ours: [89, 178], before: [100, 200] }),
    ...measuredAs('similar', 'rate', { ours: [91, 182], before: [100, 200] }),
    ...measuredAs('dearer', 'CPU of both', { ours: [100, 200], before: [89, 178] }),
    ...measuredAs('sooner', 'p50', { ours: [1, 2], before: [2, 8] }),
  ];
  const text = words(textReport({ ...result, measured, ratios: {} }));
  expect(text).toContain('0.89× (0.89–0.89) MISSED slower: rate');
  expect(text).toContain('0.91× (0.91–0.91) must reached similar: rate');
  expect(text).toContain('0.89× (0.89–0.89) MISSED dearer: CPU of both');
  expect(text).toContain('3.00× (2.00–4.00) must reached sooner: p50');
});
