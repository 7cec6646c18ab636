import { DiscoveryService } from '@nestjs/core';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { scriptedResolver } from 'nest-deliveries/outbound-http';
import { WebhookConfig, WebhookDestination, type WebhookOutbox } from 'nest-deliveries/webhooks';
import { z } from 'zod';
import { ChannelRegistry, type Channel } from '../../../libs/queue/src/channels/registry/channel-registry';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { listen } from '../../support/servers/listen';
import { withWait } from '../../support/waits';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import {
  newKeyring,
  newSigningKey,
  oneEventType,
  startWebhooksApp,
  type WebhooksApp,
} from '../../support/webhooks/webhooks-app';

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let receiver: TestReceiver;
const resolver = scriptedResolver();
const keyring = newKeyring();
const opened: WebhookOutbox[] = [];
const servers: { close(): unknown }[] = [];

beforeAll(async () => {
  app = keep(await startWebhooksApp(database.url, { keyring, http: { resolver } }, { run: [] }));
});

beforeEach(async () => {
  receiver = await startTestReceiver();
});

afterEach(async () => {
  await Promise.all(opened.splice(0).map((outbox) => outbox.close()));
  for (const each of [receiver, ...servers.splice(0)]) each.close();
});

let namespaces = 0;

async function open(destination = WebhookDestination.loopbackTest(receiver.url), quota = 10): Promise<WebhookOutbox> {
  const config = new WebhookConfig({ namespace: `n-${(namespaces += 1)}`, destination, quota });
  const outbox = await app.outboxes.open(config, newSigningKey(), { workers: 0 });
  opened.push(outbox);
  return outbox;
}

const enqueue = async (outbox: WebhookOutbox, key = 'k'): Promise<string> =>
  (await app.dataSource.transaction((tx) => outbox.enqueue(tx, key, 'a', Buffer.from('{}')))).id;

const channelOf = (outbox: WebhookOutbox): Channel =>
  app.module
    .get(ChannelRegistry)
    .all()
    .find(({ name }) => name === `webhooks.${outbox.namespace}`)!;

it('the defaults are a lease of 30 s, 10 s per request, ten attempts and a window of one day', async () => {
  const outbox = await open();
  expect(channelOf(outbox)).toMatchObject({
    lease: 30_000,
    sendTimeout: 10_000,
    maxAttempts: 10,
    maxAge: 86_400_000,
    retention: { succeeded: 'manual', failed: 'manual', cancelled: 'manual' },
    revivesCancelled: false,
  });
  const began = performance.now();
  await enqueue(outbox);
  const [row] = await database.query<{ window: number }>(
    `SELECT extract(epoch FROM deadline - created_at)::float8 AS window FROM deliveries.deliveries WHERE channel = $1`,
    [channelOf(outbox).name],
  );
  expect(Math.abs(row!.window - 86_400) * 1_000).toBeLessThan(1 + performance.now() - began);
});

it('claims one event at a time, for 30 s', async () => {
  const outbox = await open();
  await enqueue(outbox, 'a');
  await enqueue(outbox, 'b');
  const [arrived, answered] = [gate(), gate()];
  receiver.answer(async () => {
    arrived.open();
    await answered.passed;
    return 200;
  });
  const dispatch = outbox.dispatchNext('w');
  await arrived.passed;
  const rows = await database.query<{ claimed: boolean; lease: number | null }>(
    `SELECT claim_token IS NOT NULL AS claimed, extract(epoch FROM lease_expires_at - clock_timestamp())::float8 AS lease
       FROM deliveries.deliveries WHERE channel = $1 ORDER BY created_at`,
    [channelOf(outbox).name],
  );
  answered.open();
  await dispatch;
  expect(rows.map(({ claimed }) => claimed)).toEqual([true, false]);
  expect(rows[0]!.lease).toBeGreaterThan(20);
  expect(rows[0]!.lease).toBeLessThanOrEqual(30);
});

