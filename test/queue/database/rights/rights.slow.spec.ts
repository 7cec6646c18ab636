import { QueueCounter } from '../../../../libs/monitoring/src';
import { changeAll } from '../../../support/change-all';
import { randomBytes } from 'node:crypto';
import {
  DedupeConflictError,
  DeliveriesHealthIndicator,
  DeliveryCleaner,
  draftsFrom,
  failed,
  InvalidDraftError,
  retry,
  type DraftQuery,
} from 'nest-deliveries';
import {
  WebhookConfig,
  WebhookDestination,
  WebhookReceipts,
  WebhookInbox,
  received,
  Webhooks,
} from 'nest-deliveries/webhooks';
import { EmailQueue } from 'nest-deliveries/email';
import { Client } from 'pg';
import { queueImports } from '../../../support/channels/email-queue';
import { createTestCa, type TestCa } from '../../../support/certificates';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { insertRows } from '../../../support/database/ended-rows';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { priceWanted, tenant } from '../../../support/handlers/jobs';
import { startDeliveriesApp, type DeliveriesApp } from '../../../support/deliveries-app';
import { grantsOf } from '../../../support/documented-grants';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import {
  newKeyring,
  newSigningKey,
  oneEventType,
  startWebhooksApp,
  type WebhooksApp,
} from '../../../support/webhooks/webhooks-app';

/** Roles are shared by all databases of the server, and other tests may run at the same time. */
const suffix = randomBytes(4).toString('hex');
const role = `application_${suffix}`;
const webRole = `web_${suffix}`;

let ca: TestCa;
let receiver: TestReceiver;
let app: WebhooksApp | undefined;
/** Every statement that each role sent to the server. */
const statements = new Map([role, webRole].map((name) => [name, new Set<string>()]));

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    await app?.close();
    receiver.close();
    for (const name of [role, webRole]) {
      await database.query(`DROP OWNED BY ${name}`);
      await database.query(`DROP ROLE ${name}`);
    }
  },
});

beforeAll(async () => {
  ca = await createTestCa();
  receiver = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
  for (const name of [role, webRole]) await database.query(`CREATE ROLE ${name} LOGIN PASSWORD 'of the test'`);
  // The documented grants must not rely on PostgreSQL's default, which some owners revoke.
  await database.query('REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA deliveries FROM PUBLIC');
  await giveAll(grantsOf('rights', 'application', role));
  listen();
});

async function giveAll(grants: readonly string[]): Promise<void> {
  for (const each of grants) await database.query(each);
}

const urlOf = (name: string): string => {
  const url = new URL(database.url);
  url.username = name;
  url.password = 'of the test';
  return url.toString();
};

const letters = scriptedChannel({ name: 'letters', maxAge: '1d' }, () => undefined);
letters.on('fails', () => failed('no_such_person'));
letters.on('waits', () => retry(429, { retryAfter: '3600' }));

