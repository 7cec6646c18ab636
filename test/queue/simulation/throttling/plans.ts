import type { Limit, ReceiverPlan } from './plan';

/** How long each backlog below takes at its receiver's limit. */
export const idealMs = 90_000;

export const bucket = (perSecond: number): Limit => ({ type: 'bucket', perSecond });

/** Backlogs of 90 seconds at receivers with the usual kinds of limits. */
export const backlogs = {
  'one a second': { backlog: 90, limit: bucket(1) },
  'three a second': { backlog: 270, limit: bucket(3) },
  'eight a second': { backlog: 720, limit: bucket(8) },
  '14 a second': { backlog: 1_260, limit: bucket(14) },
  '50 a second': { backlog: 4_500, limit: bucket(50) },
  'five in two seconds': { backlog: 225, limit: { type: 'window', calls: 5, ms: 2_000 } },
  '20 in ten seconds': { backlog: 180, limit: { type: 'window', calls: 20, ms: 10_000 } },
  'two at once': { backlog: 360, takesMs: 500, limit: { type: 'concurrency', calls: 2 } },
  'three at once': { backlog: 900, takesMs: 300, limit: { type: 'concurrency', calls: 3 } },
} satisfies Record<string, Omit<ReceiverPlan, 'name' | 'kind'>>;

export type BacklogName = keyof typeof backlogs;

/** The times of `count` messages that are recorded at intervals, starting after the first interval. */
export const every = (intervalMs: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => (index + 1) * intervalMs);
