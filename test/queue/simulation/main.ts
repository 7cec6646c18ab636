// Plays seeds or named plans from the command line. See README.md.
/* oxlint-disable no-console -- the output of a command */
import { parseArgs } from 'node:util';
import type { Release } from '../../releases/support/checkout';
import { compare } from './compare';
import { type PlanName, plans } from './plans';
import { randomPlan } from './random-plan';
import { countStatements } from './report';
import { type Run, Simulator } from './simulator';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    release: { type: 'string' },
    compare: { type: 'string' },
    trace: { type: 'boolean' },
    verbose: { type: 'boolean' },
  },
});

/** @param argument a seed, a range such as `1-20`, the name of a plan, or a plan as JSON */
function runsOf(argument: string): Run[] {
  if (Object.hasOwn(plans, argument)) {
    return [{ seed: 1, plan: plans[argument as PlanName] }];
  }
  if (argument.startsWith('{')) {
    return [{ seed: 1, plan: JSON.parse(argument) }];
  }
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(argument) ?? [];
  if (first === undefined) {
    throw new Error(`"${argument}" is neither a seed nor one of the plans: ${Object.keys(plans).join(', ')}.`);
  }
  const seeds = Array.from({ length: Number(last) - Number(first) + 1 }, (_, index) => Number(first) + index);
  return seeds.map((seed) => ({ seed, plan: randomPlan(seed) }));
}

async function main(): Promise<void> {
  const simulator = new Simulator(flags.release as Release | undefined);
  const baseline = flags.compare ? new Simulator(flags.compare as Release) : undefined;
  for (const argument of positionals) {
    for (const run of runsOf(argument)) {
      const report = await simulator.play({ ...run, withTrace: flags.trace });
      const problems = [
        ...report.violations.map(({ rule, lane = '', atMs, detail }) => `${rule} ${lane} at ${atMs} ms: ${detail}`),
        ...(baseline ? compare(await baseline.play(run), report) : []).map(({ detail }) => detail),
      ];
      const title = Object.hasOwn(plans, argument) ? argument : `seed ${run.seed}`;
      const trace = report.isReplayable ? `trace ${report.traceHash}` : 'not replayable';
      console.log([`${title}: ${trace}, ${countStatements(report)} statements`, ...problems].join('\n  '));
      if (flags.verbose) {
        console.log(JSON.stringify(run.plan));
        console.dir({ ...report, starts: undefined, trace: undefined }, { depth: null, breakLength: 160, compact: 3 });
      }
      if (report.trace) {
        console.log(report.trace.join('\n'));
      }
      if (problems.length > 0) {
        process.exitCode = 1;
      }
    }
  }
  await simulator.stop();
  await baseline?.stop();
}

void main();