/** Uses every feature that needs rights in the database. */
async function doEverything({ module, recorder, operations, outboxes, dataSource }: WebhooksApp): Promise<void> {
  const cleaner = module.get(DeliveryCleaner);
  const draft = { destination: 'ada', recipient: { id: 1 } };
  const record = (more: object): Promise<{ id: string }> =>
    recorder.transaction((tx) => recorder.enqueue(tx, letters.type, { ...draft, payload: {}, ...more }));
  const ended = (id: string, status: string): Promise<unknown> =>
    until(`${id} is ${status}`, async () => (await operations.show(id)).status === status);

  await ended((await record({})).id, 'succeeded');
  await ended((await record({ lane: 'one' })).id, 'succeeded');
  await record({ dedupeKey: 'once' });
  await record({ dedupeKey: 'once' });
  await recorder.transaction((tx) => recorder.record(tx, { type: 'nobody_listens', payload: {} }));
  const head = await record({ orderingKey: 'key', payload: { script: 'fails' } });
  const behind = await record({ orderingKey: 'key' });
  await ended(head.id, 'failed');
  await operations.retry(head.id, { actor: 'test', restartAgeBehind: true });
  await ended(head.id, 'failed');
  await operations.cancel(head.id, { actor: 'test' });
  await ended(behind.id, 'succeeded');
  const { id: waiting } = await record({ lane: 'two', payload: { script: 'waits' } });
  await until('its lane is held', async () => (await operations.pauses()).some(({ lane }) => lane === 'two'));
  await changeAll(operations, 'cancel', { ids: [waiting] });
  await changeAll(operations, 'retry', { ids: [waiting] });
  await operations.sendNow({ id: waiting }, { actor: 'test' });
  await operations.pause({ channel: 'letters' }, { actor: 'test' });
  await operations.resume({ channel: 'letters' }, { actor: 'test' });
  await Promise.all([
    operations.list({}),
    operations.situation(),
    operations.receivers(),
    operations.search('test', { recipients: true }),
    operations.audit(),
    operations.count({ channel: 'letters' }),
  ]);
  await operations.chart();
  await recorder.transaction((tx) => operations.purge(tx, letters.type, { recipient: { id: 2 } }));

  await insertRows(database, { count: 2, channel: 'letters', settledAgo: "interval '60 days'" });
  await insertRows(database, {
    count: 3,
    channel: 'letters',
    key: "'old'",
    status: 'failed',
    settledAgo: "interval '60 days'",
    error: "'gone'",
  });
  await database.query(`UPDATE deliveries.events SET occurred_at = occurred_at - interval '500 days' WHERE audit`);
  expect((await cleaner.runOnce()).complete).toBe(true);
  await database.query(`UPDATE deliveries.delivery_removals SET removed_at = removed_at - interval '60 days'`);
  await database.query(
    `UPDATE deliveries.delivery_orderings SET last_recorded_at = last_recorded_at - interval '60 days'`,
  );
  expect((await cleaner.runOnce()).complete).toBe(true);
  await module.get(QueueCounter).runOnce();
  expect(await module.get(DeliveriesHealthIndicator).readiness()).toMatchObject({ deliveries: { status: 'up' } });

  const namespace = new WebhookConfig({
    namespace: 'shop',
    destination: WebhookDestination.loopbackTest(receiver.url, ca.certificate),
    quota: 9,
  });
  const outbox = await outboxes.open(namespace, newSigningKey(), { workers: 0 });
  const enqueue = (key: string): Promise<unknown> =>
    dataSource.transaction((tx) => outbox.enqueue(tx, key, 'sale', Buffer.from('{}')));
  await enqueue('one');
  await enqueue('one');
  expect(await outbox.dispatchNext('test')).toMatchObject({ type: 'accepted' });
  await outbox.failed();
  await database.query(
    `UPDATE deliveries.deliveries SET created_at = created_at - interval '30 days' WHERE channel = 'webhooks.shop'`,
  );
  expect(await outbox.purgeTerminal(new Date(Date.now() - 8 * 86_400_000))).toBe(1);
  const webhooks: Webhooks<typeof oneEventType> = module.get(Webhooks);
  const own = webhooks.of('t', { limited: true });
  const { endpoint } = await own.create({ url: receiver.url });
  await own.endpoints();
  await own.update(endpoint.id, { eventTypes: ['sale'] });
  const sale = { tenant: 't', type: 'sale', data: 1, key: 'one' } as const;
  const { id } = await dataSource.transaction((tx) => webhooks.publish(tx, sale));
  expect(await dataSource.transaction((tx) => webhooks.publish(tx, sale))).toEqual({ id, duplicate: true });
  await until('the endpoint has received it', () => receiver.arrivals.length === 2);
  await until('it is in the log', async () => (await own.attempts(endpoint.id)).items.length === 1);
  await own.resend(id!, endpoint.id);
  await until('the endpoint has received it again', () => receiver.arrivals.length === 3);
  await until('it is accepted', async () => (await own.messages({ state: 'accepted' })).items.length === 1);
  await own.message(id!);
  await own.sendTest(endpoint.id);
  await until('the test is accepted', async () => (await own.messages({ state: 'waiting' })).items.length === 0);
  await own.disable(endpoint.id);
  await dataSource.transaction((tx) => webhooks.publish(tx, { ...sale, key: 'two' }));
  await until('it has failed', async () => (await own.countFailed(endpoint.id)).count === 1);
  await own.enable(endpoint.id);
  await own.resendFailed(endpoint.id, { asOf: (await own.countFailed(endpoint.id)).asOf });
  await until('it has arrived', () => receiver.arrivals.length === 4);
  await own.remove(endpoint.id);
  await webhooks.forget('t');
  expect((await cleaner.runOnce()).complete).toBe(true);
  await dataSource.transaction((tx) => module.get(WebhookReceipts).isFirst(tx, { source: 's', id: 'i' }));
  await module.get(WebhookInbox).store({ source: 'orders', id: 'i', body: Buffer.from('{}') });
  await until(
    'the handler has run',
    async () => (await operations.count({ channel: 'handlers', status: 'succeeded' })).count,
  );
  const hasRun = (times: number): Promise<unknown> =>
    until('crm has run', async () => (await operations.count({ lane: 'crm', status: 'succeeded' })).count === times);
  await recorder.transaction((tx) => recorder.record(tx, orderPaid({ orderId: '1' })));
  await hasRun(1);
  await operations.replay({ handler: 'crm', again: true }, { actor: 'test' });
  await hasRun(2);
  await expect(operations.previewReplay({ handler: 'stock' })).rejects.toThrow('messages of the inbox');
  await operations.processes();
  expect((await cleaner.runOnce()).complete).toBe(true);
}

