import type { Run } from './simulator';

/** Adds the seed and the plan to any problems, so that a failing test prints them. Empty if there are none. */
export function withRun({ seed, plan }: Run, problems: readonly object[]): object[] {
  return problems.length > 0 ? [...problems, { seed, plan: JSON.stringify(plan) }] : [];
}
