import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import type { Type } from '@nestjs/common';
import { DeliveryCleaner, DeliveryOperations, failed } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received, WebhookInbox, WebhookStorage } from 'nest-deliveries/webhooks';
import { Registry } from 'prom-client';
import { Webhook } from 'svix';
import { WorkerDatabase } from '../../../../libs/queue/src';
import { startDeliveriesApp, rarePolls } from '../../../support/deliveries-app';
import { startTcpProxy } from '../../../support/tcp-proxy';
import { until } from '../../../support/until';
import {
  type InboxAppOptions,
  invoicePaid,
  keyringOf,
  post,
  secrets,
  startInboxApp,
  stripeHeaders,
} from '../../../support/webhooks/inbox-app';
import { handlerOf, increment, useHandlers } from '../../../support/handlers/handlers';

const fixture = useHandlers();
afterEach(() => fixture.database.truncate('deliveries.webhook_inbox, deliveries.webhook_receipts'));

async function start(handlers: Type[], options?: InboxAppOptions, url = fixture.database.url) {
  const app = fixture.keep(await startInboxApp(url, handlers, options));
  return { app, base: await app.getUrl(), inbox: app.get(WebhookInbox) };
}
const byHand = { imports: [DeliveriesTestingModule] };
const count = async (table: string) => (await fixture.database.query(`SELECT FROM deliveries.${table}`)).length;
const credits = handlerOf(received('stripe', 'invoice.paid'), { name: 'credits', transactional: true }, (_, { tx }) =>
  tx.query(increment),
);
const order = (id: string, more = {}) => ({ source: 'orders', id, body: Buffer.from(`{"id":"${id}"}`), ...more });

/** GitHub's package can only be imported, which Jest doesn't support here. */
function gitHubHeaders(body: string, event = 'issues') {
  const script = `import { sign } from '@octokit/webhooks-methods'; console.log(await sign(...process.argv.slice(1)))`;
  const signature = execFileSync(process.execPath, ['--input-type=module', '-e', script, secrets.github, body]);
  return {
    'x-hub-signature-256': String(signature).trim(),
    'x-github-event': event,
    'x-github-delivery': randomUUID(),
  };
}

function svixHeaders(body: string, prefix: string) {
  const seconds = Math.floor(Date.now() / 1_000);
  return {
    [`${prefix}-id`]: 'msg_1',
    [`${prefix}-timestamp`]: String(seconds),
    [`${prefix}-signature`]: new Webhook(secrets.svix).sign('msg_1', new Date(seconds * 1_000), body),
  };
}

describe('with a handler for each sender', () => {
  let got: unknown[];
  beforeEach(() => void (got = []));
  const noting = (source: string, kind = 'invoice.paid') =>
    handlerOf(received(source, kind), { name: source }, (payload, { message }) => got.push(payload, message?.kind));
  const shared = fixture.share(() =>
    start([noting('stripe'), noting('github', 'issues'), noting('svix'), noting('custom')], rarePolls),
  );

  it.each<[string, string, (body: string) => object]>([
    ['stripe', 'invoice.paid', stripeHeaders],
    ['github', 'issues', gitHubHeaders],
    ['svix', 'invoice.paid', (body) => svixHeaders(body, 'svix')],
    ['svix', 'invoice.paid', (body) => svixHeaders(body, 'webhook')],
    ['custom', 'invoice.paid', (body) => ({ 'x-signature': stripeHeaders(body)['stripe-signature'] })],
  ])(
    'takes a request signed by the library of %s, and stores nothing if a byte differs',
    async (source, kind, sign) => {
      const { base } = shared();
      const body = invoicePaid();
      const headers = sign(body);
      expect(await post(base, source, body.replace('evt_1', 'evt_2'), headers)).toMatchObject({ status: 401 });
      expect(await post(base, source, body, {})).toMatchObject({ status: 401 });
      for (const table of ['webhook_inbox', 'webhook_receipts', 'deliveries']) expect(await count(table)).toBe(0);
      expect(await post(base, source, body, headers)).toEqual({ status: 201, state: 'stored' });
      await fixture.ended();
      expect(got).toEqual([JSON.parse(body), kind]);
    },
  );
});

