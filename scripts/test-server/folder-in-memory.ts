import { readFileSync, statfsSync } from 'node:fs';

const folder = '/dev/shm';
/**
 * Maximum size of a run's data in bytes; 0.1 GB was measured. Four times as much memory must be available for
 * everything else.
 */
const needed = 2 ** 30;

/**
 * A folder in memory (Linux), if enough is available. Every test file creates and deletes a database of 300 files,
 * which takes a tenth of the run's time on disk: ext4 doesn't reuse inodes in their first minutes and searches for free
 * ones one by one.
 */
export function folderInMemory(): string | undefined {
  try {
    const [, , type] = mounts().find(([, path]) => path === folder) ?? [];
    if (type !== 'tmpfs') return undefined;
    const { bavail, bsize } = statfsSync(folder);
    return bavail * bsize >= needed && process.availableMemory() >= 4 * needed ? folder : undefined;
  } catch {
    return undefined;
  }
}

const mounts = (): string[][] =>
  readFileSync('/proc/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '));
