// Plays seeds or named plans from the command line. See test/README.md.
/* oxlint-disable no-console -- the output of a command */
import { writeSync } from 'node:fs';
import { constants } from 'node:os';
import { parseArgs } from 'node:util';
import { type Release, withCampaign as withBatches } from '../../support/releases/checkout';
import { compare } from './compare';
import { type PlanName, plans } from './plans';
import { randomPlan, randomPlanForReleases, randomPlanWithBatches } from './random-plan';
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
  const lacksBatches = [flags.release, flags.compare].some((name) => name && !withBatches.includes(name as Release));
  const planForRelease = lacksBatches ? randomPlanForReleases : randomPlanWithBatches;
  const planOf = flags.release || flags.compare ? planForRelease : randomPlan;
  return seeds.map((seed) => ({ seed, plan: planOf(seed) }));
}

/** The seed or plan whose result is not printed yet. */
let unfinished: string | undefined;

/**
 * Makes every early end a failure that names the run. Without this, a signal and an empty event loop end the command
 * without a word, and so does `ts-hook.cjs` when the parent process has gone.
 */
function reportEarlyEnd(): void {
  const parentPid = process.ppid;
  let receivedSignal: string | undefined;
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      receivedSignal = signal;
      process.exit(128 + constants.signals[signal]);
    });
  }
  process.once('exit', (code) => {
    if (unfinished !== undefined) {
      const cause = receivedSignal ?? (process.ppid === parentPid ? undefined : 'the parent process has ended');
      process.exitCode = code || 1;
      writeSync(process.stderr.fd, `The simulation stopped early, in ${unfinished}${cause ? `: ${cause}` : ''}.\n`);
    }
  });
}

async function main(): Promise<void> {
  reportEarlyEnd();
  const simulator = new Simulator(flags.release as Release | undefined);
  const baseline = flags.compare ? new Simulator(flags.compare as Release) : undefined;
  for (const argument of positionals) {
    for (const run of runsOf(argument)) {
      const title = Object.hasOwn(plans, argument) ? argument : `seed ${run.seed}`;
      unfinished = title;
      const report = await simulator.play({ ...run, withTrace: flags.trace });
      const problems = [
        ...report.violations.map(({ rule, lane = '', atMs, detail }) => `${rule} ${lane} at ${atMs} ms: ${detail}`),
        ...(baseline ? compare(await baseline.play(run), report) : []).map(({ detail }) => detail),
      ];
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
  unfinished = undefined;
  await simulator.stop();
  await baseline?.stop();
}

void main();
