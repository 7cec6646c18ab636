import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chooseDatabase, lineOfUrl } from '../../../scripts/postgres/local-database';
import { pgliteVersion } from '../../../scripts/postgres/start-pglite';

describe('the database of npm start', () => {
  const [v15, v18] = [15, 18].map((version) => ({ folder: `/opt/${version}/bin`, version }));
  let home: string;
  beforeEach(() => void (home = mkdtempSync(join(tmpdir(), 'data-'))));
  afterEach(() => rmSync(home, { recursive: true }));

  function store(name: string, version: number, usedAt = 1): string {
    const data = join(home, name, 'data');
    mkdirSync(join(data, 'global'), { recursive: true });
    writeFileSync(join(data, 'PG_VERSION'), `${version}\n`);
    writeFileSync(join(data, 'global/pg_control'), '');
    utimesSync(join(data, 'global/pg_control'), usedAt, usedAt);
    return join(home, name);
  }

  it('is the installed server, and otherwise PGlite', () => {
    expect(chooseDatabase(home, [v18!, v15!]).lines).toEqual([
      `Database: the installed PostgreSQL 18, with new data in ${home}/postgres-18.`,
    ]);
    expect(chooseDatabase(home, []).lines).toEqual([
      `Database: PGlite (embedded PostgreSQL), with new data in ${home}/pglite.`,
    ]);
    expect(chooseDatabase(undefined, [])).toMatchObject({ programs: undefined, folder: undefined });
  });

  it('stays with its data when another server is installed', () => {
    const embedded = store('pglite', pgliteVersion);
    expect(chooseDatabase(home, [v18!])).toMatchObject({
      programs: undefined,
      folder: embedded,
      lines: [expect.stringContaining('To use the installed PostgreSQL, move that folder away.')],
    });
    const folder = store('postgres-15', 15, 2);
    expect(chooseDatabase(home, [v18!, v15!])).toMatchObject({ programs: v15, folder });
  });

  it('is the most recently used folder of 1.0.0-rc.1, and the others are named', () => {
    const [folder, older] = [store('postgres-79f4d18a', 15, 2), store('postgres-ffffffff', 15, 1)];
    expect(chooseDatabase(home, [v15!])).toMatchObject({
      folder,
      database: 'postgres',
      lines: [
        `Database: the installed PostgreSQL 15, with its data in ${folder}.`,
        `Not in use: ${older}, a database of PostgreSQL 15. To use it, move ${folder} away. If you don't need it, delete it.`,
      ],
    });
  });

  it('is the folder of 0.1.0 if PostgreSQL 18 is installed, and otherwise says what to do', () => {
    const folder = store('postgres', 18);
    expect(chooseDatabase(home, [v15!, v18!])).toMatchObject({ programs: v18, folder, database: 'reference' });
    expect(chooseDatabase(home, []).lines[1]).toContain(
      `Not in use: ${folder}, a database of PostgreSQL 18. To use it, install PostgreSQL 18, and move ${home}/pglite away.`,
    );
  });

  it.each([
    ['postgres://ada:secret@db.example:5433/shop?password=secret', ' (db.example:5433/shop)'],
    ['postgres://ada:12/secret@db.example/shop', ''],
    ['postgres:///shop?host=/run/postgresql', ''],
    ['secret', ''],
  ])('names %s without its password', (url, shown) => {
    expect(lineOfUrl(url)).toBe(`Database: DATABASE_URL${shown}.`);
  });
});
