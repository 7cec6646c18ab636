import type { ChildProcess, StdioOptions } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { useCleanup } from '../support/fixture';
import { lastRelease, spawnRelease } from '../support/releases/checkout';
import { createTestDatabase } from '../support/test-database';
import { endOf, spawnTs } from '../support/ts-child';

const { onCleanup } = useCleanup();
const program = 'test/releases/support/email-bytes.child.ts';
const stdio: StdioOptions = ['ignore', 'pipe', 'pipe'];
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 });

/** Runs the program, and returns what each set-up has sent, by the name of the email. */
async function sentBy(start: (args: string[]) => ChildProcess): Promise<Record<string, Record<string, string>>> {
  const database = await createTestDatabase({ empty: true });
  const folder = mkdtempSync(join(tmpdir(), 'email-bytes-'));
  onCleanup(() => (rmSync(folder, { recursive: true }), database.drop()));
  const file = join(folder, 'sent.json');
  const pem = String(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  expect(await endOf(start([database.url, pem, file]))).toMatchObject({ code: 0, stderr: '' });
  return JSON.parse(readFileSync(file, 'utf8'));
}

it('gives each transport the same bytes as the last release, for every way to write an email', async () => {
  const before = await sentBy((args) => spawnRelease(lastRelease, program, { args, stdio }));
  const today = await sentBy((args) => spawnTs(program, { args, stdio }));

  const cases = Object.entries(before).flatMap(([setUp, emails]) =>
    Object.keys(emails).map((name) => ({ setUp, name })),
  );
  const changed = cases.filter(({ setUp, name }) => today[setUp]![name] !== before[setUp]![name]);
  const show = (sent: typeof before) =>
    changed.map(({ setUp, name }) => [setUp, name, sent[setUp]![name]?.slice(0, 3_000)]);
  expect(show(today)).toEqual(show(before));
  expect(cases).toHaveLength(16 * 41);
});
