import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { userInfo } from 'node:os';
import { json } from 'node:stream/consumers';
import { insertDeliveries } from '../support/database/insert-deliveries';
import { countOf } from '../support/database/ended-rows';
import { countByStatus } from '../support/database/rows';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { startTcpProxy } from '../support/tcp-proxy';
import { runTs, runTsWithWait, spawnTs } from '../support/ts-child';
import { expectEnds, expectOneLine, runCommand } from '../support/operators/commands';

const { database } = useApp({ database: 'shared' });

beforeEach(async () => {
  await database.truncate(
    'deliveries.deliveries, deliveries.delivery_attempts, deliveries.events, deliveries.delivery_pauses',
  );
});

/** Runs a command with `--json` that must succeed and print exactly one document. */
async function answerOf<T>(...args: string[]): Promise<T> {
  const { code, stdout, stderr } = await runCommand([...args, '--json'], database.url);
  expect({ args, code, stderr }).toEqual({ args, code: 0, stderr: '' });
  return JSON.parse(stdout) as T;
}

interface Listed {
  readonly deliveries: readonly { readonly id: string; readonly destination: string }[];
}

it('supports all operations, prints one JSON document, records the actor, and starts no worker', async () => {
  await insertDeliveries(database, { count: 5, status: 'failed', error: "'410'" });
  await insertDeliveries(database, { count: 3, status: 'failed', error: "'503'" });
  await insertDeliveries(database, { count: 2, age: "interval '8 days'" });
  // Due in a channel that the application has: a worker would take it at once.
  await insertDeliveries(database, { count: 1, status: 'pending', channel: 'partner_notification' });

  const listed = await answerOf<Listed>(
    'list',
    '--status',
    'failed',
    '--error',
    '410',
    '--newer-than',
    '1h',
    '--limit',
    '3',
  );
  expect(listed.deliveries.map(({ destination }) => destination)).toEqual(['customer 1', 'customer 2', 'customer 3']);
  const [one, other] = listed.deliveries.map(({ id }) => id);
  const shown = await answerOf<object>('show', one!);
  const retried = await answerOf<object>('retry', one!, '--actor', 'ada');
  const cancelled = await answerOf<object>('cancel', other!);
  expect(shown).toMatchObject({ id: one, status: expect.any(String), payload: null, attemptRows: [] });
  expect(retried).toEqual({ id: one, dueAt: expect.any(String), restartedBehind: 0 });
  expect(cancelled).toEqual({ id: other, was: 'failed', wasInFlight: false });
  const count = await answerOf<object>('retry', '--channel', 'mail', '--dry-run');
  const stats = await answerOf<{ channels: { channel: string }[] }>('stats');
  expect(count).toMatchObject({ count: 6, capped: false });
  expect(stats.channels.map(({ channel }) => channel)).toEqual([
    'announcement',
    'backchannel_logout',
    'email',
    'handlers',
    'mail',
    'order_email',
    'partner_notification',
    'webhooks',
  ]);
  expect(await answerOf('delete-channel', 'mail', '--dry-run')).toEqual({ count: 10, capped: false });
  expect(await answerOf('delete-channel', 'fax')).toEqual({ deleted: 0 });
  const many = await answerOf<{ id: string }>('retry', '--channel', 'mail', '--error', '503');
  expect(many).toMatchObject({ kind: 'retry', status: 'done', expected: 3, done: 3, actor: userInfo().username });
  expect(many).toEqual(await answerOf<object>('operations', many.id));
  expect(await answerOf('situation')).toMatchObject({
    kind: 'failed',
    line: expect.stringMatching(/^\d+ deliveries of mail failed/),
  });
  expect(await answerOf('receivers', '--failing')).toEqual([]);
  expect(await answerOf('search', one!)).toEqual([{ kind: 'delivery', id: one }]);
  expect(await answerOf('send-now', '--channel', 'fax')).toMatchObject({ outcome: 'nothing' });
  expect(await answerOf('pause', 'partner_notification', '--lane', 'l', '--for', '1h')).toMatchObject({ lane: 'l' });
  await answerOf('pause', '--all', '--actor', 'ada');
  expect(await answerOf('resume', '--all', '--actor', 'ada')).toMatchObject([{ channel: '*', actor: 'ada' }]);
  const resumed = await answerOf<object[]>('resume', 'partner_notification', '--lane', 'l');
  const cleaned = await answerOf<object>('clean-up');
  expect(resumed).toHaveLength(1);
  expect(cleaned).toMatchObject({ complete: true });

  const actors = await database.query(
    'SELECT type, actor, count(*)::integer AS n FROM deliveries.events WHERE audit GROUP BY 1, 2 ORDER BY 1, 2',
  );
  const me = userInfo().username;
  expect(actors).toEqual([
    { type: 'channel_paused', actor: 'ada', n: 1 },
    { type: 'channel_paused', actor: me, n: 1 },
    { type: 'channel_resumed', actor: 'ada', n: 1 },
    { type: 'channel_resumed', actor: me, n: 1 },
    { type: 'delivery_cancelled', actor: me, n: 1 },
    { type: 'delivery_retried', actor: 'ada', n: 1 },
    { type: 'delivery_retried', actor: me, n: 1 },
  ]);
  expect(
    await countOf(database, 'deliveries', "channel = 'partner_notification' AND attempts = 1 AND status = 'pending'"),
  ).toBe(1);
});