describe('with a transactional handler', () => {
  const shared = fixture.share(() => start([credits], rarePolls));

  it('refuses a request of Stripe that is too old, and takes a repeat with other bytes for a duplicate', async () => {
    const { base } = shared();
    const old = stripeHeaders(invoicePaid(), Math.floor(Date.now() / 1_000) - 400);
    expect(await post(base, 'stripe', invoicePaid(), old)).toMatchObject({ status: 401 });
    expect(await post(base, 'stripe', invoicePaid())).toMatchObject({ state: 'stored' });
    expect(await post(base, 'stripe', invoicePaid('evt_1', { pending: 2 }))).toMatchObject({ state: 'duplicate' });
    const large = invoicePaid('evt_2', { text: 'x'.repeat(900_000) });
    expect(await post(base, 'stripe', large)).toMatchObject({ state: 'stored' });
    await fixture.ended();
    expect(await fixture.counter()).toBe(2);
  });

  it('lets operators find a message by its sender’s id', async () => {
    const { app, base } = shared();
    for (const id of ['evt_1', 'evt_2']) await post(base, 'stripe', invoicePaid(id));
    const hits = await app.get(DeliveryOperations).search('evt_2');
    expect(hits).toMatchObject([{ kind: 'message', matched: 'key', message: { channel: 'handlers', key: 'evt_2' } }]);
    await fixture.ended();
  });

  it('answers fifty copies at once with 2xx, and has one effect', async () => {
    const { base } = shared();
    const answers = await Promise.all(Array.from({ length: 50 }, () => post(base, 'stripe', invoicePaid())));
    expect(answers.map(({ status }) => status)).toEqual(Array(50).fill(201));
    expect(answers.filter(({ state }) => state === 'stored')).toHaveLength(1);
    await fixture.ended();
    expect(await fixture.counter()).toBe(1);
  });

  it('ignores a kind without a handler, but never acknowledges for a sender without one', async () => {
    const { base } = shared();
    expect(await post(base, 'stripe', invoicePaid('evt_1', { type: 'other' }))).toEqual({
      status: 201,
      state: 'ignored',
    });
    expect(await count('webhook_receipts')).toBe(0);
    expect(await post(base, 'svix', '{}', svixHeaders('{}', 'svix'))).toMatchObject({ status: 500 });
    expect(await post(base, 'stripe', invoicePaid('x'.repeat(256)))).toMatchObject({ status: 500 });
  });
});

it('reads GitHub’s forms, selects by event or action, and takes a redelivery for a duplicate', async () => {
  const ran: string[] = [];
  const on = (kind: string) =>
    handlerOf(received<any>('github', kind), { name: kind }, (body) => ran.push(`${kind} ${body.title}`));
  const { base } = await start(['issues', 'issues.opened', 'issues.closed'].map(on));
  const body = String(new URLSearchParams({ payload: '{"action":"opened","title":"a & ü"}' }));
  const headers = { ...gitHubHeaders(body), 'content-type': 'application/x-www-form-urlencoded' };
  expect(await post(base, 'github', body, headers)).toMatchObject({ state: 'stored' });
  expect(await post(base, 'github', body, headers)).toMatchObject({ state: 'duplicate' });
  await fixture.ended();
  expect(ran.toSorted()).toEqual(['issues a & ü', 'issues.opened a & ü']);
});

it('answers 5xx while PostgreSQL is down, handles the retry, and counts both for the sender', async () => {
  const url = new URL(fixture.database.url);
  const proxy = fixture.keep(await startTcpProxy({ host: url.hostname, port: Number(url.port) }));
  url.port = String(proxy.port);
  const registry = new Registry();
  const { base } = await start([credits], { metrics: { registry } }, String(url));
  proxy.refuse();
  proxy.cut();
  expect(await post(base, 'stripe', invoicePaid())).toMatchObject({ status: 500 });
  proxy.accept();
  expect(await post(base, 'stripe', invoicePaid())).toMatchObject({ status: 201, state: 'stored' });
  await post(base, 'github', '{}', {});
  await fixture.ended();
  expect(await fixture.counter()).toBe(1);
  expect((await registry.metrics()).match(/^deliveries_inbox.* 1$/gm)).toEqual([
    'deliveries_inbox_messages_total{sender="stripe",outcome="stored"} 1',
    'deliveries_inbox_messages_total{sender="stripe",outcome="not_stored"} 1',
    'deliveries_inbox_messages_total{sender="github",outcome="rejected"} 1',
  ]);
});

