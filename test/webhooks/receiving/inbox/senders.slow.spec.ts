import { type INestApplication, Logger, ServiceUnavailableException } from '@nestjs/common';
import { DeliveryOperations } from 'nest-deliveries';
import { received, WebhookInbox, WebhookStorage } from 'nest-deliveries/webhooks';
import { invoicePaid, keyringOf, secrets, stripeHeaders } from '../../../support/webhooks/inbox-app';
import { handlerOf } from '../../../support/handlers/handlers';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { jsonOf, send, serve } from './support';

let database: TestDatabase;
let app: INestApplication;
let inbox: WebhookInbox;
const lines: string[] = [];
const got: unknown[] = [];
let keyOf = (payload: any): string => payload.order.id;

const start = () =>
  serve(database.url, 'express', {
    receive: {
      stripe: { stripe: [secrets.stripe], path: 'stripe', limit: 1_000 },
      vault: { path: 'vault', verify: () => Promise.reject(new ServiceUnavailableException('s3cret')) },
      orders: { broker: true },
      small: { broker: true, limit: 1_000 },
    },
    providers: [
      handlerOf(received('stripe', 'invoice.paid'), { name: 'credits' }),
      handlerOf(received('vault'), { name: 'vault' }),
      handlerOf(received('small'), { name: 'small' }),
      handlerOf(received('orders', 'keyed'), { name: 'keyed', orderingKey: (payload) => keyOf(payload) }),
      handlerOf(received('orders'), { name: 'all' }, (_, { message }) => got.push(message)),
    ],
  });

beforeAll(async () => {
  for (const level of ['warn', 'error'] as const) {
    jest.spyOn(Logger.prototype, level).mockImplementation((...[line]) => void lines.push(String(line)));
  }
  database = await createTestDatabase();
  app = await start();
  inbox = app.get(WebhookInbox);
});
beforeEach(() => void (got.length = lines.length = 0));
afterAll(async () => {
  await app.close();
  await database.drop();
});

const ended = (lane: string) =>
  until(`${lane} has ended`, async () => {
    const sql = 'SELECT id, status, last_error FROM deliveries.deliveries WHERE lane = $1 ORDER BY id';
    const rows = await database.query<{ id: string; status: string }>(sql, [lane]);
    return rows.every(({ status }) => status !== 'pending') && rows;
  });

it('keeps the last request of each reason for all processes, with few writes and log lines', async () => {
  await database.query(`CREATE TABLE writes (n serial);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.writes DEFAULT VALUES; RETURN NULL; END';
    CREATE TRIGGER note AFTER INSERT ON deliveries.webhook_senders EXECUTE FUNCTION note()`);
  const other = await start();
  const [first, second] = [await app.getUrl(), await other.getUrl()];
  const post = (base: string, body: string, headers = stripeHeaders(body)) => send(`${base}/stripe`, body, headers);
  const began = performance.now();
  for (let n = 0; n < 100; n += 1) await post(n < 60 ? first : second, '{}', stripeHeaders('[]'));
  await post(first, '{}', stripeHeaders('{}', Math.floor(Date.now() / 1_000) - 400));
  await post(first, jsonOf(1_001));
  for (const type of ['a.b', 'c.d']) await post(first, invoicePaid('evt_2', { type }));
  for (const base of [first, second]) await post(base, invoicePaid());
  await send(`${first}/vault`, '', {});
  await other.close();

  const states = await until('both processes have written', async () => {
    const rows = await database.query<{ state: string }>(
      `SELECT concat_ws(' ', source, outcome, reason, kind, count) AS state FROM deliveries.webhook_senders
        WHERE last_at BETWEEN now() - interval '3 min' AND now() ORDER BY source, outcome, reason`,
    );
    return rows.at(-1)?.state.startsWith('vault') && rows.map(({ state }) => state);
  });
  expect(states).toEqual([
    'stripe accepted duplicate invoice.paid 1',
    'stripe accepted stored invoice.paid 1',
    'stripe ignored unknown_kind c.d 2',
    'stripe refused signature 100',
    'stripe refused size 1',
    'stripe refused timestamp 1',
    'vault refused unavailable 1',
  ]);
  // Each process writes once in two seconds, and one of them at its shutdown.
  const most = 2 * Math.ceil((performance.now() - began) / 2_000) + 1;
  expect((await database.query('SELECT FROM writes')).length).toBeLessThanOrEqual(most);
  expect(lines.filter((line) => line.startsWith('A message'))).toEqual([
    expect.stringContaining('from "stripe" was refused, because its signature'),
    expect.stringContaining('from "stripe" was refused, because its signature'),
    expect.stringContaining('its signed time'),
    expect.stringContaining('limit'),
    expect.stringContaining('of kind "a.b" from "stripe" was ignored'),
    expect.stringContaining('verify threw ServiceUnavailableException'),
  ]);
  expect(lines.join()).not.toContain('s3cret');
});