it('four workers of two processes send each event once', async () => {
  const other = await startWebhooksApp(database.url, { keyring }, { run: [] });
  try {
    const key = newSigningKey();
    const destination = WebhookDestination.loopbackTest(receiver.url);
    const config = new WebhookConfig({ namespace: 'shared', destination, quota: 50 });
    const outbox = await app.outboxes.open(config, key, { workers: 2, concurrency: 5 });
    opened.push(outbox, await other.outboxes.open(config, key, { workers: 2, concurrency: 5 }));
    const ids = await app.dataSource.transaction(async (tx) => {
      const enqueued: string[] = [];
      for (let n = 0; n < 50; n += 1) enqueued.push((await outbox.enqueue(tx, `k-${n}`, 'a', Buffer.from('{}'))).id);
      return enqueued;
    });
    await until('all are accepted', async () => {
      const rows = await database.query(
        `SELECT FROM deliveries.deliveries WHERE channel = 'webhooks.shared' AND status = 'succeeded'`,
      );
      return rows.length === 50;
    });
    const arrived = receiver.arrivals.map(({ headers }) => headers['rullst-webhook-id']!);
    expect(arrived.toSorted()).toEqual(ids.toSorted());
  } finally {
    await Promise.all(opened.splice(0).map((each) => each.close()));
    await other.close();
  }
});

it('allows three seconds for DNS, three for connecting with TLS, and the rest of the send timeout for the response', async () => {
  resolver.answer('silent.example.test', () => new Promise(() => undefined));
  const mute = createTcpServer((socket) => socket.on('error', () => undefined).resume());
  servers.push(mute);
  const port = await listen(mute);
  const outboxes = await Promise.all([
    open(WebhookDestination.approvedHttps('https://silent.example.test/')),
    open(WebhookDestination.loopbackTest(`https://127.0.0.1:${port}/`)),
    open(),
  ]);
  await Promise.all(outboxes.map((outbox) => enqueue(outbox)));
  // The latest deadline that still comes clearly before the send timeout, so that a stall doesn't expire the event.
  await database.query(
    `UPDATE deliveries.deliveries SET deadline = clock_timestamp() + interval '9 s' WHERE channel = $1`,
    [channelOf(outboxes[2]).name],
  );
  receiver.answer(() => new Promise(() => undefined));
  const began = performance.now();
  const [resolving, connecting, answering] = await Promise.all(
    outboxes.map(async (outbox) => {
      const { result, waited } = await withWait(() => outbox.dispatchNext('w'));
      return { ...result, waited, after: performance.now() - began };
    }),
  );
  expect(resolving).toMatchObject({ type: 'retryScheduled', code: 'timeout:resolve' });
  expect(connecting).toMatchObject({ type: 'retryScheduled', code: 'timeout:connect' });
  for (const { after, waited } of [resolving!, connecting!]) {
    expect(after).toBeGreaterThan(2_900);
    expect(waited).toBeLessThanOrEqual(3_000);
  }
  // No time is left for another attempt.
  expect(answering).toMatchObject({ type: 'failed', code: 'timeout:response' });
  expect(answering!.waited).toBeLessThanOrEqual(9_000);
  expect(receiver.arrivals).toHaveLength(1);
});

it('retries after an unknown host name, an empty DNS response or a refused connection', async () => {
  resolver.answer('empty.example.test', []);
  const destinations = [
    WebhookDestination.approvedHttps('https://unknown.example.test/'),
    WebhookDestination.approvedHttps('https://empty.example.test/'),
    WebhookDestination.loopbackTest('http://127.0.0.1:1/'),
  ];
  const outcomes: unknown[] = [];
  for (const destination of destinations) {
    const outbox = await open(destination);
    await enqueue(outbox);
    const { type, ...rest } = await outbox.dispatchNext('w');
    outcomes.push([type, (rest as { code: string }).code]);
  }
  expect(outcomes).toEqual([
    ['retryScheduled', 'dns:ENOTFOUND'],
    ['retryScheduled', 'dns:no-addresses'],
    ['retryScheduled', 'ECONNREFUSED'],
  ]);
});