it('stores no body in plain text, not even in an ordering key', async () => {
  const orderingKey = ({ data }: any) => data.email;
  const { base } = await start([handlerOf(received('stripe'), { name: 'a', orderingKey }, () => failed('no'))]);
  await post(base, 'stripe', invoicePaid());
  await fixture.ended();
  const tables = await fixture.database.query("SELECT tablename FROM pg_tables WHERE schemaname = 'deliveries'");
  let dump = '';
  for (const { tablename } of tables) {
    dump += JSON.stringify(await fixture.database.query(`SELECT t::text FROM deliveries.${tablename as string} t`));
  }
  expect(dump).toContain('evt_1');
  for (const text of ['example.com', Buffer.from('example.com').toString('hex')]) expect(dump).not.toContain(text);
});

it('takes a broker’s messages once, in the order of their key', async () => {
  const ran: string[] = [];
  const { inbox } = await start([
    handlerOf(received<any>('orders'), { name: 'stock' }, ({ id }, { attempt }) => {
      if (id === '1' && attempt === 1) throw new Error('once');
      ran.push(id);
    }),
  ]);
  const states = [];
  for (const id of ['1', '2', '1', '3']) states.push((await inbox.store(order(id, { orderingKey: 'a' }))).state);
  expect(states).toEqual(['stored', 'stored', 'duplicate', 'stored']);
  await fixture.ended();
  expect(ran).toEqual(['1', '2', '3']);
  await expect(inbox.store(order(undefined as never))).rejects.toMatchObject({
    code: 'WEBHOOK_INBOX',
    isTemporary: false,
  });
});

it('fails a body that a handler can’t parse, without logging it', async () => {
  const got: unknown[] = [];
  const { inbox } = await start([
    handlerOf(received<any>('orders'), { name: 'json', orderingKey: ({ id }) => id }),
    handlerOf(received('orders', undefined, { parse: String }), { name: 'text' }, (text) => got.push(text)),
  ]);
  await inbox.store(order('1', { body: Buffer.from('<private/>') }));
  expect(await fixture.ended()).toMatchObject([{ status: 'failed', error: 'invalid_body' }, { status: 'succeeded' }]);
  expect(got).toEqual(['<private/>']);
  expect(fixture.errors).toEqual([expect.stringContaining('the option parse')]);
  expect(String(fixture.errors)).not.toContain('private');
});

it('keeps a body until no handler can need it, and its receipt for 35 days', async () => {
  const { app, inbox } = await start(
    [
      handlerOf(received('orders'), { name: 'a' }),
      handlerOf(received<any>('orders'), { name: 'b' }, ({ id }) => id === 'bad' && failed('no')),
    ],
    byHand,
  );
  const tester = app.get(DeliveriesTester);
  const leftAfter = async (time: '1h' | '29d' | '2d' | '5d') => {
    await tester.clock.advance(time);
    await app.get(DeliveryCleaner).runOnce();
    return [await count('webhook_inbox'), await count('webhook_receipts')];
  };
  for (const id of ['good', 'bad']) await inbox.store(order(id));
  expect(await leftAfter('1h')).toEqual([2, 2]);
  await tester.drain();
  expect(await leftAfter('1h')).toEqual([1, 2]);
  expect(await leftAfter('29d')).toEqual([1, 2]);
  expect(await leftAfter('2d')).toEqual([0, 2]);
  expect(await leftAfter('5d')).toEqual([0, 0]);
});

