import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { join, resolve } from 'node:path';

export interface TsChildOptions {
  readonly args?: readonly string[];
  /** Added to this process's environment; undefined removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Default: the repository's root. */
  readonly cwd?: string;
  /** Default: piped output, which must be read because a full pipe blocks the child, and an IPC channel for `send` and `message`. */
  readonly stdio?: StdioOptions;
}

/**
 * Runs a TypeScript file in Node without a build step. Decorators and the path aliases of tsconfig.json work, and the child exits when this
 * process does. Source maps would take a fifth of its start, so set `NODE_OPTIONS=--enable-source-maps` to get exact lines in stack traces.
 *
 * @param entryFile Absolute path, or relative to the repository's root
 */
export function spawnTs(entryFile: string, options: TsChildOptions = {}): ChildProcess {
  const root = join(__dirname, '..', '..');
  const { args = [], env = {}, cwd = root, stdio = ['ignore', 'pipe', 'pipe', 'ipc'] } = options;
  const hook = join(__dirname, 'ts-hook.cjs');
  return spawn(process.execPath, ['--require', hook, resolve(root, entryFile), ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio,
  });
}

/** The result of a child process. */
export interface TsChildEnd {
  /** Null if a signal ended it. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Collects the piped output of a child and resolves when the child has exited and the output is complete. */
export async function endOf(child: ChildProcess): Promise<TsChildEnd> {
  let stdout = '';
  let stderr = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
  return { code, signal, stdout, stderr };
}

/** Runs a TypeScript file until it exits. */
export function runTs(entryFile: string, options: Omit<TsChildOptions, 'stdio'> = {}): Promise<TsChildEnd> {
  return endOf(spawnTs(entryFile, { ...options, stdio: ['ignore', 'pipe', 'pipe'] }));
}
