import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { findPrograms } from '../../../scripts/postgres/programs';

/** Connects to a server that may still be starting. */
export async function connect(url: string): Promise<Client> {
  for (let tries = 1; ; tries++) {
    // The statement that fails reports the error.
    const client = new Client(url).on('error', () => undefined);
    try {
      await client.connect();
      return client;
    } catch (error) {
      if (tries === 60) throw error;
      await sleep(2_000);
    }
  }
}

/**
 * Runs PostgreSQL under callgrind during `work`. At each `pg_sleep`, a backend writes a profile of what it has run
 * since the previous one into `folder`.
 *
 * @param data the data directory of a stopped server
 */
export async function underCallgrind(
  data: string,
  url: string,
  folder: string,
  work: () => Promise<void>,
): Promise<void> {
  const settings = ['listen_addresses=127.0.0.1', 'unix_socket_directories=', 'autovacuum=off', 'fsync=off'];
  const callgrind = ['--tool=callgrind', '--dump-before=pg_sleep', `--callgrind-out-file=${folder}/%p`];
  const postgres = [join(findPrograms(), 'postgres'), '-D', data, '-p', new URL(url).port];
  const { uid, gid } = statSync(data);
  const args = [...callgrind, ...postgres, ...settings.flatMap((setting) => ['-c', setting])];
  const server = spawn('valgrind', args, { uid, gid, cwd: folder, stdio: 'ignore' });
  await once(server, 'spawn');
  const ended = once(server, 'exit');
  try {
    await work();
  } finally {
    server.kill('SIGQUIT');
    await ended;
  }
}

/** The path of a connection's profile with this number. The first has the number 1. */
export const profileOf = (client: Client, folder: string, number: number): string =>
  join(folder, `${(client as { processID?: number }).processID}.${number}`);

export const instructionsIn = (profile: string): number =>
  Number(/^(?:totals|summary): (\d+)/m.exec(readFileSync(profile, 'latin1'))![1]);

/** Runs a command's main function with a temporary folder, in which the server's user may write too. */
export function runInFolder(main: (folder: string) => Promise<void>): void {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-instructions-'));
  chmodSync(folder, 0o777);
  main(folder)
    .finally(() => rmSync(folder, { recursive: true, force: true }))
    .catch((error: unknown) => {
      process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
      process.exit(1);
    });
}
