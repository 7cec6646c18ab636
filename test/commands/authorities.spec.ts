import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { findDatabase } from '../../libs/commands/src/find-database';

const url = 'postgres://ada@db.example/shop';
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'authorities-'));
  for (const name of ['provider', 'company']) writeFileSync(join(folder, name), name);
});
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => jest.restoreAllMocks());

/** Returns the connection that the command would open, and its notes. It connects nowhere. */
async function choose(env: Record<string, string>, flag?: string) {
  const write = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  jest.replaceProperty(process, 'env', { PGSSLROOTCERT: join(folder, 'provider'), ...env });
  const connection = await findDatabase(flag, process.env, new Set());
  return { connection, notes: write.mock.calls.join('') };
}

it('PGSSLROOTCERT beside a URL adds to the authorities that Node.js trusts', async () => {
  const env = { PGSSLMODE: 'verify-full', NODE_EXTRA_CA_CERTS: join(folder, 'company') };
  const ca = expect.arrayContaining(['provider', 'company', rootCertificates[0]]);
  expect(await choose(env, url)).toEqual({ connection: { connectionString: url, ssl: { ca } }, notes: '' });
});

it.each<[string, Record<string, string>, RegExp]>([
  ['', {}, /PGSSLROOTCERT is ignored.*sslmode=verify-full/],
  ['?sslmode=disable', {}, /^$/],
  ['', { PGSSLMODE: 'no-verify' }, /^$/],
  ['?sslrootcert=system', {}, /^$/],
  ['?sslmode=verify-full', { PGSSLROOTCERT: 'system' }, /^$/],
  ['?sslmode=verify-full', { PGSSLROOTCERT: 'missing.pem' }, /PGSSLROOTCERT is ignored.*cannot be read/],
  ['?sslmode=verify-full', { NODE_OPTIONS: '--use-openssl-ca' }, /PGSSLROOTCERT is ignored.*add sslrootcert/],
  ['?sslmode=verify-full', { PGSSLROOTCERT: '', PGSSLCERT: 'ada.pem' }, /PGSSLCERT .*ignored.*sslcert and sslkey/],
])('a URL with the query %j connects unchanged beside %j', async (query, env, notes) => {
  const DATABASE_URL = url + query;
  expect(await choose({ DATABASE_URL, ...env })).toEqual({
    connection: DATABASE_URL,
    notes: expect.stringMatching(notes),
  });
});
