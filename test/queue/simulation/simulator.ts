import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { type Release, spawnRelease } from '../../support/releases/checkout';
import { endOf, spawnTs, type TsChildEnd } from '../../support/ts-child';
import type { Plan as BacklogPlan } from '../workers/turns/support/plan';
import type { Result as BacklogResult } from '../workers/turns/support/play';
import type { RuleName } from './judge/rules';
import type { OutagePlan, OutageReport } from './outages/plan';
import type { Plan } from './plan';
import type { Report } from './report';
import type { ThrottlingPlan, ThrottlingReport } from './throttling/plan';

export interface Run {
  readonly seed: number;
  readonly plan: Plan;
  /** Plants the fault that this rule must catch. */
  readonly fault?: RuleName;
  readonly withTrace?: boolean;
}

/** A plan of `../turns`, which ends each attempt itself and has its own judge. */
export interface BacklogRun {
  readonly seed: number;
  readonly backlog: BacklogPlan;
}

/** A plan of `throttling`, whose receivers have limits. */
export interface ThrottlingRun {
  readonly seed: number;
  readonly throttling: ThrottlingPlan;
}

/** A plan of `outages`, whose receiver is down for a while. */
export interface OutageRun {
  readonly seed: number;
  readonly outage: OutagePlan;
}

export type AnyRun = Run | BacklogRun | ThrottlingRun | OutageRun;

/** What the driver adds to the result of every run. */
export type Traced<Result> = Result & Pick<Report, 'traceHash' | 'trace' | 'isReplayable'>;

/** The seed of the throttling tests, or the first of several. `TEST_SEED` shows whether a test passes only by luck. */
export const firstSeed = Number(process.env.TEST_SEED ?? 1);

/** The applications of past runs stay in memory, so the child is replaced after this many. */
const maxRunsPerChild = 60;

/** Plays plans on today's code or on a release, in a child process with its own PostgreSQL. */
export class Simulator {
  private child: { readonly process: ChildProcess; readonly ended: Promise<TsChildEnd>; runs: number } | undefined;

  constructor(private readonly release?: Release) {}

  /** Call it for one run at a time. */
  play(run: Run): Promise<Report> {
    return this.send(run);
  }

  playBacklog(backlog: BacklogPlan): Promise<Traced<BacklogResult>> {
    return this.send({ seed: backlog.seed, backlog });
  }

  playThrottling(throttling: ThrottlingPlan, seed = firstSeed): Promise<Traced<ThrottlingReport>> {
    return this.send({ seed, throttling });
  }

  playOutage(outage: OutagePlan, seed = 1): Promise<Traced<OutageReport>> {
    return this.send({ seed, outage });
  }

  private async send<Result>(run: AnyRun): Promise<Result> {
    if (this.child?.runs === maxRunsPerChild) {
      await this.stop();
    }
    const child = (this.child ??= this.startChild());
    child.runs += 1;
    // If the child has died since the last run, its end says more than the error of this call.
    child.process.send(run, () => undefined);
    const result = await Promise.race([once(child.process, 'message'), child.ended]);
    if (Array.isArray(result)) {
      return result[0] as Result;
    }
    this.child = undefined;
    const cause = result.signal ?? `exit code ${result.code}`;
    throw new Error(`The simulation ended with ${cause} in seed ${run.seed}: ${JSON.stringify(run)}\n${result.stderr}`);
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
