// @runs-alone
// On a busy machine, the shop's first start on PGlite takes long enough for a warning.
import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';

const patience = 180_000;
let folder: string;
let child: ChildProcess | undefined;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-shop-'));
  symlinkSync(resolve('templates'), join(folder, 'templates'));
  // Stored data decides the database, even if PostgreSQL is installed.
  const args = [join(folder, '.data/pglite')];
  const pglite = spawnTs('scripts/postgres/pglite-process.ts', { args, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  await once(pglite, 'message');
  pglite.disconnect();
  await once(pglite, 'exit');
}, patience);

afterAll(() => {
  child?.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

/** Starts the shop, with its page open. */
async function open() {
  child = spawnTs('src/main.ts', {
    cwd: folder,
    env: { DATABASE_URL: undefined, NODE_ENV: undefined, PORT: '0', NO_COLOR: '1' },
  });
  const end = endOf(child);
  let output = '';
  child.stdout!.on('data', (text: string) => (output += text));
  const url = await until('it has started', () => /Open (http:\S+)\n[^]*Ctrl-C/.exec(output)?.[1], patience);
  const leave = new AbortController();
  const { body } = await fetch(`${url}/shop/live`, { signal: leave.signal });
  let newest = 0;
  const write = (text: string) => {
    for (const [, number] of text.matchAll(/ord_(\d+)</g)) newest = Math.max(newest, Number(number));
  };
  body!
    .pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write }))
    .catch(() => undefined);
  await until('the page is updated', () => newest, patience);
  return {
    page: async () => (await fetch(url)).text(),
    newest: () => newest,
    press: (path: string, form = {}) =>
      fetch(`${url}/shop/${path}`, {
        method: 'POST',
        body: new URLSearchParams({ once: randomUUID(), ...form }),
        redirect: 'manual',
      }),
    stop: async () => {
      leave.abort();
      child!.kill('SIGINT');
      const { code, stdout, stderr } = await end;
      const warnings = (stdout + stderr).split('\n').filter((line) => /WARN|ERROR/.test(line));
      return { code, warnings, stdout };
    },
  };
}

it('prints no warning on PGlite for any button, nor for a restart with a backlog', async () => {
  const shop = await open();
  const page = await shop.page();
  const count = Number(/Place ([\d,]+) orders/.exec(page)![1]!.replace(',', ''));
  const before = shop.newest();
  await shop.press('partners', { bringBack: 'Hooli' });
  await shop.press('partners', { breakDown: 'Acme' });
  await shop.press('rush');
  await shop.press('rush');
  await until('half of them are placed', () => shop.newest() >= before + count, patience);
  const first = await shop.stop();
  expect(first).toMatchObject({ code: 0, warnings: [], stdout: expect.stringContaining('Registering 305 stores') });
  expect(page).toContain('Place 100 orders');
  expect(page).not.toContain('does not respond');

  const again = await open();
  const atRestart = again.newest();
  await again.press('partners', { bringBack: 'Hooli' });
  await again.press('rush');
  await until('they are placed', () => again.newest() >= atRestart + count, patience);
  expect(await again.stop()).toMatchObject({
    code: 0,
    warnings: [],
    stdout: expect.not.stringContaining('Registering'),
  });
}, 600_000);
