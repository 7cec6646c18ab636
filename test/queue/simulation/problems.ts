import { compare } from './compare';
import { intendedDifferences } from './intended-differences';
import type { Report } from './report';
import type { Run } from './simulator';

/** Adds the seed and the plan to any problems, so that a failing test prints them. Empty if there are none. */
export function withRun({ seed, plan }: Run, problems: readonly object[]): object[] {
  return problems.length > 0 ? [...problems, { seed, plan: JSON.stringify(plan) }] : [];
}

/**
 * Lists the regressions that are not intended, and the intended ones that no longer occur.
 *
 * @param name of the plan, or its seed
 */
export function unexpectedDifferences(name: string | number, released: Report, today: Report): object[] {
  const found = compare(released, today);
  const intended = intendedDifferences.filter(({ run }) => run === name);
  const isIn = (list: typeof found | typeof intended, { kind, lane }: { kind: string; lane?: string }): boolean =>
    list.some((each) => each.kind === kind && each.lane === lane);
  const outdated = intended.filter((each) => !isIn(found, each)).map((each) => ({ noLongerApplies: each }));
  return [...found.filter((each) => !isIn(intended, each)), ...outdated];
}
