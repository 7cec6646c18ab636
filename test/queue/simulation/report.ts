import type { Violation } from './judge/judge';
import type { Job, Lane } from './judge/ledger';

/** What happened in one run. All of it follows from the seed, the plan and the code. */
export interface Report {
  readonly violations: readonly Violation[];
  readonly lanes: Readonly<Record<string, LaneReport>>;
  /** All attempts in their order, with times from the start of the traffic. */
  readonly starts: readonly Start[];
  /** What the steps returned, such as `drain: complete`. */
  readonly results: readonly string[];
  /** How often each statement ran since the start of the traffic. */
  readonly statements: Readonly<Record<string, number>>;
  /** The applications' warnings and errors. */
  readonly logs: readonly string[];
  /** A hash of all statements and attempts with their times, and of the final rows. */
  readonly traceHash: string;
  /** The lines behind that hash, if they were asked for. */
  readonly trace?: readonly string[];
  /** False if statements raced for a lock in real time, so that another run of the seed may differ. */
  readonly isReplayable: boolean;
}

export interface Start {
  readonly atMs: number;
  /** Jobs are numbered from 0, in the order in which they were recorded. */
  readonly job: number;
  readonly lane: string;
  readonly tenant?: string;
  /** The index of the worker; undefined for a drain in a web server. */
  readonly worker?: number;
}

export interface LaneReport {
  readonly recorded: number;
  /** Jobs that succeeded, or that a newer one replaced. */
  readonly ended: number;
  /** The jobs of a batch count as one. */
  readonly attempts: number;
  /**
   * The time from a job's commit to its first attempt, or to the end of the run. By account; jobs without one are under
   * `all`.
   */
  readonly waits: Readonly<Record<string, { readonly medianMs: number; readonly maxMs: number }>>;
}

export function reportLane(lane: Lane, allJobs: readonly Job[], now: number): LaneReport {
  const jobs = allJobs.filter((job) => job.lane === lane && job.state !== 'recording' && job.state !== 'ignored');
  const waitsByAccount = new Map<string, number[]>();
  for (const { account = 'all', committedAt, firstStartAt = now } of jobs.filter(({ state }) => state !== 'replaced')) {
    const waitMs = Math.max(0, Math.round(firstStartAt - committedAt));
    waitsByAccount.set(account, [...(waitsByAccount.get(account) ?? []), waitMs]);
  }
  const waits = [...waitsByAccount].map(([account, waitsMs]) => {
    const medianMs = waitsMs.toSorted((a, b) => a - b)[Math.floor(waitsMs.length / 2)] ?? 0;
    return [account, { medianMs, maxMs: Math.max(...waitsMs) }] as const;
  });
  return {
    recorded: jobs.length,
    ended: jobs.length - lane.open.size,
    attempts: lane.startTimes.length,
    waits: Object.fromEntries(waits),
  };
}

/** Counts the statements whose label matches. The default is all statements of the workers. */
export function countStatements({ statements }: Report, label = /^deliveries_/): number {
  return Object.entries(statements).reduce((sum, [name, count]) => sum + (label.test(name) ? count : 0), 0);
}
