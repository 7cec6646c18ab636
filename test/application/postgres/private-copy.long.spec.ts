import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { privateCopy } from '../../../scripts/postgres/private-copy';
import { startPostgres } from '../../../scripts/postgres/start-postgres';

test('a private copy of PostgreSQL is downloaded once, and its server and clients work', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'private-copy-'));
  chmodSync(folder, 0o755);
  const programs = await privateCopy(join(folder, 'copy'));
  expect(await privateCopy(join(folder, 'copy'))).toBe(programs);
  const server = await startPostgres({ programs });
  try {
    const run = (name: string, ...args: string[]) => String(execFileSync(join(programs, name), [server.url, ...args]));
    expect(run('psql', '-XAtc', `SELECT setting FROM pg_config WHERE name = 'BINDIR'`)).toContain(folder);
    expect(run('pg_dump')).toContain('dump complete');
  } finally {
    await server.stop();
    rmSync(folder, { recursive: true });
  }
});
