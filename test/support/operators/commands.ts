import type { Type } from '@nestjs/common';
import { runCommands } from 'nest-deliveries/commands';
import { reportFailure } from '../../../libs/commands/src/output';
import { runStandalone } from '../../../libs/commands/src/run-standalone';
import { CliModule } from '../../../src/cli';
import { endOf, spawnTs, type TsChildEnd } from '../ts-child';

/** What a command printed, and its exit code. */
export type CommandResult = Pick<TsChildEnd, 'code' | 'stdout' | 'stderr'>;

/**
 * Runs a command of the reference application in this process, one at a time. A separate process would take a second to
 * load.
 *
 * @param url Database URL; undefined to leave it unset
 */
export function runCommand(
  args: readonly string[],
  url: string | undefined,
  module: Type = CliModule,
): Promise<CommandResult> {
  return runInThisProcess(() => runCommands(module), args, { DATABASE_URL: url });
}

/** Like {@link runCommand}, but runs `npx nest-deliveries` in the folder `cwd`. */
export async function runBin(args: readonly string[], variables: NodeJS.ProcessEnv, cwd = '.'): Promise<CommandResult> {
  const previous = process.cwd();
  process.chdir(cwd);
  try {
    return await runInThisProcess(() => runStandalone().catch(reportFailure), args, variables);
  } finally {
    process.chdir(previous);
  }
}

/** @param variables Added to the environment; undefined removes a variable */
async function runInThisProcess(
  main: () => Promise<void>,
  args: readonly string[],
  variables: NodeJS.ProcessEnv,
): Promise<CommandResult> {
  const { argv, env, stdout } = process;
  const result = { code: undefined as number | undefined, stdout: '', stderr: '' };
  const write = (to: 'stdout' | 'stderr') =>
    jest.spyOn(process[to], 'write').mockImplementation((text) => {
      if (result.code === undefined) result[to] += String(text);
      return true;
    });
  const exit = jest.spyOn(process, 'exit').mockImplementation((code) => {
    result.code ??= Number(code ?? 0);
    throw new Error('The command ended.');
  });
  const spies = [write('stdout'), write('stderr'), exit];
  const listeners = stdout.listeners('error');
  const symbols = Object.getOwnPropertySymbols(globalThis);
  process.argv = ['node', 'deliveries', ...args];
  process.env = Object.fromEntries(Object.entries({ ...env, ...variables }).filter(([, value]) => value !== undefined));
  try {
    await main();
    return { ...result, code: result.code ?? Number(process.exitCode ?? 0) };
  } finally {
    for (const spy of spies) spy.mockRestore();
    for (const listener of stdout.listeners('error')) {
      if (!listeners.includes(listener)) stdout.off('error', listener as () => void);
    }
    // A process that runs a command is marked, so that it starts no workers.
    for (const symbol of Object.getOwnPropertySymbols(globalThis)) {
      if (!symbols.includes(symbol)) Reflect.deleteProperty(globalThis, symbol);
    }
    Object.assign(process, { argv, env, exitCode: undefined });
  }
}

export interface CommandEnd extends TsChildEnd {
  /** Time from the last output to the exit, in ms. */
  readonly lingered: number;
}

/**
 * Runs a command of the reference application.
 *
 * @param url Database URL; undefined to leave it unset
 */
export async function deliveries(args: readonly string[], url: string | undefined): Promise<CommandEnd> {
  const child = spawnTs('src/cli.ts', { args, env: { DATABASE_URL: url }, stdio: ['ignore', 'pipe', 'pipe'] });
  let lastWord = performance.now();
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', () => (lastWord = performance.now()));
  const end = await endOf(child);
  return { ...end, lingered: performance.now() - lastWord };
}

/** Runs `atOnce` at a time, because each loads Nest and TypeORM, which takes 1.5 s of CPU time. */
export async function inTurn<T>(work: readonly (() => Promise<T>)[], atOnce = 3): Promise<T[]> {
  const results: T[] = [];
  const queue = [...work.entries()];
  const worker = async (): Promise<void> => {
    for (let next = queue.shift(); next; next = queue.shift()) results[next[0]] = await next[1]();
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
  return results;
}

/** Runs commands and checks the exit code and standard error of each. */
export async function expectEnds(
  url: string,
  cases: readonly [code: number, words: RegExp, args: string[]][],
): Promise<void> {
  const ends: CommandResult[] = [];
  for (const [, , args] of cases) ends.push(await runCommand(args, url));
  expect(ends.map(({ code }) => code)).toEqual(cases.map(([code]) => code));
  ends.forEach(({ stderr }, at) => expect(stderr).toMatch(cases[at]![1]));
}

/** Expects one line on standard error, nothing on standard output, and exit code 1. */
export function expectOneLine({ code, stdout, stderr }: TsChildEnd, line: RegExp): void {
  expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
  expect(stderr).toMatch(/^nest-deliveries: [^\n]+\n$/);
  expect(stderr).toMatch(line);
}