/** Collects the statements that the roles send to the server. */
function listen(): void {
  const query = Reflect.get(Client.prototype, 'query') as (this: Client, ...given: unknown[]) => unknown;
  const noting = function (this: Client, ...given: unknown[]): unknown {
    const [what] = given as [string | { text?: string } | undefined];
    const text = typeof what === 'string' ? what : what?.text;
    if (text !== undefined) statements.get(this.user ?? '')?.add(text);
    return query.apply(this, given);
  };
  jest.spyOn(Client.prototype, 'query').mockImplementation(noting);
}

test('the documented privileges are sufficient for the whole application', async () => {
  // The start then converts messages of 0.1.0.
  await database.query(`INSERT INTO deliveries.webhook_reseals VALUES ('t', gen_random_uuid())`);
  app = await startWebhooksApp(
    urlOf(role),
    {
      keyring: newKeyring(),
      http: { testMode: { ca: ca.certificate } },
      eventTypes: oneEventType,
      receive: { orders: { broker: true } },
    },
    { migrate: false, cleanUpInterval: false },
    [
      letters.type,
      handlerOf(received('orders'), { name: 'stock', transactional: true }),
      handlerOf(orderPaid, { name: 'crm' }),
      handlerOf(priceWanted, { name: 'prices', tenant, perSecondPerTenant: 5 }),
    ],
  );
  const prices = [1, 2, 3].map((version) => priceWanted({ id: 'lamp', version, shop: 'acme' }));
  await app.recorder.emit(prices);
  const countPrices = () => app!.operations.count({ channel: 'handlers', lane: 'prices', status: 'succeeded' });
  await until('the prices have had their turns', async () => (await countPrices()).count === prices.length);
  await doEverything(app);
  await app.close();
  app = undefined;

  const mailing = await startDeliveriesApp(urlOf(role), [], { migrate: false, imports: queueImports() });
  const emails = mailing.module.get(EmailQueue);
  const { deliveries } = await emails.sendMail({ to: 'ada@example.com', text: 'Hello.' });
  await until('it is sent', async () => (await mailing.operations.show(deliveries[0]!.id)).status === 'succeeded');
  await mailing.recorder.transaction((tx) => emails.forget(tx, 'ada@example.com'));
  await mailing.close();
  expect(statements.get(role)!.size).toBeGreaterThan(50);
}, 30_000);

/** A right on a table, or on one of its columns. */
interface Right {
  readonly right: string;
  readonly table: string;
}

/** The individual rights in GRANT statements. */
const rightsIn = (grants: readonly string[]): Right[] =>
  grants.flatMap((text) => {
    const [, rights, tables] = /^GRANT (.+) ON (deliveries\..+) TO/.exec(text) ?? [];
    if (rights === undefined || tables === undefined) return [];
    const single = [...rights.matchAll(/(\w+)(?: \(([^)]+)\))?/g)].flatMap(([, right, columns]) =>
      columns === undefined ? [right!] : columns.split(', ').map((column) => `${right} (${column})`),
    );
    return tables.split(', ').flatMap((table) => single.map((right) => ({ right, table: table.split('.')[1]! })));
  });

/** `publish` uses the others inside a function, which EXPLAIN doesn't check. */
const isOfQueue = ({ table }: Right): boolean => !table.startsWith('webhook_');

/** Rights that the role doesn't need. */
async function spareOf(name: string, rights: readonly Right[]): Promise<string[]> {
  const spare: string[] = [];
  for (const each of rights) if (!(await isNeeded(name, each))) spare.push(`${each.right} on ${each.table}`);
  return spare;
}

test('and all of them are necessary', async () => {
  const rights = rightsIn(grantsOf('rights', 'application', role));
  expect(rights.length).toBeGreaterThan(20);
  expect(await spareOf(role, rights)).toEqual([]);
  // Control check: a right that was never granted can't be needed.
  expect(await isNeeded(role, { right: 'TRUNCATE', table: 'deliveries' })).toBe(false);
});

