import { cpus, totalmem, type as system } from 'node:os';
import { type Goal, type GoalName, goals, minRatioToRelease } from '../goals';
import { medianOf, OTHERS, type Measurement, pairedRatios, type Ratios, roundsOf } from '../part';
import { before, total } from '../parts/shops';

/** The result of one run, as printed by `--json`, or of several that `--from` has joined. */
export interface Result {
  /** Oldest first. Each part belongs to one of them. */
  readonly runs: readonly RunSummary[];
  readonly ratios: Ratios;
  readonly measured: readonly (Measurement & { readonly part: string })[];
}

export interface RunSummary {
  /** The day on which the run ended. */
  readonly date: string;
  /** The version of this package. */
  readonly version: string;
  /** The command line. */
  readonly command: string;
  readonly parts: readonly string[];
  readonly seconds: number;
  readonly environment: Environment;
}

export interface Environment {
  readonly machine: Machine;
  readonly server: Readonly<Record<string, string>>;
  /** Versions of the compared packages and of the Node version that all contenders ran on. */
  readonly contenders: Readonly<Record<string, string>>;
}

/** Combines two results. A part of the second replaces that of the first. */
export function joined(first: Result, second: Result): Result {
  const isKept = (part: string): boolean => !second.runs.some(({ parts }) => parts.includes(part));
  const earlierRuns = first.runs.map((run) => ({ ...run, parts: run.parts.filter(isKept) }));
  return {
    runs: [...earlierRuns.filter(({ parts }) => parts.length > 0), ...second.runs],
    ratios: { ...first.ratios, ...second.ratios },
    measured: [...first.measured.filter(({ part }) => isKept(part)), ...second.measured],
  };
}

/** Returns the runs that have measured these lines. */
export function runsOf({ runs, measured }: Result, ...lines: readonly string[]): RunSummary[] {
  const rows = measured.filter(({ what }) => lines.includes(what));
  return runs.filter(({ parts }) => rows.some(({ part }) => parts.includes(part)));
}

/** Returns the versions on which these lines were measured, for the head of their table. */
export const versionsOf = (result: Result, ...lines: readonly string[]): string =>
  [...new Set(runsOf(result, ...lines).map(({ version }) => version))].join(' and ');

export interface Machine {
  readonly cores: number;
  readonly cpu: string;
  readonly memoryGiB: number;
  readonly system: string;
}

export function machine(): Machine {
  const all = cpus();
  return {
    cores: all.length,
    cpu: all[0]?.model ?? 'unknown',
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    system: system(),
  };
}

export interface Judged extends Goal {
  readonly name: GoalName;
  readonly is: string;
  readonly verdict: 'aim reached' | 'must reached' | 'below the aim' | 'MISSED';
}

/** The ratios with their goals. */
export const judge = (ratios: Ratios): Judged[] =>
  (Object.keys(goals) as GoalName[]).flatMap((name) => {
    const value = ratios[name];
    if (value === undefined) return [];
    const { must, aim, isCount } = goals[name];
    const reaches = (limit: number): boolean => (isCount ? value <= limit : value >= limit);
    const short = must === undefined ? 'below the aim' : reaches(must) ? 'must reached' : 'MISSED';
    const verdict = reaches(aim) ? 'aim reached' : short;
    return [{ ...goals[name], name, is: value.toFixed(2), verdict }];
  });

export interface RatioToRelease {
  readonly what: string;
  readonly figure: string;
  /** One for each round. Above 1, today's code is better. */
  readonly ratios: readonly number[];
  readonly isMissed: boolean;
}

/** Percentiles of a few rounds and the parts of a CPU time vary too much for a must. */
const figuresWithMust = new Set(['rate', 'p50', total]);

/** Compares each figure that the last release has measured too. */
export const ratiosToRelease = (measured: readonly Measurement[]): RatioToRelease[] =>
  measured
    .filter(({ contender, figure }) => contender === before && figuresWithMust.has(figure))
    .map(({ what, figure, each: earlier }) => {
      const today = roundsOf(measured, what, 'ours', figure);
      const ratios = figure === 'rate' ? pairedRatios(today, earlier) : pairedRatios(earlier, today);
      return { what, figure, ratios, isMissed: medianOf(ratios) < minRatioToRelease };
    });

/** Cores that other processes kept busy during the measurements. Above a few tenths, the ratios are unreliable. */
export function othersOf(measured: readonly Measurement[]): { readonly median: number; readonly most: number } {
  const cores = measured.filter(({ figure }) => figure === OTHERS).flatMap(({ each }) => each);
  return { median: medianOf(cores), most: Math.max(0, ...cores) };
}
