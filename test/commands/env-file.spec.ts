import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadEnvFile } from '../../libs/commands/src/env-file';

describe('.env', () => {
  const folder = mkdtempSync(join(tmpdir(), 'env-'));
  afterAll(() => rmSync(folder, { recursive: true }));

  it.each([
    ['a byte order mark', '\uFEFFURL=a\r\n', 'a'],
    [
      'variables',
      'URL="${DB_USER}:${SET}@${HOST}"\nDB_USER=ada\nHOST=${DB_USER}.example\nSET=file',
      'ada:shell@ada.example',
    ],
    ['a line of spaces, and an indented comment', 'A=1\n \t \n  # URL=b\n  URL = a ', 'a'],
    ['a line without a value', 'A=\nsome words\nexport URL=a', 'a'],
    ['escapes in single quotes', "URL='a\\nb'", 'a\\nb'],
    ['a colon', 'URL: a', 'a'],
    ['a value of several lines', 'URL="a\\nb" # c\nKEY=`x\nURL=y\n`', 'a\nb'],
    ['other dollar signs', 'URL=$SET$$${UNSET}${URL}', '$SET$$${UNSET}${URL}'],
    ['defaults', 'EMPTY=\nURL=${PORT:-5432},${SET:-a},${EMPTY:-b},${EMPTY-c},${PORT-d},${PORT:-}', '5432,shell,b,,d,'],
    ['nested defaults', 'URL=${URL:-postgres://${HOST:-${SET}}:${PORT:=5432}/db}', 'postgres://shell:5432/db'],
    ['required and alternative values', 'URL=${SET:?set it}${SET:+,a}${PORT:+,b},${PORT:?}', 'shell,a,${PORT:?}'],
    ['braces that belong to no variable', 'URL=}{${SET}}${PORT:-${SET}', '}{shell}${PORT:-shell'],
    ['# in a quoted password', 'URL="postgres://a:b#c@host/db" # comment', 'postgres://a:b#c@host/db'],
  ])('is read with %s', (_, content, expected) => {
    writeFileSync(join(folder, '.env'), content);
    const env: NodeJS.ProcessEnv = { SET: 'shell' };
    loadEnvFile(join(folder, '.env'), env);
    expect(env).toMatchObject({ URL: expected, SET: 'shell' });
  });

  it.each([
    ['UTF-16', Buffer.from('\uFEFFURL=a\r\n', 'utf16le'), 'Save it as UTF-8'],
    ['UTF-16 without a byte order mark', Buffer.from('URL=a\r\n', 'utf16le'), 'Save it as UTF-8'],
    ['Windows-1252', Buffer.from('PGPASSWORD=Grüße', 'latin1'), 'Save it as UTF-8'],
    ['# in a password without quotes', 'A=1\nDATABASE_URL=postgres://a:Qx7@Zk#9w@host/db', 'Write it as %23'],
  ])('is refused with %s', (_, content, advice) => {
    writeFileSync(join(folder, '.env'), content);
    expect(() => loadEnvFile(join(folder, '.env'), {})).toThrow(advice);
  });
});