it('prints tables without control characters from the recorded data', async () => {
  await insertDeliveries(database, { count: 1, status: 'failed', error: "'410'" });
  await database.query("UPDATE deliveries.deliveries SET destination = E'a\\u001b[2Jb\\nc\\u202ed'");
  const list = await runCommand(['list'], database.url);
  const document = await runCommand(['list', '--json'], database.url);
  expect(list.stdout).toMatch(
    /^CREATED +STATUS +CHANNEL +DESTINATION +KEY +ATTEMPTS +ERROR +DUE +ID\n\d{4}-\S+Z +failed +mail +a\\u001b\[2Jb\\u000ac\\u202ed +- +1 +410 +- +[0-9a-f-]{36}\n$/,
  );
  expect(['\u001b', '\u202e'].filter((character) => document.stdout.includes(character))).toEqual([]);
  expect((JSON.parse(document.stdout) as Listed).deliveries[0]!.destination).toBe('a\u001b[2Jb\nc\u202ed');
});

it('has different exit codes for success, refusal and wrong usage', async () => {
  await insertDeliveries(database, { count: 1, status: 'pending' });
  const [{ id }] = (await database.query('SELECT id FROM deliveries.deliveries')) as [{ id: string }];
  await expectEnds(database.url, [
    [1, /^nest-deliveries: Delivery \S+ is pending: no retry/, ['retry', id]],
    [2, /^error: unknown option '--statu'/, ['list', '--statu', 'failed']],
    [2, /^nest-deliveries: status must be failed or cancelled/, ['retry', '--status', 'pending']],
    [2, /^nest-deliveries: channel must name a channel/, ['resume']],
    [2, /^nest-deliveries: createdBefore must be a day that exists/, ['cancel', '--created-before', '2026-02-31']],
  ]);
  expect(await countByStatus(database)).toEqual({ pending: 1 });
});

it('works without an application, except for commands that need its channels', async () => {
  await insertDeliveries(database, { count: 2, status: 'failed' });
  const run = (...args: string[]) => runTs('libs/commands/src/bin.ts', { args, env: { DATABASE_URL: database.url } });
  const [stats, help] = await Promise.all([run('stats'), run('--help')]);
  expect(stats).toMatchObject({ code: 0, stdout: expect.stringMatching(/^mail .* 2 +-$/m) });
  expect(help).toMatchObject({ code: 0, stdout: expect.stringContaining('migrate') });
  expect(help.stdout).not.toContain('clean-up');
});

describe('a command exits', () => {
  it('within 10 s if the port is closed, the server is silent, the login fails, or the connection breaks or freezes', async () => {
    const silent = createServer().listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const timed = (args: string[], url: string) => runTsWithWait('src/cli.ts', { args, env: { DATABASE_URL: url } });
    const [cut, frozen] = await Promise.all([throughProxy('cut'), throughProxy('freeze')]);
    const stranger = new URL(database.url);
    stranger.username = 'nobody_knows_me';
    const [hole, refused, lost, stuck, closed] = await Promise.all([
      timed(['stats'], `postgres://127.0.0.1:${port}/x`),
      timed(['clean-up'], stranger.toString()),
      timed(['list'], cut.url),
      timed(['list'], frozen.url),
      timed(['retry', '--status', 'failed'], 'postgres://127.0.0.1:1/x'),
    ]);
    silent.close();
    await Promise.all([cut.close(), frozen.close()]);
    expectOneLine(hole, /PostgreSQL cannot be reached|did not respond/);
    expectOneLine(refused, /PostgreSQL rejects the login: .*nobody_knows_me/);
    expectOneLine(lost, /PostgreSQL cannot be reached/);
    expectOneLine(stuck, /PostgreSQL did not respond within 5 s/);
    expectOneLine(closed, /PostgreSQL cannot be reached: connect ECONNREFUSED/);
    for (const { waited } of [hole, stuck]) expect(waited).toBeLessThan(10_000);
    for (const { waited } of [refused, lost, closed]) expect(waited).toBeLessThan(5_000);
  });

  /** A proxy to the database that fails at the first statement of a read. */
  async function throughProxy(fault: 'cut' | 'freeze'): Promise<{ url: string; close: () => Promise<void> }> {
    const url = new URL(database.url);
    const proxy = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
    url.port = String(proxy.port);
    const reached = proxy.freezeAfter((chunk, from) => from === 'client' && chunk.includes('statement_timeout'));
    if (fault === 'cut') void reached.then(() => proxy.cut());
    return { url: url.toString(), close: () => proxy.close() };
  }

  it('when its output is closed early, but writes everything to a slow reader', async () => {
    await insertDeliveries(database, { count: 12_000 });
    const args = ['list', '--limit', '100000', '--json'];
    const start = () =>
      spawnTs('src/cli.ts', { args, env: { DATABASE_URL: database.url }, stdio: ['ignore', 'pipe', 'pipe'] });

    const head = start();
    const headEnd = once(head, 'close');
    let words = '';
    head.stderr!.setEncoding('utf8').on('data', (text: string) => (words += text));
    await once(head.stdout!, 'readable');
    expect((head.stdout!.read(10) as Buffer).toString()).toBe('{\n  "deliv');
    head.stdout!.destroy();
    expect(await headEnd).toEqual([0, null]);
    expect(words).toBe('');

    const slow = start();
    const slowEnd = once(slow, 'close');
    // Unread output fills this stream's buffer and then the pipe, so the command has to wait.
    await once(slow.stdout!, 'readable');
    await until('the buffer is full', () => slow.stdout!.readableLength >= slow.stdout!.readableHighWaterMark);
    expect(slow.exitCode).toBeNull();
    const document = (await json(slow.stdout!)) as Listed;
    expect(document.deliveries).toHaveLength(12_000);
    expect(await slowEnd).toEqual([0, null]);
  });
});