it('reseals its messages, so that the old storage key can be removed', async () => {
  const handlers = [handlerOf(received('orders'), { name: 'a' })];
  await (await start(handlers, byHand)).inbox.store(order('1'));
  const { app } = await start(handlers, { ...byHand, retry: ['1h'], webhooks: { keyring: keyringOf('b') } });
  const [tester, storage] = [app.get(DeliveriesTester), app.get(WebhookStorage)];
  expect(await tester.drain()).toMatchObject([{ outcome: 'retried', error: 'unknown_key' }]);
  expect(await storage.reseal()).toEqual([{ key: 'a', endpoints: 0, namespaces: 0, messages: 1 }]);
  expect(await storage.reseal(keyringOf('b', 'a'))).toEqual([]);
  expect(await tester.settled()).toMatchObject([{ status: 'succeeded' }]);
});

it.each<[Type, InboxAppOptions, string]>([
  [handlerOf(received('strpe'), { name: 'a' }), {}, 'received("strpe") on Provider.handle names an unknown sender'],
  [credits, { webhooks: { keyring: undefined } }, 'there is no keyring'],
  [credits, { routes: ['orders'] }, '@VerifyWebhook("orders") names a sender without keys'],
  [credits, { webhooks: { receive: { stripe: { stripe: [undefined] } } } }, 'environment variable is set'],
])('refuses to start with a wrong setup (%#)', async (handler, options, message) => {
  await expect(start([handler], options)).rejects.toThrow(message);
});

it('refuses to start with a handler of messages but no inbox', async () => {
  await expect(startDeliveriesApp(fixture.database.url, [credits], { run: [] })).rejects.toThrow('there is no inbox');
});

it('stores the next message of a key although a process was cut off while it stored the one before', async () => {
  const url = new URL(fixture.database.url);
  const proxy = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
  url.port = String(proxy.port);
  const handlers = [handlerOf(received('orders'), { name: 'history' })];
  const [cutOff, healthy] = [await start(handlers, byHand, url.href), await start(handlers, byHand)];
  fixture.keep(proxy);
  let hasAskedForKey = false;
  const frozen = proxy.freezeAfter((chunk, direction) => {
    hasAskedForKey ||= chunk.includes('last_ordinal');
    return hasAskedForKey && direction === 'server' && chunk.includes('answer');
  });
  void cutOff.inbox.store(order('1', { orderingKey: 'a' })).catch(() => undefined);
  await frozen;
  const keyLocks = `SELECT FROM pg_locks WHERE relation = 'deliveries.delivery_orderings'::regclass AND mode = 'RowExclusiveLock'
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
  expect(await fixture.database.query(keyLocks)).toHaveLength(1);
  await until('it is stored', () => healthy.inbox.store(order('2', { orderingKey: 'a' })).catch(() => false));
  expect(await count('webhook_inbox')).toBe(1);
});

it('names a paused handler with its senders, as the list of receivers does', async () => {
  const { app, base } = await start([credits], byHand);
  const body = invoicePaid();
  await post(base, 'stripe', body, stripeHeaders(body));
  const paused = await app.get(DeliveryOperations).pause({ channel: 'handlers', lane: 'credits' }, { actor: 'ada' });
  fixture.onCleanup(() => fixture.database.truncate('deliveries.delivery_pauses'));
  expect(paused.receiverName).toBe('credits (from stripe)');
});

it("does not blame the application's pool if the workers' pool has no connection to load a message", async () => {
  const options = { ...byHand, poolSize: 1, sendTimeout: '20s', lease: '30s', retry: ['1h'] } as const;
  const { app, inbox } = await start([handlerOf(received('orders'), { name: 'history' })], options);
  await inbox.store(order('1'));
  const workers = app.get(WorkerDatabase);
  const query = workers.query.bind(workers);
  // A transaction takes the only connection just before the message is loaded.
  jest.spyOn(workers, 'query').mockImplementation((...args) => {
    if (args[0] !== 'webhooks_inbox_message') return query(...args);
    return workers.transaction(() => query(...args), { deadline: 20_000, signal: new AbortController().signal });
  });

  expect(await app.get(DeliveriesTester).drain()).toMatchObject([{ error: 'WorkerPoolTimeoutError' }]);
  const log = [...fixture.warnings, ...fixture.errors];
  expect(log.join()).toMatch(/workers' pool.*poolSize/);
  expect(log.join()).not.toContain("application's pool");
});
