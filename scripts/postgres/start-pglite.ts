import { fork } from 'node:child_process';
import { once } from 'node:events';
import { extname, join, resolve } from 'node:path';
import type { PgliteMessage } from './pglite-process';

/** The major version of PostgreSQL in PGlite. Another one can't open the data that `npm start` has stored. */
export const pgliteVersion = 19;

export interface Pglite {
  /** Connects as superuser without a password. Only reachable from this machine. */
  readonly url: string;
  /** As in `SHOW server_version`. */
  readonly version: string;
  stop(): Promise<void>;
}

/**
 * Starts PGlite, which is PostgreSQL compiled to WebAssembly. It runs one transaction at a time, so to its clients it
 * looks like a pooler in transaction mode. It stops when this process ends, even by SIGKILL.
 *
 * @param directory Folder for persistent data. Default: the data is in memory
 */
export async function startPglite(directory?: string): Promise<Pglite> {
  // Uses the extension of this file, which is either compiled or TypeScript.
  const child = fork(join(__dirname, `pglite-process${extname(__filename)}`), directory ? [resolve(directory)] : [], {
    detached: true, // Ctrl-C reaches only this process, which may still need the database to shut down.
    execArgv: process.execArgv,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const ended = once(child, 'exit');
  const [answer] = (await Promise.race([
    once(child, 'message'),
    ended.then(([code, signal]) => [{ error: `PGlite ended while it started (${code ?? signal}).` }]),
  ])) as [PgliteMessage];
  if ('error' in answer) {
    await ended;
    throw new Error(answer.error);
  }
  const stop = async (): Promise<void> => {
    if (child.connected) child.disconnect();
    await ended;
  };
  return { ...answer, stop };
}
