// `perSecondPerTenant` in virtual time. The judge checks that no tenant exceeds its rate, and that no slot idles.
import { firstInCi, longOnly } from '../../support/long-run';
import { stream, useExactRuns } from './exact-run';
import type { LanePlan } from './plan';
import type { Start } from './report';

const play = useExactRuns();

/** The share of its rate that each tenant has reached between its first and its last start. */
function usedShares(starts: readonly Start[], perSecond: number): number[] {
  const tenants = [...new Set(starts.map(({ tenant }) => tenant))];
  return tenants.map((tenant) => {
    const times = starts.filter((start) => start.tenant === tenant).map(({ atMs }) => atMs);
    return ((times.length - 1) * 1_000) / (times.at(-1)! - times[0]!) / perSecond;
  });
}

it.each<[number, string, Partial<LanePlan>]>([
  [10, 'no other option', {}],
  ...longOnly<[number, string, Partial<LanePlan>]>(
    [1 / 3, 'no other option', {}],
    [1, 'no other option', {}],
    [100, 'no other option', {}],
    [10, 'ordering keys', { keys: 'scattered' }],
    [10, 'three ordering keys', { keys: 3 }],
    [10, 'latestOnly', { keys: 'rising', latestOnly: true }],
    [10, 'a transaction', { transactional: true }],
    [10, 'perSecond', { perSecond: 50 }],
    [10, 'globalConcurrency', { globalConcurrency: 4 }],
    [2, 'batches', { jobsPerCall: 2 }],
  ),
])('backlogs reach 90 %% of a rate of %d over three processes, with %s', async (perSecondPerTenant, _, options) => {
  const count = Math.max(8, 3 * perSecondPerTenant) * (options.jobsPerCall ?? 1);
  const tenants = options.keys === 3 ? [0] : [0, 1];
  const bursts = tenants.map((tenant) => ({ atMs: 0, count, tenant }));
  const lanes = [{ name: 'prices', takesMs: 5, tenants: 2, perSecondPerTenant, bursts, ...options }];
  const report = await play({ workers: 3, durationMs: 1_000, lanes });
  // The jobs of a batch have one start.
  const starts = [...new Map(report.starts.map((start) => [`${start.tenant} ${start.atMs}`, start])).values()];
  expect(report.starts).toHaveLength(tenants.length * count);
  // A scan can take a delivery just before it joins a batch, so not every batch is full.
  expect(report.starts.length / starts.length).toBeGreaterThan(0.8 * (options.jobsPerCall ?? 1));
  expect(Math.min(...usedShares(starts, perSecondPerTenant))).toBeGreaterThan(0.9);
});

it.each(firstInCi([2, 1], 1))('new jobs don’t pass the backlog of their tenant in %i processes', async (workers) => {
  // New jobs come five times as fast as the rate.
  const bursts = [{ atMs: 0, count: 10 }, ...stream(40, 50, 100)];
  const lanes = [{ name: 'prices', takesMs: 5, tenants: 1, perSecondPerTenant: 4, bursts }];
  const { starts } = await play({ workers, durationMs: 4_000, leavesBacklog: true, lanes });
  const jobs = starts.map(({ job }) => job);
  expect(jobs.length).toBeGreaterThanOrEqual(14);
  expect(jobs.slice(10)).toEqual(jobs.slice(10).map((_, index) => 10 + index));
});

it('a backlog asks for few more permits than it has jobs, although the database is far away', async () => {
  const lanes = [{ name: 'prices', takesMs: 5, tenants: 2, perSecondPerTenant: 10, bursts: [{ atMs: 0, count: 100 }] }];
  const { statements } = await play({ workers: 1, durationMs: 500, latencyMs: 8, lanes });
  expect(statements.deliveries_tenant_permit).toBeLessThan(150);
});

it('a hold of one tenant delays no other, and a waiting tenant leaves the only slot free', async () => {
  const bursts = [
    { atMs: 0, count: 1, tenant: 0, holds: true },
    { atMs: 50, count: 3, tenant: 0 },
    { atMs: 50, count: 3, tenant: 1 },
    { atMs: 1_500, count: 1, tenant: 2 },
  ];
  const lanes = [{ name: 'prices', takesMs: 5, tenants: 3, perSecondPerTenant: 0.5, holdMs: 6_000, bursts }];
  const { starts } = await play({ workers: 1, slots: 1, durationMs: 2_000, lanes });
  const timesOf = (tenant: number) =>
    starts.filter((start) => start.tenant?.endsWith(`${tenant}`)).map(({ atMs }) => atMs);
  expect(timesOf(0)[1]).toBeGreaterThan(6_000);
  expect(timesOf(1)[2]).toBeLessThan(4_500);
  expect(timesOf(2)[0]).toBeLessThan(1_550);
});