/** Whether any statement fails without this right. */
async function isNeeded(name: string, { right, table }: Right): Promise<boolean> {
  const about = [...statements.get(name)!].filter(
    (text) => text.includes(table) && /^\s*(SELECT|INSERT|UPDATE|DELETE|WITH)\b/i.test(text),
  );
  // EXPLAIN checks the rights of the statement itself. Those of triggers and functions are only checked when they run.
  // With a space in each list, the function runs both of its inserts.
  const tried = [
    ...about.map((text) => `EXPLAIN ${text}`),
    'DELETE FROM deliveries.deliveries',
    `SELECT deliveries.record_many(NULL, '[ ]', '[ ]')`,
  ];
  const revoke = `REVOKE ${right} ON deliveries.${table} FROM ${name}`;
  for (const text of tried) if ((await isRefused(name, text, revoke)) && !(await isRefused(name, text))) return true;
  return false;
}

/**
 * Whether a statement fails for lack of rights.
 *
 * @param change runs first, and is rolled back
 */
async function isRefused(name: string, text: string, change = ''): Promise<boolean> {
  await database.query(`BEGIN; ${change}; SET LOCAL ROLE ${name}`);
  try {
    return (await refusalOf(text)) === '42501';
  } finally {
    await database.query('ROLLBACK');
  }
}

/** The SQLSTATE of a statement that fails without parameter values. The open transaction stays usable. */
async function refusalOf(text: string): Promise<string | undefined> {
  await database.query('SAVEPOINT before');
  try {
    const parameters = [...text.matchAll(/\$(\d+)/g)].map(([, number]) => Number(number));
    await database.query(text, Array.from({ length: Math.max(0, ...parameters) }).fill(null));
    return undefined;
  } catch (error) {
    return (error as { code?: string }).code;
  } finally {
    await database.query('ROLLBACK TO before');
  }
}

test('and they don’t allow changing or dropping tables', async () => {
  const changes = [
    'DROP TABLE deliveries.delivery_pauses',
    'ALTER TABLE deliveries.deliveries ADD COLUMN secret text',
    'TRUNCATE deliveries.delivery_removals',
    'CREATE TABLE deliveries.mine (id integer)',
    "UPDATE deliveries.schema_migrations SET name = 'mine'",
    'DROP SCHEMA deliveries CASCADE',
  ];
  await database.query('BEGIN');
  await database.query(`SET LOCAL ROLE ${role}`);
  const refusals = [];
  for (const change of changes) refusals.push(await refusalOf(change));
  await database.query('ROLLBACK');
  expect(refusals).toEqual(changes.map(() => '42501'));
});

