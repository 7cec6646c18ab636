import type { Delivery } from 'nest-deliveries';
import { TransactionLimit } from '../../../libs/handlers/src/transaction-limit';

let now = 1;
beforeAll(() => void jest.spyOn(performance, 'now').mockImplementation(() => now));
afterAll(() => jest.restoreAllMocks());

async function begin(limit: TransactionLimit, lane: string): Promise<Delivery> {
  const delivery = { lane } as Delivery;
  expect(await limit.enter(delivery, 60_000)).toBe(true);
  return delivery;
}

/** A limit for three handlers, of which `report` has run once for each of these times. */
async function afterReports(capacity: number, ...durationsMs: number[]): Promise<TransactionLimit> {
  const limit = new TransactionLimit(capacity, new Set(['report', 'export', 'quick']));
  for (const durationMs of durationsMs) {
    const delivery = await begin(limit, 'report');
    now += durationMs;
    limit.leave(delivery);
  }
  return limit;
}

it.each([
  [[0], 100],
  [[50], 2],
  [[51], 1],
  [[10, 50], 5],
])('after runs of %j ms, claims what a transaction can start within 100 ms: %i', async (durationsMs, starts) => {
  expect((await afterReports(1, ...durationsMs)).availableStarts('report', new Map())).toBe(starts);
});

it.each([
  { reportMs: 1_000, exportMs: 999, starts: 1 },
  { reportMs: 999, exportMs: 1_000, starts: 1 },
  { reportMs: 1_000, exportMs: 1_000, starts: 0 },
  { reportMs: 1_000, exportMs: 2_999, starts: 0 },
  { reportMs: 1_000, exportMs: 3_000, starts: 1 },
  { reportMs: 10_000, exportMs: 30_000, starts: 1, isQuickActive: true },
  { reportMs: 10_001, exportMs: 40_000, starts: 0, isQuickActive: true },
  { reportMs: 10_001, exportMs: 40_000, starts: 1, isQuickActive: false },
])('keeps the last transaction from a slow handler, unless it would wait much longer: %j', async (row) => {
  const limit = await afterReports(2, row.reportMs);
  await begin(limit, 'export');
  now += row.exportMs;
  if (row.isQuickActive) {
    limit.leave(await begin(limit, 'quick'));
  }
  expect(limit.availableStarts('report', new Map())).toBe(row.starts);
});
