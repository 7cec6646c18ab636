import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Reserves a data folder until this process ends. PGlite has no lock, and two instances would corrupt the data.
 *
 * Each process writes its own file, and then looks for those of others. Of two processes that start together, at least
 * one sees the other.
 *
 * @returns `announce`, which stores the URL for the error message of other processes
 * @throws Error if another process uses the folder
 */
export function lockFolder(folder: string): { announce(url: string): void } {
  const fileOf = (pid: number | string): string => join(folder, `${pid}.lock`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(fileOf(process.pid), '');
  process.once('exit', () => rmSync(fileOf(process.pid), { force: true }));
  for (const name of readdirSync(folder)) {
    const pid = /^(\d+)\.lock$/.exec(name)?.[1];
    if (pid === undefined || Number(pid) === process.pid) continue;
    if (runsPglite(Number(pid))) {
      const url = readFileSync(fileOf(pid), 'utf8');
      const share = url && `, or share its database: set DATABASE_URL=${url}`;
      throw new Error(`Another process (${pid}), probably of "npm start", runs PGlite in ${folder}. Stop it${share}`);
    }
    rmSync(fileOf(pid), { force: true });
  }
  return { announce: (url) => writeFileSync(fileOf(process.pid), url) };
}

/** After a crash or a reboot, the id may belong to another program. Without `ps`, any process with this id counts. */
function runsPglite(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  const { status, stdout } = spawnSync('ps', ['-ww', '-o', 'args=', '-p', String(pid)], { encoding: 'utf8' });
  return status !== 0 || stdout.includes('pglite-process');
}