it.each([
  [200, { type: 'accepted' }],
  [400, { type: 'failed', code: '400' }],
])('does not store the body of a %i response', async (status, outcome) => {
  const canary = 'said-by-the-receiver';
  let written = 0;
  let ended: Promise<unknown> | undefined;
  const endless: Server = createServer((request, response) => {
    request.resume();
    response.writeHead(status, { 'x-canary': canary });
    ended = once(response, 'close');
    const more = (): void => {
      while (response.writable && response.write(canary.repeat(50))) written += 1_000;
    };
    response.on('drain', more).on('error', () => undefined);
    more();
  });
  servers.push(endless);
  const outbox = await open(WebhookDestination.loopbackTest(`http://127.0.0.1:${await listen(endless)}/`));
  await enqueue(outbox);
  expect(await outbox.dispatchNext('w')).toMatchObject(outcome);
  // The client closes the connection at once; only the kernel's buffers were filled.
  await ended;
  expect(written).toBeLessThan(20_000_000);
  const rows = await database.query(
    `SELECT to_jsonb(d)::text || coalesce((SELECT string_agg(to_jsonb(a)::text, '') FROM deliveries.delivery_attempts a), '') AS all
       FROM deliveries.deliveries d WHERE d.channel = $1`,
    [channelOf(outbox).name],
  );
  expect(rows).toHaveLength(1);
  expect(JSON.stringify(rows)).not.toContain(canary);
});

it('a stale worker can neither end nor retry an event that was cancelled in the meantime', async () => {
  const outbox = await open();
  const id = await enqueue(outbox);
  receiver.answer(async () => {
    await outbox.cancel(id);
    return 503;
  });
  await expect(outbox.dispatchNext('stale')).rejects.toMatchObject({ code: 'WEBHOOK_CLAIM_LOST', messageId: id });
  const rows = await database.query(`SELECT status, claim_token FROM deliveries.deliveries WHERE channel = $1`, [
    channelOf(outbox).name,
  ]);
  expect(rows).toEqual([{ status: 'cancelled', claim_token: null }]);
});

it('limits its own statements, and the wait of enqueue for locks, to ten seconds', async () => {
  await database.query(`
    CREATE TABLE limits (what text, statement text, of_locks text);
    CREATE FUNCTION note_limits() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      INSERT INTO limits VALUES (TG_TABLE_NAME || ' ' || TG_OP, current_setting('statement_timeout'), current_setting('lock_timeout'));
      RETURN coalesce(NEW, OLD);
    END $$;
    CREATE TRIGGER note BEFORE INSERT OR UPDATE OR DELETE ON deliveries.deliveries FOR EACH ROW EXECUTE FUNCTION note_limits();
    CREATE TRIGGER note BEFORE INSERT OR UPDATE ON deliveries.webhook_places FOR EACH ROW EXECUTE FUNCTION note_limits();`);
  const noted = async (work: () => Promise<unknown>): Promise<unknown[]> => {
    await database.truncate('limits');
    await work();
    return database.query('SELECT DISTINCT what, statement FROM limits ORDER BY 1');
  };
  let outbox!: WebhookOutbox;
  const opening = await noted(async () => void (outbox = await open()));
  expect(opening).toEqual([{ what: 'webhook_places INSERT', statement: '10s' }]);
  // In the caller's own transaction, only the wait for a place in the quota is limited.
  let id!: string;
  await noted(async () => void (id = await enqueue(outbox)));
  expect(await database.query(`SELECT of_locks FROM limits WHERE what = 'webhook_places UPDATE'`)).toEqual([
    { of_locks: '10s' },
  ]);
  receiver.answer(() => 400);
  await outbox.dispatchNext('w');
  const update = [{ what: 'deliveries UPDATE', statement: '10s' }];
  expect(await noted(() => outbox.retryFailed(id))).toEqual(update);
  expect(await noted(() => outbox.cancel(id))).toEqual(update);
  await database.query(`UPDATE deliveries.deliveries SET created_at = created_at - interval '3 d'`);
  expect(await noted(() => outbox.purgeTerminal(new Date(Date.now() - 2 * 86_400_000)))).toEqual([
    { what: 'deliveries DELETE', statement: '10s' },
    { what: 'webhook_places UPDATE', statement: '10s' },
  ]);
  await database.query(`
    DROP TRIGGER note ON deliveries.deliveries;
    DROP TRIGGER note ON deliveries.webhook_places`);
});

