import { cpus, totalmem, type as system } from 'node:os';
import { type Goal, type GoalName, goals } from '../goals';
import { medianOf, OTHERS, type Measurement, type Ratios } from '../part';

/** The result of a run, as printed by `--json`. */
export interface Result {
  /** End of the run. */
  readonly at: string;
  /** The command line. */
  readonly command: string;
  readonly seconds: number;
  readonly machine: Machine;
  readonly server: Readonly<Record<string, string>>;
  /** Versions of the compared packages and of the Node version that all contenders ran on. */
  readonly contenders: Readonly<Record<string, string>>;
  readonly ratios: Ratios;
  readonly measured: readonly (Measurement & { readonly part: string })[];
}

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

/** Cores that other processes kept busy during the measurements. Above a few tenths, the ratios are unreliable. */
export function othersOf(measured: readonly Measurement[]): { readonly median: number; readonly most: number } {
  const cores = measured.filter(({ figure }) => figure === OTHERS).flatMap(({ each }) => each);
  return { median: medianOf(cores), most: Math.max(0, ...cores) };
}
