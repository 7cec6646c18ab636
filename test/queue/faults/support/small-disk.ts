import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmdirSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isRoot, nobody } from '../../../../scripts/postgres/account';

const size = 24 * 1024 * 1024;
const inNamespace = ['--user', '--map-root-user', '--mount'];
/** The account of the tests' PostgreSQL servers. */
const account = isRoot ? nobody : {};

/** Linux only, and some distributions forbid it. */
export const canMount = spawnSync('unshare', [...inNamespace, 'true'], { ...account, cwd: '/' }).status === 0;

/**
 * A file system of 24 MB in memory. It is mounted in the namespace of a child process, so it disappears when the test
 * ends in any way.
 */
export async function mountSmallDisk() {
  const mountPoint = mkdtempSync(join(tmpdir(), 'small-disk-'));
  chmodSync(mountPoint, 0o755);
  const script = `mount -t tmpfs -o size=${size},mode=755 tmpfs "$0" && mkdir "$0/data" && echo mounted && read end`;
  const holder = spawn('unshare', [...inNamespace, 'sh', '-c', script, mountPoint], {
    ...account,
    cwd: '/',
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(holder, 'exit');
  await Promise.race([once(holder.stdout, 'data'), ended]);
  if (holder.exitCode !== null) throw new Error('The small disk could not be mounted.');
  const root = `/proc/${holder.pid}/root${mountPoint}`;
  const ballast = join(root, 'ballast');

  return {
    folder: join(root, 'data'),
    fill: (): void => {
      const { blocks, bsize } = statfsSync(root);
      if (blocks * bsize !== size) throw new Error(`${root} is not the small disk.`);
      // Only the namespace's own user can create files there. The write ends with ENOSPC.
      spawnSync('dd', ['if=/dev/zero', `of=${ballast}`, 'bs=4096', `count=${size / 4096}`], { ...account, cwd: '/' });
      if (statfsSync(root).bavail > 0) throw new Error('The small disk is not full.');
    },
    free: (): void => rmSync(ballast),
    async unmount(): Promise<void> {
      holder.stdin.end();
      await ended;
      rmdirSync(mountPoint);
    },
  };
}
