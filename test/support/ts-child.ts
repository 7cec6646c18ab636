import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { join, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { text as textOf } from 'node:stream/consumers';

export interface TsChildOptions {
  readonly args?: readonly string[];
  /** Added to this process's environment; undefined removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Default: the repository's root. */
  readonly cwd?: string;
  /**
   * Default: piped output, which must be read because a full pipe blocks the child, and an IPC channel for `send` and
   * `message`.
   */
  readonly stdio?: StdioOptions;
}

const tsHook = join(__dirname, '../../scripts/ts-hook.cjs');

/** Arguments for Node that shorten the start of a child. */
export const codeCache = ['--require', join(__dirname, 'code-cache.cjs')];

/**
 * Runs a TypeScript file in Node without a build step. Decorators and the path aliases of tsconfig.json work, and the
 * child exits when this process does. Source maps would take a fifth of its start, so set
 * `NODE_OPTIONS=--enable-source-maps` to get exact lines in stack traces.
 *
 * @param entryFile Absolute path, or relative to the repository's root
 */
export function spawnTs(entryFile: string, options: TsChildOptions = {}): ChildProcess {
  const root = join(__dirname, '..', '..');
  const { args = [], env = {}, cwd = root, stdio = ['ignore', 'pipe', 'pipe', 'ipc'] } = options;
  return spawn(process.execPath, [...codeCache, '--require', tsHook, resolve(root, entryFile), ...args], {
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

/** Like {@link runTs}, and says how long the child waited for its timers, in ms. A busy machine doesn't add to that. */
export async function runTsWithWait(
  entryFile: string,
  options: Omit<TsChildOptions, 'stdio'>,
): Promise<TsChildEnd & { readonly waited: number }> {
  const preloads = [tsHook, join(__dirname, 'waits.child.ts')].map((file) => `--require ${JSON.stringify(file)}`);
  const env = { ...options.env, NODE_OPTIONS: [process.env.NODE_OPTIONS, ...preloads].join(' ') };
  const child = spawnTs(entryFile, { ...options, env, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] });
  const [end, waited] = await Promise.all([endOf(child), textOf(child.stdio[3] as Readable)]);
  return { ...end, waited: Number.parseInt(waited, 10) };
}
