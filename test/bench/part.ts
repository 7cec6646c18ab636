import type { GoalName } from './goals';
import type { SetUp } from './parts/set-ups';
import type { Work } from './queue/contender';
import type { Stage } from './queue/stage';

/** One part of the bench: contenders measured together and their ratios. */
export interface Part {
  readonly name: string;
  readonly about: string;
  run(run: Run): Promise<Report>;
}

/** The context that a run of the bench passes to its parts. */
export interface Run {
  /** Use smaller counts and shorter durations. */
  readonly quick: boolean;
  /** Rounds per contender: the first number with `--quick`, the second without. `--rounds` overrides both. */
  rounds(quick: number, full: number): number;
  /** What `everyday`, `whole-way` and `idle` measure. */
  readonly kinds: readonly Work['kind'][];
  readonly rates: readonly number[];
  readonly setUps: readonly SetUp[];
  readonly peers: readonly string[];
  /** The folder of a build to compare with. */
  readonly against: string | undefined;
  readonly stage: Stage;
  /** Prints a progress line. */
  progress(line: string): void;
}

export type Ratios = Readonly<Partial<Record<GoalName, number>>>;

export interface Report {
  readonly measured: readonly Measurement[];
  readonly ratios: Ratios;
}

export interface Measurement {
  readonly what: string;
  readonly contender: string;
  readonly figure: string;
  /** Undefined for figures that the tables omit. */
  readonly unit?: string | undefined;
  /** The value of each round. */
  readonly each: readonly number[];
}

/** The figure for the number of cores that other processes kept busy. */
export const OTHERS = 'cores of others';
/** If they keep more cores busy, only counts and ratios of CPU time are useful. */
export const quietCores = 0.3;

/** Results of one run of a contender, by name. */
export type Figures = Readonly<Record<string, number>>;

export interface Line {
  readonly what: string;
  /** The figures shown in the table, with their units. */
  readonly units: Readonly<Record<string, string>>;
  readonly contenders: Readonly<Record<string, () => Promise<Figures>>>;
  readonly rounds: number;
}

/** Runs the contenders in turns (A B C A B C …), so that other load on the machine affects all of them. */
export async function takeTurns(
  { what, units, contenders, rounds }: Line,
  run: Pick<Run, 'progress'>,
): Promise<Measurement[]> {
  const answers = new Map<string, Figures[]>(Object.keys(contenders).map((name) => [name, []]));
  for (let round = 1; round <= rounds; round++) {
    for (const [name, contender] of Object.entries(contenders)) {
      const figures = await contender();
      answers.get(name)!.push(figures);
      run.progress(`${what} · ${name} · ${round} of ${rounds}: ${shown(figures, units)}`);
    }
  }
  return [...answers].flatMap(([contender, all]) =>
    Object.keys(all[0] ?? {}).map((figure) => ({
      what,
      contender,
      figure,
      unit: units[figure],
      // More digits than any measurement here is accurate to.
      each: all.map((figures) => Number(figures[figure]!.toPrecision(5))),
    })),
  );
}

function shown(figures: Figures, units: Readonly<Record<string, string>>): string {
  const own = Object.entries(units).map(([figure, unit]) => `${figure} ${rounded(figures[figure]!)} ${unit}`);
  const others = figures[OTHERS] ?? 0;
  return [...own, ...(others > 0.2 ? [`others kept ${rounded(others)} cores busy`] : [])].join(', ');
}

/** The median of a figure; NaN if it wasn't measured. */
export type MedianOf = (what: string, contender: string, figure: string) => number;

export const roundsOf = (
  measured: readonly Measurement[],
  what: string,
  contender: string,
  figure: string,
): readonly number[] =>
  measured.find((row) => row.what === what && row.contender === contender && row.figure === figure)?.each ?? [];

export const mediansIn =
  (measured: readonly Measurement[]): MedianOf =>
  (...row) =>
    medianOf(roundsOf(measured, ...row));

/** A figure of one contender divided by that of another. */
export type RatioOf = (what: string, figure: string, contender: string, other: string) => number;

/** Divides within each round, because the speed of a shared machine changes from one round to the next. */
export const pairedRatios = (dividends: readonly number[], divisors: readonly number[]): number[] =>
  dividends.map((value, round) => value / (divisors[round] ?? Number.NaN));

/** The median of the paired ratios. */
export const ratiosIn =
  (measured: readonly Measurement[]): RatioOf =>
  (what, figure, contender, other) =>
    medianOf(pairedRatios(roundsOf(measured, what, contender, figure), roundsOf(measured, what, other, figure)));

export function medianOf(figures: readonly number[]): number {
  const sorted = figures.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle) - 1] ?? Number.NaN)) / 2;
}

/** Three significant digits, with thousands separators. */
export function rounded(figure: number): string {
  if (!Number.isFinite(figure)) return '–';
  const digits = Math.abs(figure) >= 100 ? 0 : Math.abs(figure) >= 10 ? 1 : 2;
  return figure.toLocaleString('en', { minimumFractionDigits: 0, maximumFractionDigits: digits });
}