it.each([
  ['throws', '{}'],
  ['returns no key', '{"order":{"id":{}}}'],
])('stores a message for which an orderingKey %s, and fails only that delivery', async (id, body) => {
  keyOf = (payload) => payload.order.id;
  expect(await inbox.store({ source: 'orders', id, kind: 'keyed', body: Buffer.from(body) })).toEqual({
    state: 'stored',
  });
  const failed = (await ended('keyed')).at(-1)!;
  expect(failed).toMatchObject({ status: 'failed', last_error: 'invalid_ordering_key' });
  await ended('all');
  expect(got).toEqual([{ id, kind: 'keyed' }]);

  keyOf = () => 'corrected';
  await app.get(DeliveryOperations).retry(failed.id, { actor: 'ada' });
  expect((await ended('keyed')).at(-1)).toMatchObject({ status: 'succeeded' });
});

it('refuses a body over a limit that was set, and by default one over 32 MiB', async () => {
  const store = (source: string, size: number) =>
    inbox.store({ source, id: `${size}`, body: Buffer.from(jsonOf(size)) });
  await expect(store('small', 1_001)).rejects.toMatchObject({
    isTemporary: false,
    message: expect.stringContaining('1001 bytes, and the limit is 1000'),
  });
  await expect(inbox.store({ source: 'orders', id: 'huge', body: Buffer.alloc(33_554_433) })).rejects.toMatchObject({
    isTemporary: false,
    message: expect.stringContaining('33554433 bytes, and the limit is 33554432'),
  });
  expect([await store('small', 1_000), await store('orders', 1_100_000)]).toEqual([
    { state: 'stored' },
    { state: 'stored' },
  ]);
  await ended('all');
});

it('gives handlers the headers, which it stores encrypted and re-encrypts', async () => {
  const headers = { Shop: 'zoë.example', empty: '', missing: undefined };
  const operations = app.get(DeliveryOperations);
  await operations.pause({ channel: 'handlers' }, { actor: 'ada' });
  await inbox.store({ source: 'orders', id: 'h', body: Buffer.from('{}'), headers });
  const dump = JSON.stringify([
    await database.query('SELECT t::text FROM deliveries.deliveries t'),
    await database.query('SELECT headers::text FROM deliveries.webhook_inbox'),
  ]);
  for (const text of ['.example', Buffer.from('.example').toString('hex')]) expect(dump).not.toContain(text);

  const storage = app.get(WebhookStorage);
  const keys = () =>
    database.query(`SELECT chr(get_byte(headers, 1)) AS key FROM deliveries.webhook_inbox WHERE headers > ''`);
  await storage.reseal(keyringOf('b', 'a'));
  expect(await keys()).toEqual([{ key: 'b' }]);
  await storage.reseal(keyringOf('a', 'b'));
  await operations.resume({ channel: 'handlers' }, { actor: 'ada' });
  await ended('all');
  expect(got).toEqual([{ id: 'h', headers: { Shop: 'zoë.example', empty: '' } }]);
});

it('stores a burst that takes longer than the wait for a connection', async () => {
  await database.query(`CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NULL; END';
    CREATE TRIGGER slowly AFTER INSERT ON deliveries.webhook_inbox EXECUTE FUNCTION slowly()`);
  const store = (_: unknown, n: number) => inbox.store({ source: 'small', id: `burst ${n}`, body: Buffer.from('{}') });
  expect(await Promise.all(Array.from({ length: 31 }, store))).toEqual(Array(31).fill({ state: 'stored' }));
});