describe('a role that only records', () => {
  const draft = { destination: 'ada', recipient: { id: 1 }, payload: {} };
  const ordered = { ...draft, orderingKey: 'key' };
  const once = (dedupeKey: string, n: number): object => ({ ...draft, dedupeKey, payload: { n } });
  const everybody = (lane: string): DraftQuery =>
    draftsFrom(`SELECT 'one of many' AS destination, '{}'::jsonb AS payload, $1::text AS lane`, [lane]);
  let web: DeliveriesApp;

  beforeAll(async () => {
    await giveAll(grantsOf('rights-of-recording', 'web', webRole));
    const options = { workers: 0, cleanUpInterval: false, metrics: false, migrate: false } as const;
    web = await startDeliveriesApp(urlOf(webRole), [letters.type], { ...options, imports: queueImports() });
  });

  afterAll(() => web.close());

  const enqueue = (given: object): Promise<unknown> =>
    web.recorder.transaction((tx) => web.recorder.enqueue(tx, letters.type, given as never));

  test('can work with the documented privileges, and all of them are necessary', async () => {
    await web.recorder.transaction((tx) => web.recorder.record(tx, { type: 'nobody_listens', payload: {} }));
    for (const given of [draft, [draft, draft], ordered, [ordered, draft]]) await enqueue(given);
    await web.dataSource.transaction((tx) => web.recorder.enqueue(tx, letters.type, ordered as never));
    await web.module.get(EmailQueue).sendMail({ to: 'ada@example.com', text: 'Hello.' });
    const rights = rightsIn(grantsOf('rights-of-recording', 'web', webRole)).filter(isOfQueue);
    expect(rights.length).toBeGreaterThan(8);
    expect(await spareOf(webRole, rights)).toEqual([]);
  });

  test('can’t read or change anything else', async () => {
    const looks = [
      'SELECT id FROM deliveries.deliveries',
      'SELECT payload FROM deliveries.events',
      'SELECT sealed FROM deliveries.queued_emails',
      'SELECT FROM deliveries.delivery_attempts',
      `UPDATE deliveries.deliveries SET status = 'pending'`,
      'DELETE FROM deliveries.deliveries',
      'DELETE FROM deliveries.events',
      'INSERT INTO deliveries.delivery_pauses (channel) SELECT NULL',
      'DELETE FROM deliveries.delivery_orderings',
      ...[
        'status',
        'attempts',
        'attempts_at_retry',
        'crashes',
        'claim_token',
        'lease_expires_at',
        'last_error',
        'retried_at',
        'settled_at',
      ].map((column) => `INSERT INTO deliveries.deliveries (${column}) SELECT NULL`),
      ...['delivery_id', 'audit'].map((column) => `INSERT INTO deliveries.events (${column}) SELECT NULL`),
    ];
    await database.query('BEGIN');
    await database.query(`SET LOCAL ROLE ${webRole}`);
    const refusals = [];
    for (const look of looks) refusals.push([look, await refusalOf(look)]);
    await database.query('ROLLBACK');
    expect(refusals).toEqual(looks.map((look) => [look, '42501']));
  });

  test('needs more privileges to compare and undo, and all of them are necessary', async () => {
    await expect(enqueue(once('first', 1))).rejects.toMatchObject({ code: '42501' });
    await giveAll(grantsOf('rights-of-comparing', 'web', webRole));
    for (const given of [once('first', 1), once('first', 1)]) await enqueue(given);
    const several = [once('another', 1), once('first', 2)];
    await expect(
      web.dataSource.transaction((tx) => web.recorder.enqueue(tx, letters.type, several as never)),
    ).rejects.toThrow(DedupeConflictError);
    await enqueue(everybody('all'));
    await expect(enqueue(everybody('too long'.repeat(100)))).rejects.toThrow(InvalidDraftError);
    const rights = rightsIn(grantsOf('rights-of-comparing', 'web', webRole)).filter(isOfQueue);
    expect(rights.length).toBeGreaterThan(10);
    expect(await spareOf(webRole, rights)).toEqual([]);
    await database.query('BEGIN');
    await database.query(`SET LOCAL ROLE ${webRole}`);
    expect(await refusalOf(`UPDATE deliveries.deliveries SET status = 'pending'`)).toBe('42501');
    await database.query('ROLLBACK');
  });

  test('can publish webhooks with the documented privileges, and all of them are necessary', async () => {
    const options = { keyring: newKeyring(), eventTypes: oneEventType };
    const owner = await startWebhooksApp(database.url, options, { workers: 0 });
    await owner.module.get(Webhooks).of('shop').create({ url: 'https://shop.example/hooks' });
    await owner.module.get(Webhooks).of('shop').create({ url: 'https://shop.example/in-order', ordered: true });
    await owner.close();
    const lean = { workers: 0, cleanUpInterval: false, metrics: false, migrate: false } as const;
    app = await startWebhooksApp(urlOf(webRole), options, lean);
    const { dataSource, module } = app;
    const publish = (more = {}, isRepeat = false): Promise<unknown> =>
      dataSource.transaction(async (tx) => {
        const message = { tenant: 'shop', type: 'sale', data: 1, subject: 'ord_1' };
        // Beside a duplicate, the other messages of a list are stored, deleted and stored again.
        await module.get(Webhooks).publish(tx, [message, message, ...(isRepeat ? [{ ...message, ...more }] : [])]);
        return module.get(Webhooks).publish(tx, { ...message, ...more });
      });
    for (const [block, more] of [
      ['rights-of-recording', {}],
      ['rights-of-comparing', { key: 'k' }],
    ] as const) {
      await database.query(`REVOKE ALL ON ALL TABLES IN SCHEMA deliveries FROM ${webRole}`);
      const grants = [...grantsOf('rights-of-recording', 'web', webRole), ...grantsOf(block, 'web', webRole)];
      await giveAll(grants);
      expect(await publish(more)).toEqual({ id: expect.any(String), duplicate: false });
      for (const isRepeat of [false, true]) {
        expect(await publish(more, isRepeat)).toEqual({ id: expect.any(String), duplicate: 'key' in more });
      }
      for (const { right, table } of rightsIn(grantsOf(block, 'web', webRole)).filter((each) => !isOfQueue(each))) {
        await database.query(`REVOKE ${right} ON deliveries.${table} FROM ${webRole}`);
        expect([right, await publish(more, true).catch(({ code }) => code)]).toEqual([right, '42501']);
        await giveAll(grants);
      }
    }
  });
});