it('the window starts when an event gets its place in the quota, not when it starts to wait for one', async () => {
  const outbox = await open(undefined, 1);
  const [taken, end] = [gate(), gate()];
  const first = app.dataSource.transaction(async (tx) => {
    await outbox.enqueue(tx, 'first', 'a', Buffer.from('{}'));
    taken.open();
    await end.passed;
    throw new Error('changed my mind');
  });
  await taken.passed;
  const second = enqueue(outbox, 'second');
  await until('the second waits', async () => {
    const rows = await database.query(`SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = $1`, [
      database.name,
    ]);
    return rows.length === 1;
  });
  const [{ now }] = (await database.query('SELECT clock_timestamp() AS now')) as [{ now: Date }];
  end.open();
  await expect(first).rejects.toThrow('changed my mind');
  await second;
  const [last] = await database.query<{ begins: Date }>(
    `SELECT max(deadline) - interval '1 d' AS begins FROM deliveries.deliveries WHERE channel = $1`,
    [channelOf(outbox).name],
  );
  expect(last!.begins.getTime()).toBeGreaterThanOrEqual(now.getTime());
});

it('the module on its own opens no outbox, sends nothing and has no routes', async () => {
  const bare = await startWebhooksApp(database.url, {}, { run: [] });
  const before = await database.query('SELECT namespace FROM deliveries.webhook_namespaces');
  expect(
    bare.module
      .get(ChannelRegistry)
      .all()
      .map(({ name }) => name),
  ).toEqual([]);
  for (const { module } of [bare, app]) expect(module.get(DiscoveryService).getControllers()).toEqual([]);
  await bare.close();
  expect(await database.query('SELECT namespace FROM deliveries.webhook_namespaces')).toEqual(before);
});

const sealed = { keyring: newKeyring() };
const everyone = { canActivate: () => true };

it.each<[string, object, string]>([
  ['unknown options', { keyrings: 1 }, 'WebhooksModule: there is no option "keyrings"; the nearest is "keyring".'],
  ['unknown options of endpoints', { endpoints: { port: 1 } }, 'there is no option "port"; the nearest is "ports".'],
  [
    'unknown options of an outbox',
    { outboxes: [{ worker: 1 }] },
    'there is no option "worker"; the nearest is "workers".',
  ],
  [
    'an invalid keyring',
    { keyring: {} },
    'keyring must be a WebhookKeyring; got an object. Write new WebhookKeyring(…).',
  ],
  ['event types without a keyring', { eventTypes: oneEventType }, 'there is no keyring. Give keyring:'],
  [
    'a reserved event type',
    { ...sealed, eventTypes: { 'webhook.test': oneEventType.sale } },
    'is the type of test messages',
  ],
  [
    'an event type without an example',
    { ...sealed, eventTypes: { a: { description: 'A' } } },
    '"a" must have an example',
  ],
  [
    'an example that its schema refuses',
    { ...sealed, eventTypes: { a: { description: 'A', schema: z.object({ id: z.string() }), example: { id: 1 } } } },
    '"a" has an example that its schema refuses: id: ',
  ],
  ['an empty description', { ...sealed, eventTypes: { a: { description: '', example: 1 } } }, 'have a description'],
  ['a type with a space', { ...sealed, eventTypes: { 'a b': oneEventType.sale } }, '"a b" must have a name'],
  ['an API without event types', { api: { guards: [everyone], tenantOf: () => 'a' } }, 'api needs eventTypes'],
  [
    'an API without guards',
    { ...sealed, eventTypes: oneEventType, api: { tenantOf: () => 'a' } },
    'at least one Nest guard',
  ],
])('the module refuses %s at startup, and says how to fix it', async (_, options, words) => {
  const start = async (): Promise<unknown> => startWebhooksApp(database.url, options, { run: [] });
  await expect(start()).rejects.toMatchObject({
    code: 'WEBHOOK_CONFIGURATION',
    message: expect.stringContaining(words),
  });
});
