import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { type Release, spawnRelease } from '../../releases/support/checkout';
import { endOf, spawnTs, type TsChildEnd } from '../../support/ts-child';
import type { RuleName } from './judge/rules';
import type { Plan } from './plan';
import type { Report } from './report';

export interface Run {
  readonly seed: number;
  readonly plan: Plan;
  /** Plants the fault that this rule must catch. */
  readonly fault?: RuleName;
  readonly withTrace?: boolean;
}

/** The applications of past runs stay in memory, so the child is replaced after this many. */
const maxRunsPerChild = 60;

/** Plays plans on today's code or on a release, in a child process with its own PostgreSQL. */
export class Simulator {
  private child: { readonly process: ChildProcess; readonly ended: Promise<TsChildEnd>; runs: number } | undefined;

  constructor(private readonly release?: Release) {}

  /** Call it for one run at a time. */
  async play(run: Run): Promise<Report> {
    if (this.child?.runs === maxRunsPerChild) {
      await this.stop();
    }
    const child = (this.child ??= this.startChild());
    child.runs += 1;
    child.process.send(run);
    const result = await Promise.race([once(child.process, 'message'), child.ended]);
    if (Array.isArray(result)) {
      return result[0] as Report;
    }
    this.child = undefined;
    throw new Error(`The simulation ended in seed ${run.seed} of ${JSON.stringify(run.plan)}:\n${result.stderr}`);
  }

  async stop(): Promise<void> {
    const { child } = this;
    this.child = undefined;
    child?.process.kill('SIGKILL');
    await child?.ended;
  }

  private startChild() {
    const file = 'test/queue/simulation/simulator.child.ts';
    // `npm run test:jitter` preloads delays in real time, which would change the trace.
    const options = { env: { NODE_OPTIONS: undefined } };
    const process = this.release ? spawnRelease(this.release, file, options) : spawnTs(file, options);
    return { process, ended: endOf(process), runs: 0 };
  }
}

/** One simulator for all tests of a block. */
export function useSimulator(release?: Release): Simulator {
  const simulator = new Simulator(release);
  afterAll(() => simulator.stop());
  return simulator;
}
