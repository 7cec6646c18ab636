import { chmodSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { privateCopy } from '../../../scripts/postgres/private-copy';

describe('a private copy of PostgreSQL that cannot be downloaded', () => {
  const { PATH } = process.env;
  let folder: string;
  beforeEach(() => {
    chmodSync((folder = mkdtempSync(join(tmpdir(), 'private-copy-'))), 0o755);
    process.env.PATH = folder;
  });
  afterEach(() => {
    process.env.PATH = PATH;
    rmSync(folder, { recursive: true });
  });

  it('names the package managers that it looked for, and says how to install PostgreSQL', async () => {
    await expect(privateCopy(join(folder, 'copy'))).rejects.toThrow(
      /found none of apt-get, micromamba, mamba, conda.*TEST_DATABASE_URL.*\n.*apt-get install postgresql/,
    );
  });

  it('tries each package manager, gives their reasons, and leaves nothing behind', async () => {
    const programs = { 'apt-get': 'exit 0', 'apt-cache': 'echo postgresql-14', conda: 'exit 3' };
    for (const [name, script] of Object.entries(programs)) {
      writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    await expect(privateCopy(join(folder, 'copy'))).rejects.toThrow(
      '(apt-get: its sources have no PostgreSQL 15 or newer; conda: conda exited with code 3)',
    );
    expect(readdirSync(join(folder, 'copy'))).toEqual([]);
  });
});
