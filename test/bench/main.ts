import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { libraryVersion } from '../../libs/options/src';
import { readArguments, usage, type Arguments } from './arguments';
import type { Ratios, Report } from './part';
import { parts } from './parts/parts';
import { withLibrariesOf } from './queue/builds';
import { Stage } from './queue/stage';
import { joined, machine, type Result, type RunSummary } from './report/result';
import { textReport } from './report/text-report';
import { writeDocs } from './report/write-docs';

/** Inside the build folder, which git ignores. */
const folder = join(__dirname, '../../../bench-results');

async function main(): Promise<void> {
  const given = readArguments(process.argv.slice(2));
  if (given.help) return void process.stdout.write(usage());
  const result = given.from === undefined ? await measure(given) : read(given.from);
  if (given.docs) progress(`written: ${writeDocs(result).join(', ')}`);
  process.stdout.write(given.json ? `${JSON.stringify(result, null, 2)}\n` : textReport(result));
}

async function measure({ names, quick, rounds, kinds, rates, setUps, peers, ...given }: Arguments): Promise<Result> {
  const began = performance.now();
  const measured: Result['measured'][number][] = [];
  const failed: string[] = [];
  const ratios: Ratios = {};
  const against = given.against === undefined ? undefined : withLibrariesOf(given.against);
  const stage = await Stage.open(join(folder, 'contenders.log'), given.profile);
  try {
    const roundsOf = (few: number, many: number): number => rounds ?? (quick ? few : many);
    const run = { quick, rounds: roundsOf, kinds, rates, setUps, peers, against, stage, progress };
    for (const part of parts.filter(({ name }) => names.includes(name))) {
      progress(`${part.name}: ${part.about}`);
      const report = await part.run(run).catch((error: unknown): Report => {
        // The other parts took minutes, so their results are kept.
        progress(`${part.name} FAILED: ${error instanceof Error ? error.message : String(error)}`);
        failed.push(part.name);
        return { measured: [], ratios: {} };
      });
      measured.push(...report.measured.map((row) => ({ ...row, part: part.name })));
      // A ratio is NaN if the options left out one of its sides.
      Object.assign(
        ratios,
        Object.fromEntries(Object.entries(report.ratios).filter(([, ratio]) => !Number.isNaN(ratio))),
      );
    }
  } finally {
    await stage.close();
  }
  const endedAt = new Date().toISOString();
  const summary: RunSummary = {
    date: endedAt.slice(0, 10),
    version: libraryVersion,
    command: ['npm run bench --', ...process.argv.slice(2)].join(' '),
    parts: [...new Set(measured.map(({ part }) => part))],
    seconds: Math.round((performance.now() - began) / 1_000),
    environment: { machine: machine(), server: stage.server, contenders: stage.contenders },
  };
  const result: Result = { runs: [summary], ratios, measured };
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `${endedAt.replaceAll(':', '-')}.json`);
  writeFileSync(file, `${JSON.stringify(result, null, 2)}\n`);
  progress(`the result is in ${file}`);
  if (failed.length > 0) {
    progress(`FAILED: repeat with --only ${failed.join(',')}, and join both results with --from`);
    process.exitCode = 1;
  }
  return result;
}

const read = (files: string): Result =>
  files
    .split(',')
    .map((file) => JSON.parse(readFileSync(file, 'utf8')) as Result)
    .reduce(joined);

function progress(line: string): void {
  process.stderr.write(`${new Date().toISOString().slice(11, 19)}  ${line}\n`);
}

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
});
