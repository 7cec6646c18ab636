import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { dumpOf, keys } from '../support/channels/email-queue';
import { startRelay } from '../support/servers/relay';
import { useApp } from '../support/fixture';
import { startTcpProxy } from '../support/tcp-proxy';
import { endOf, spawnTs } from '../support/ts-child';
import { until } from '../support/until';
import { start } from './support/links.hosted';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';
import { isLongRun } from '../support/long-run';

const fixture = useApp();
const { database } = fixture;
const startInOld = isLongRun ? useRelease(lastRelease) : undefined;
const accounts = (first: number, count: number) => Array.from({ length: count }, (_, n) => first + n);
const queued = async (where: string) => (await fixture.rows(`lane = 'email-queue' AND ${where}`)).length;

it('sends 100 links across an outage, a SIGKILL, a change of keys and a lost answer', async () => {
  await database.query('CREATE TABLE resets (account int PRIMARY KEY, token_hash text, reactions int DEFAULT 0)');
  const relay = fixture.keep(await startRelay({}, { closeTimeout: 100 }));
  const proxy = fixture.keep(await startTcpProxy({ host: '127.0.0.1', port: relay.port }));
  const settings = [database.url, String(proxy.port)];
  /** Resolves when the relay has accepted an email, and holds its answer back. */
  const holdNextAnswer = () => proxy.freezeAfter((chunk, sender) => sender === 'server' && chunk.includes('taken'));

  // The relay is down while the first process queues half of the links.
  proxy.refuse();
  const first = spawnTs('test/support/releases/host.child.ts', { args: ['today'] });
  const firstEnded = endOf(first);
  fixture.onCleanup(() => (first.kill('SIGKILL'), firstEnded));
  for (const order of [{ start: 'links.hosted.ts', args: [...settings, keys('a')] }, { ask: accounts(0, 50) }]) {
    first.send(order);
    await once(first, 'message');
  }
  await until('an attempt has failed', () => queued('last_error IS NOT NULL'));
  const dumps = [dumpOf(database.url)];

  // That process dies when the relay is back, and has just accepted an email.
  const accepted = holdNextAnswer();
  proxy.accept();
  await accepted;
  first.kill('SIGKILL');
  await firstEnded;
  proxy.cut();
  proxy.thaw();
  await database.query(
    'UPDATE deliveries.deliveries SET due_at = now(), lease_expires_at = now() WHERE claim_token IS NOT NULL',
  );

  // In the long run, a process of the last release without the queue sends its own emails, and leaves the others.
  if (startInOld) {
    const old = await startInOld('links.hosted.ts', settings);
    fixture.onCleanup(() => old.stop());
    await old.ask('welcome');
    await fixture.reach(1);
  }
  expect(await queued(`status = 'pending'`)).toBe(50);

  // The next process has a new key in front, and loses an answer of the relay.
  const acceptedAgain = holdNextAnswer();
  const second = await start(['today', ...settings, keys('b', 'a')]);
  fixture.onCleanup(() => second.stop());
  await acceptedAgain;
  await second.answer(accounts(50, 25));
  dumps.push(dumpOf(database.url));
  proxy.cut();
  proxy.thaw();
  await second.answer(accounts(75, 25));

  await fixture.ended();
  expect(await queued(`status = 'succeeded' AND last_error IS NULL`)).toBe(100);
  expect(await database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
  const stored = [...dumps, dumpOf(database.url)].join();
  expect(stored.includes('@private.example')).toBe(false);
  const resets = await database.query<any>('SELECT * FROM resets');
  expect(resets).toHaveLength(100);
  let copyCount = 0;
  for (const { account, token_hash, reactions } of resets) {
    const copies = relay.received(`user-${account}@private.example`);
    const token = /reset\/(\w+)/.exec(copies[0]!)![1]!;
    const identities = new Set(copies.map((copy) => copy.match(/^Message-ID: .*|reset\/\w+/gm)!.join()));
    expect([createHash('sha256').update(token).digest('hex'), reactions, identities.size]).toEqual([token_hash, 1, 1]);
    expect(stored.includes(token)).toBe(false);
    copyCount += copies.length;
  }
  // The SIGKILL and the lost answer have each caused a second copy.
  expect(copyCount).toBeGreaterThanOrEqual(102);
}, 300_000);
