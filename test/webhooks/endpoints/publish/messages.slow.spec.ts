import { createHmac, randomUUID } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import { type CanActivate, type ExecutionContext, Injectable } from '@nestjs/common';
import { DeliveryCleaner } from 'nest-deliveries';
import {
  EndpointChannel,
  eventType,
  type TenantWebhooks,
  type WebhookEndpoint,
  Webhooks,
} from 'nest-deliveries/webhooks';
import { scriptedResolver } from 'nest-deliveries/outbound-http';
import { Client } from 'pg';
import type { EntityManager } from 'typeorm';
import { z } from 'zod';
import { createTestCa } from '../../../support/certificates';
import { useApp } from '../../../support/fixture';
import { stopAutovacuum } from '../../../support/test-database';
import { gate, until } from '../../../support/until';
import { probesOf, routesOf } from '../../support/foreign-ids';
import { type Arrival, startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { flushReports } from '../../../support/reports';
import { newKeyring, startWebhooksApp, type WebhooksApp } from '../../../support/webhooks/webhooks-app';

const eventTypes = {
  'order.paid': eventType<{ orderId: string; total: number }>({
    description: 'An order was paid in full.',
    example: { orderId: 'ord_1', total: 4200 },
  }),
  'order.refunded': eventType({
    description: 'An order was refunded.',
    schema: z.object({ orderId: z.string(), reason: z.string().optional() }),
    example: { orderId: 'ord_1' },
    deprecated: true,
  }),
};

/** The header `x-user` names the tenant. */
@Injectable()
class UserGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    return context.switchToHttp().getRequest<{ headers: { 'x-user'?: string } }>().headers['x-user'] !== undefined;
  }
}

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let webhooks: Webhooks<typeof eventTypes>;
let receiver: TestReceiver;
let url: string;

beforeAll(async () => {
  const ca = await createTestCa();
  receiver = keep(await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] })));
  app = await startWebhooksApp(database.url, {
    keyring: newKeyring(),
    eventTypes,
    http: {
      testMode: { ca: ca.certificate },
      userAgent: 'Acme-Webhooks/1.0',
      resolver: scriptedResolver({ 'internal.example': ['10.0.0.1'] }),
    },
    endpoints: {
      legacyHeaders: ({ body, secrets, headers }) => ({
        'svix-signature': headers['webhook-signature']!,
        'x-acme-signature': createHmac('sha256', secrets[0]!).update(body).digest('hex'),
      }),
    },
    api: {
      guards: [UserGuard],
      tenantOf: ({ headers }: { headers: { 'x-user': string } }) => headers['x-user'],
    },
  });
  keep(app);
  webhooks = app.module.get(Webhooks);
  await app.module.listen(0, '127.0.0.1');
  url = `http://127.0.0.1:${(app.module.getHttpServer().address() as AddressInfo).port}`;
});

beforeEach(() => {
  receiver.arrivals.length = 0;
  receiver.answer(() => 204);
});

let tenants = 0;

interface Tenant {
  readonly tenant: string;
  readonly own: TenantWebhooks;
  readonly endpoint: WebhookEndpoint;
}

async function newTenant(name = `tenant-${(tenants += 1)}`): Promise<Tenant> {
  const own = webhooks.of(name);
  const { endpoint } = await own.create({ url: receiver.url });
  return { tenant: name, own, endpoint };
}

const paid = { type: 'order.paid', data: { orderId: 'o', total: 1 } } as const;

const publish = async (tenant: string, more: { key?: string } = {}): Promise<string> => {
  const { id } = await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant, ...paid, ...more }));
  return id!;
};

/** The requests with a message, since others may still arrive. */
const requestsOf = (id: string): Arrival[] => receiver.arrivals.filter(({ headers }) => headers['webhook-id'] === id);

const arrived = (count = 1): Promise<unknown> => until(`${count} arrived`, () => receiver.arrivals.length >= count);

/** Waits until the attempts are in the log. */
const logged = ({ own, endpoint }: Tenant, count: number): Promise<unknown> =>
  until(`${count} attempts are logged`, async () => (await own.attempts(endpoint.id)).items.length >= count);

const waitingForLocks = async (connections = '%'): Promise<number> => {
  const waiting = await database.query(
    `SELECT FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event_type = 'Lock' AND application_name LIKE $1`,
    [connections],
  );
  return waiting.length;
};

const stateAt = async ({ own }: Tenant, id: string): Promise<string | undefined> =>
  (await own.message(id)).endpoints[0]?.state;

it('the same key sends one message; with other content it is refused, and the transaction stays usable', async () => {
  const { tenant } = await newTenant();
  const key = 'o/paid';
  const id = await publish(tenant, { key });
  await app.dataSource.transaction(async (tx) => {
    const again = (message: object): Promise<unknown> => webhooks.publish(tx, { tenant, ...paid, key, ...message });
    expect(await again({ data: { total: 1, orderId: 'o' } })).toEqual({ id, duplicate: true });
    for (const other of [{ data: { orderId: 'o', total: 2 } }, { type: 'order.refunded', data: { orderId: 'o' } }]) {
      await expect(again(other)).rejects.toMatchObject({ code: 'WEBHOOK_KEY', status: 409, messageId: id });
    }
    await webhooks.publish(tx, { tenant, ...paid, key: 'another' });
  });
  // Keys belong to a tenant.
  expect(await publish((await newTenant()).tenant, { key })).not.toBe(id);
  await arrived(3);
  expect(requestsOf(id)).toHaveLength(1);
});

it.each([
  ['commits, it is a duplicate', true],
  ['rolls back, it is sent', false],
])('if an open transaction that used the key %s', async (_, commits) => {
  const { tenant } = await newTenant();
  const message = { tenant, ...paid, key: 'race' };
  const first = gate();
  let id: string | undefined;
  const open = app.dataSource
    .transaction(async (tx) => {
      ({ id } = await webhooks.publish(tx, message));
      await first.passed;
      if (!commits) throw new Error('rolled back');
    })
    .catch(() => undefined);
  await until('the first has the key', () => id !== undefined);
  const second = app.dataSource.transaction(async (tx: EntityManager) => {
    const published = await webhooks.publish(tx, message);
    await tx.query('SELECT 1');
    return published;
  });
  await until('the second waits', async () => (await waitingForLocks()) === 1);
  first.open();
  await open;
  const { id: other, duplicate } = await second;
  expect([duplicate, other === id]).toEqual([commits, commits]);
  await until('it has arrived', () => requestsOf(other!).length === 1);
  expect(commits || requestsOf(id!).length === 0).toBe(true);
});

it('stores nothing if no endpoint subscribes, and sends to more endpoints than usual', async () => {
  const tenant = `tenant-${(tenants += 1)}`;
  const results = await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant, ...paid, key: 'k' }));
  expect(results).toEqual({ id: undefined, duplicate: false });
  // Rows of an application with a higher limit.
  await newTenant(tenant);
  await database.query(
    `INSERT INTO deliveries.webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
     SELECT gen_random_uuid(), tenant, event_types, schemes, sealed, now()
       FROM deliveries.webhook_endpoints, generate_series(1, 30) WHERE tenant = $1`,
    [tenant],
  );
  const id = await publish(tenant, { key: 'k' });
  const [stored] = await database.query(
    'SELECT cardinality(deliveries) AS count FROM deliveries.webhook_messages WHERE tenant = $1',
    [tenant],
  );
  expect([id.startsWith('msg_'), stored]).toEqual([true, { count: 31 }]);
  await arrived();
});

it('a body is stored once, and costs little beside it', async () => {
  const tenant = await newTenant();
  await newTenant(tenant.tenant);
  const data = { orderId: 'x'.repeat(900), total: 1 };
  const { id } = await app.dataSource.transaction((tx) =>
    webhooks.publish(tx, { tenant: tenant.tenant, type: 'order.paid', data }),
  );
  await logged(tenant, 1);
  const [size] = await database.query<Record<'message' | 'delivery' | 'attempt', number>>(
    `SELECT pg_column_size(m) AS message,
            (SELECT max(pg_column_size(d)) FROM deliveries.deliveries d WHERE d.tenant = m.tenant) AS delivery,
            (SELECT max(pg_column_size(a)) FROM deliveries.webhook_attempts a WHERE a.message_id = m.id) AS attempt
       FROM deliveries.webhook_messages m WHERE m.tenant = $1`,
    [tenant.tenant],
  );
  const body = (await tenant.own.message(id!)).body!.length;
  expect(size!.message - body).toBeLessThan(210);
  expect(size!.delivery).toBeLessThan(420);
  expect(size!.attempt).toBeLessThan(90);
});

it('tenants see each attempt, and a message with its body', async () => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  receiver.answer(() => 401);
  const id = await publish(tenant.tenant);
  await logged(tenant, 1);
  expect(await own.message(id)).toMatchObject({
    id,
    type: 'order.paid',
    body: requestsOf(id)[0]!.body.toString(),
    endpoints: [
      {
        endpointId: endpoint.id,
        state: 'waiting',
        nextAttemptAt: expect.any(Date),
        attempts: [{ status: 401, reason: 'answered', accepted: false, manual: false, duration: expect.any(Number) }],
      },
    ],
  });
  receiver.answer(() => 200);
  await own.resend(id, endpoint.id);
  await logged(tenant, 2);
  expect(await stateAt(tenant, id)).toBe('accepted');
  expect(await own.endpoint(endpoint.id)).toMatchObject({
    recent: { accepted: 1, failed: 1, capped: false },
    lastAttempt: { status: 200 },
  });
  expect((await own.attempts(endpoint.id, { failed: true })).items).toMatchObject([{ messageId: id, status: 401 }]);
  const [request] = requestsOf(id);
  expect(request!.headers).toMatchObject({
    'user-agent': 'Acme-Webhooks/1.0',
    'x-acme-signature': expect.stringMatching(/^[0-9a-f]{64}$/),
    'svix-signature': request!.headers['webhook-signature'],
  });
});

it('an accepted message can be sent again with the same id, also after its delivery was deleted', async () => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  const id = await publish(tenant.tenant);
  await logged(tenant, 1);
  await until('it is accepted', async () => (await stateAt(tenant, id)) === 'accepted');
  await own.resend(id, endpoint.id);
  await logged(tenant, 2);
  await database.query('DELETE FROM deliveries.deliveries WHERE lane = $1', [endpoint.id]);
  expect(await stateAt(tenant, id)).toBe('accepted');
  await own.resend(id, endpoint.id);
  await logged(tenant, 3);
  expect(requestsOf(id)).toHaveLength(3);
  const { items } = await own.attempts(endpoint.id);
  expect(items.map(({ manual }) => manual)).toEqual([true, true, false]);
  await database.query(
    `UPDATE deliveries.webhook_messages SET deliveries = deliveries || ARRAY (SELECT gen_random_uuid() FROM generate_series(1, 2000))
      WHERE tenant = $1`,
    [tenant.tenant],
  );
  await expect(own.resend(id, endpoint.id)).rejects.toThrow(
    'The message has been sent 2000 times, which is the limit.',
  );
  await own.disable(endpoint.id);
  await expect(own.resend(id, endpoint.id)).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });
});

it('a failed message that was sent again no longer counts as failed', async () => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  receiver.answer(() => 410);
  const id = await publish(tenant.tenant);
  await until('it has failed', async () => (await stateAt(tenant, id)) === 'failed');
  receiver.answer(() => 204);
  await own.enable(endpoint.id);
  expect(await own.countFailed(endpoint.id)).toMatchObject({ count: 1 });
  await own.resend(id, endpoint.id);
  await until('it is accepted', async () => (await stateAt(tenant, id)) === 'accepted');
  expect(await own.countFailed(endpoint.id)).toMatchObject({ count: 0 });
});

it('messages are found by type, endpoint, state and time, page by page', async () => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  const ids: string[] = [];
  // The messages go one by one, because on a busy machine 60 TLS handshakes at once outlast a webhook's 3 s to connect.
  while (ids.length < 60) {
    const id = await publish(tenant.tenant);
    await until('it has arrived', () => requestsOf(id).length > 0);
    ids.push(id);
  }
  await logged(tenant, 50);
  await until('all are accepted', async () => (await own.messages({ state: 'waiting' })).items.length === 0);
  const first = await own.messages({ type: 'order.paid', endpoint: endpoint.id, state: 'accepted' });
  const second = await own.messages({ before: first.next! });
  expect([first.items.length, second.items.length, second.next]).toEqual([50, 10, undefined]);
  expect([...first.items, ...second.items].map(({ id }) => id)).toEqual(ids.toSorted().toReversed());
  await until('all attempts are logged', async () => {
    const { next } = await own.attempts(endpoint.id);
    return next !== undefined && (await own.attempts(endpoint.id, { before: next })).items.length >= 10;
  });
  expect((await own.messages({ type: 'order.refunded' })).items).toEqual([]);
  expect((await own.messages({ until: new Date(Date.now() - 60_000) })).items).toEqual([]);
  expect((await own.messages({ from: new Date(Date.now() + 60_000) })).items).toEqual([]);
  for (const filter of [{ before: 'x' }, { from: new Date(NaN) }, { type: '\0' }, { state: '\0' as 'failed' }]) {
    await expect(own.messages(filter)).rejects.toMatchObject({ code: 'WEBHOOK_INPUT' });
  }
});

it.each([
  ['a port on which nothing listens', 'https://127.0.0.1:9/', 'not_connected'],
  ['a name that no server knows', 'https://unknown.example/', 'not_connected'],
  ['a name with a private address', 'https://internal.example/', 'not_connected'],
  ['a connection that is cut', undefined, 'closed'],
])('what prevents a connection looks the same to tenants, and has no duration: %s', async (_what, to, reason) => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  if (to === undefined) receiver.answer(() => 'cut');
  else await own.update(endpoint.id, { url: to });
  const id = await publish(tenant.tenant);
  await logged(tenant, 1);
  const { endpoints } = await until('the attempt is recorded', async () => {
    const message = await own.message(id);
    const { nextAttemptAt } = message.endpoints[0]!;
    return (nextAttemptAt === undefined || nextAttemptAt.getTime() > Date.now() + 1_000) && message;
  });
  expect(endpoints).toMatchObject([{ state: 'waiting', nextAttemptAt: expect.any(Date) }]);
  expect(endpoints[0]!.attempts[0]).toMatchObject({ reason, status: undefined });
  expect(endpoints[0]!.attempts[0]!.duration === undefined).toBe(reason === 'not_connected');
  // Its retries would otherwise run during later tests.
  await own.remove(endpoint.id);
});

it('values of custom headers are not sent to another host, and kept ones count towards the limit', async () => {
  const { own } = await newTenant();
  const { endpoint } = await own.create({ url: receiver.url, headers: { 'x-key': 'k'.repeat(4_000) } });
  const refused = { code: 'WEBHOOK_INPUT', field: 'headers' };
  for (const headers of [undefined, { 'x-key': true } as const]) {
    const moved = own.update(endpoint.id, { url: 'https://other.example/', ...(headers && { headers }) });
    await expect(moved).rejects.toMatchObject(refused);
  }
  const more = own.update(endpoint.id, { headers: { 'x-key': true, 'x-more': 'm'.repeat(4_000) } });
  await expect(more).rejects.toMatchObject(refused);
  const nothingToKeep = { 'x-key': true } as unknown as Record<string, string>;
  await expect(own.create({ url: receiver.url, headers: nothingToKeep })).rejects.toMatchObject(refused);
  await own.update(endpoint.id, { url: `${receiver.url}/other`, headers: { 'x-key': true } });
  await own.update(endpoint.id, { url: 'https://other.example/', headers: { 'x-key': 'new' } });
});

it('the application’s own headers replace those of a customer, whatever their case', async () => {
  const { own } = await newTenant();
  const { endpoint } = await own.create({ url: receiver.url, headers: { 'X-Acme-Signature': 'forged', 'X-Key': 'a' } });
  const { messageId } = await own.sendTest(endpoint.id);
  await until('the test has arrived', () => requestsOf(messageId).length === 1);
  expect(requestsOf(messageId)[0]!.headers).toMatchObject({
    'x-acme-signature': expect.stringMatching(/^[0-9a-f]{64}$/),
    'x-key': 'a',
  });
});

it('an id can neither hide an endpoint nor show the attempts of one that was removed', async () => {
  const removed = await newTenant();
  const hidden = removed.own.create({ id: '00000000-0000-0000-0000-000000000000', url: receiver.url });
  await expect(hidden).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field: 'id' });
  await removed.own.sendTest(removed.endpoint.id);
  await logged(removed, 1);
  await removed.own.remove(removed.endpoint.id);
  const { own } = await newTenant();
  const { endpoint } = await own.create({ id: removed.endpoint.id, url: receiver.url });
  expect((await own.attempts(endpoint.id)).items).toEqual([]);
  // The tenant itself can use its id again, so that a script with fixed ids doesn't add an endpoint at each run.
  const again = await removed.own.create({ id: removed.endpoint.id, url: receiver.url });
  expect(again).toMatchObject({ existed: false, endpoint: { id: removed.endpoint.id } });
});

it('a repeated form creates one endpoint and rotates once; another tenant’s id creates an endpoint with another one', async () => {
  const { own, endpoint } = await newTenant();
  const given = { id: randomUUID(), url: receiver.url, headers: { 'x-key': 'a', 'x-other': 'b' } };
  const both = await Promise.all([own.create(given), own.create(given)]);
  expect(new Set(both.map(({ existed }) => existed))).toEqual(new Set([false, true]));
  expect(both.find(({ existed }) => existed)!.secrets).toEqual({});
  const taken = await webhooks.of('curious').create({ ...given, id: endpoint.id });
  expect([taken.existed, taken.endpoint.id === endpoint.id]).toEqual([false, false]);

  const { secretId } = await own.endpoint(given.id);
  await own.rotateSecret(given.id, { replaces: secretId! });
  await expect(own.rotateSecret(given.id, { replaces: secretId! })).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });

  await own.update(given.id, { headers: { 'x-key': true, 'x-new': 'c' }, description: 'Accounting', perSecond: 5 });
  expect(await own.update(given.id, { perSecond: null })).toMatchObject({
    headerNames: ['x-key', 'x-new'],
    description: 'Accounting',
    perSecond: undefined,
  });
  const names = await app.module.get(EndpointChannel).receiverNames([given.id, endpoint.id, 'x']);
  expect([...names.values()]).toEqual(expect.arrayContaining([`${own.tenant}: Accounting`, own.tenant]));
  await expect(own.update(given.id, { headers: { 'x-other': true } })).rejects.toMatchObject({ field: 'headers' });
  const { messageId } = await own.sendTest(given.id);
  await until('the test has arrived', () => requestsOf(messageId).length === 1);
  expect(requestsOf(messageId)[0]!.headers).toMatchObject({ 'x-key': 'a', 'x-new': 'c' });
});

it('requests of customers are limited per minute, calls of the application are not', async () => {
  const { tenant, own, endpoint } = await newTenant();
  const limited = webhooks.of(tenant, { limited: true });
  for (let count = 0; count < 10; count += 1) await limited.sendTest(endpoint.id);
  // Another one is free every six seconds.
  const next = async (): Promise<unknown> => {
    for (let count = 0; count < 20; count += 1) await limited.sendTest(endpoint.id);
    return undefined;
  };
  await expect(next()).rejects.toMatchObject({ code: 'WEBHOOK_LIMIT', status: 429 });
  await own.sendTest(endpoint.id);
  await limited.disable(endpoint.id);
});

it('a customer can send the failed messages of an endpoint only once at a time', async () => {
  const { tenant, own, endpoint } = await newTenant();
  await own.disable(endpoint.id);
  await Promise.all(Array.from({ length: 5 }, () => publish(tenant)));
  await until('all have failed', async () => (await own.countFailed(endpoint.id)).count === 5);
  await own.enable(endpoint.id);
  const limited = webhooks.of(tenant, { limited: true });
  const resend = (): Promise<unknown> => limited.resendFailed(endpoint.id, { asOf: new Date(), spreadOver: '1d' });
  const results = await Promise.allSettled([resend(), resend(), resend()]);
  const refused = results.filter((result) => result.status === 'rejected').map(({ reason }) => reason as unknown);
  expect(refused).toMatchObject([{ code: 'WEBHOOK_STATE' }, { code: 'WEBHOOK_STATE' }]);
  await expect(own.resendFailed(endpoint.id, { asOf: new Date() })).resolves.toBeDefined();
});

it('an endpoint’s perSecond is read as it was saved', async () => {
  const { own, endpoint } = await newTenant();
  for (const perSecond of [0.1, 2.7, 999.9, 1_000]) {
    await own.update(endpoint.id, { perSecond });
    expect(await own.endpoints()).toMatchObject({ items: [{ perSecond }] });
  }
});

it('an endpoint gets no more requests per second than it allows, and waiting is no attempt', async () => {
  const tenant = await newTenant();
  const { own, endpoint } = tenant;
  await own.update(endpoint.id, { perSecond: 10 });
  await Promise.all(Array.from({ length: 25 }, () => publish(tenant.tenant)));
  await logged(tenant, 25);
  expect((await own.attempts(endpoint.id)).items.filter(({ accepted }) => accepted)).toHaveLength(25);
  const [used] = await database.query<{ permits: number; attempts: number }>(
    `SELECT date_part('epoch', p.next_at - min(d.created_at)) * 10 AS permits, max(d.attempts) AS attempts
       FROM deliveries.webhook_paces p JOIN deliveries.deliveries d ON d.lane = p.id WHERE p.id = $1 GROUP BY p.next_at`,
    [endpoint.id],
  );
  // Ten of 25 were free at the start; each of the others had to be earned.
  expect(used!.permits).toBeGreaterThan(14);
  expect(used!.attempts).toBe(1);
});

it('every route answers other tenants’ ids like ids that don’t exist, by the same statements and plans', async () => {
  const [mine, theirs] = [await newTenant('mallory'), await newTenant()];
  const [message, foreign] = [await publish(mine.tenant), await publish(theirs.tenant)];
  await Promise.all([mine, theirs].map((each) => logged(each, 1)));
  // New statistics between two plans would make them differ.
  await database.query(stopAutovacuum);
  const probes = probesOf(routesOf(app.module, '/api/webhooks'), {
    endpoint: { own: mine.endpoint.id, foreign: theirs.endpoint.id, unknown: randomUUID() },
    message: { own: message, foreign, unknown: `msg_${randomUUID().replaceAll('-', '')}` },
  });
  expect(probes.length).toBeGreaterThan(12);
  for (const { name, method, foreign: path, unknown } of probes) {
    const answers = [await observed(method, path), await observed(method, unknown)];
    const [one, other] = answers.map(({ status, body }, index) => [
      status,
      body.replaceAll(idIn(index ? unknown : path), '…'),
    ]);
    expect([name, one]).toEqual([name, [404, expect.stringContaining('WEBHOOK_NOT_FOUND')]]);
    expect([name, one]).toEqual([name, other]);
    expect([name, await plansOf(answers[0]!.statements)]).toEqual([name, await plansOf(answers[1]!.statements)]);
  }
  const filtered = await observed('GET', `/api/webhooks/messages?endpoint=${theirs.endpoint.id}`);
  expect(filtered.status).toBe(404);
  expect(await theirs.own.endpoint(theirs.endpoint.id)).toMatchObject({
    status: 'enabled',
    secretId: theirs.endpoint.secretId,
  });
  expect(requestsOf(foreign)).toHaveLength(1);
});

/** The ids in a path. */
const idIn = (path: string): RegExp =>
  new RegExp(
    path
      .split('/')
      .filter((part) => part.length > 30)
      .join('|'),
    'g',
  );

interface Statement {
  readonly text: string;
  readonly values: unknown[];
}

/** Calls a route as the tenant `mallory`, and notes the statements that read or write webhooks. */
async function observed(
  method: string,
  path: string,
): Promise<{ status: number; body: string; statements: Statement[] }> {
  const statements: Statement[] = [];
  const query = Reflect.get(Client.prototype, 'query') as (this: Client, ...given: unknown[]) => unknown;
  const spy = jest.spyOn(Client.prototype, 'query').mockImplementation(function (this: Client, ...given: unknown[]) {
    const [{ text, values }] = given as [Partial<Statement>];
    // Workers insert attempts at any time.
    const isOurs =
      text?.includes('webhook_') && !text.includes('INTO "deliveries".webhook_attempts') && !text.includes('unnest');
    if (isOurs) statements.push({ text: text!, values: values ?? [] });
    return query.apply(this, given);
  });
  const response = await fetch(url + path, {
    method,
    headers: { 'x-user': 'mallory', 'content-type': 'application/json' },
    ...(method !== 'GET' && { body: '{}' }),
  });
  spy.mockRestore();
  return { status: response.status, body: await response.text(), statements };
}

/** The plans with the work that they did. Updates of limits are left out, since they depend on the time. */
async function plansOf(statements: readonly Statement[]): Promise<string[]> {
  const plans: string[] = [];
  for (const { text, values } of statements) {
    if (text.includes('webhook_paces')) continue;
    await database.query('BEGIN');
    const rows = await database.query(
      `EXPLAIN (ANALYZE, COSTS off, TIMING off, SUMMARY off, BUFFERS off) ${text}`,
      values,
    );
    await database.query('ROLLBACK');
    const plan = rows.map((row) => String(row['QUERY PLAN'])).join('\n');
    plans.push(plan.replaceAll(/'[^']*'/g, '…'));
  }
  return plans;
}

it('many requests of customers don’t keep operators and other customers waiting', async () => {
  const [busy, other] = [await newTenant(), await newTenant()];
  const id = await publish(other.tenant);
  const limited = webhooks.of(busy.tenant, { limited: true });
  const reads = await app.dataSource.transaction(async (tx) => {
    await tx.query('LOCK TABLE deliveries.webhook_endpoints');
    const started = Array.from({ length: 20 }, () => limited.endpoints().catch(() => undefined));
    const ofCustomers = 'nest-deliveries webhooks';
    await until('they wait', async () => (await waitingForLocks(ofCustomers)) > 0);
    await app.operations.list({ limit: 1 });
    expect(await waitingForLocks(ofCustomers)).toBe(1);
    return started;
  });
  await Promise.all(reads);
  expect((await app.operations.search(id)).map(({ kind }) => kind)).toEqual(['delivery']);
});

it('the API filters messages by subject', async () => {
  const { tenant } = await newTenant();
  const subject = 'order #1001/ü';
  const [{ id }] = (await app.dataSource.transaction((tx) =>
    webhooks.publish(tx, [
      { tenant, ...paid, subject },
      { tenant, ...paid },
    ]),
  )) as any;
  const response = await fetch(`${url}/api/webhooks/messages?${new URLSearchParams({ subject }).toString()}`, {
    headers: { 'x-user': tenant },
  });
  expect(await response.json()).toMatchObject({ items: [{ id, subject }] });
});

it('the API needs the application’s guards and a tenant, and refuses forms', async () => {
  const call = async (headers: Record<string, string>, body?: string): Promise<number> => {
    const init = body === undefined ? { headers } : { method: 'POST', headers, body };
    return (await fetch(`${url}/api/webhooks/endpoints`, init)).status;
  };
  const form = { 'x-user': 'mallory', 'content-type': 'application/x-www-form-urlencoded' };
  expect(
    await Promise.all([call({}), call({ 'x-user': '' }), call({ 'x-user': 'mallory' }), call(form, 'url=x')]),
  ).toEqual([403, 403, 200, 415]);
});

it('clean-up deletes old messages and attempts, but no message that is still being sent', async () => {
  const cleaner = app.module.get(DeliveryCleaner);
  const [old, waiting, removed] = [await newTenant(), await newTenant(), await newTenant()];
  for (const { tenant } of [old, waiting, removed]) await publish(tenant);
  await Promise.all([old, waiting, removed].map((each) => logged(each, 1)));
  const fresh = await publish(old.tenant);
  await logged(old, 2);
  await removed.own.remove(removed.endpoint.id);
  // The ids hold the time.
  const age = (table: string, column: string, where: string): string =>
    `UPDATE deliveries.${table} SET ${column} = overlay(${column}::text PLACING '01800000-0000' FROM 1)::uuid WHERE ${where}`;
  const ofOld = `id <> '${fresh.slice(4)}' AND tenant IN ('${old.tenant}', '${waiting.tenant}')`;
  await database.query(age('webhook_messages', 'id', ofOld));
  await database.query(
    age('webhook_attempts', 'message_id', `message_id <> '${fresh.slice(4)}' AND endpoint_id = '${old.endpoint.id}'`),
  );
  await database.query('DELETE FROM deliveries.deliveries WHERE tenant = $1', [old.tenant]);
  await cleaner.runOnce();
  const left = await database.query<{ tenant: string }>(
    'SELECT tenant FROM deliveries.webhook_messages WHERE tenant = ANY ($1) ORDER BY 1',
    [[old, waiting].map(({ tenant }) => tenant)],
  );
  expect(left.map(({ tenant }) => tenant).toSorted()).toEqual([old.tenant, waiting.tenant].toSorted());
  expect((await old.own.messages()).items.map(({ id }) => id)).toEqual([fresh]);
  expect((await old.own.attempts(old.endpoint.id)).items.map(({ messageId }) => messageId)).toEqual([fresh]);
  const orphans = await database.query('SELECT FROM deliveries.webhook_attempts WHERE endpoint_id = $1', [
    removed.endpoint.id,
  ]);
  expect(orphans).toEqual([]);
});

it('a forgotten tenant leaves no row, and no other tenant loses one', async () => {
  const gone = await newTenant('customer-to-forget');
  const stays = await newTenant();
  receiver.answer(() => 410);
  const first = await publish(gone.tenant, { key: 'k' });
  await until('it is disabled', async () => (await gone.own.endpoint(gone.endpoint.id)).status === 'disabled');
  await until('it has failed', async () => (await stateAt(gone, first)) === 'failed');
  receiver.answer(() => 204);
  await webhooks.of(gone.tenant, { limited: true }).enable(gone.endpoint.id);
  const { asOf } = await gone.own.countFailed(gone.endpoint.id);
  await gone.own.resendFailed(gone.endpoint.id, { asOf });
  await publish(stays.tenant);
  await logged(stays, 1);
  await until('it has arrived again', () => receiver.arrivals.length >= 3);
  await flushReports(app.module);
  const last = await publish(gone.tenant);
  await until('it is accepted', async () => (await stateAt(gone, last)) === 'accepted');
  await webhooks.forget(gone.tenant);
  // Workers report an attempt up to a minute after it has ended.
  await flushReports(app.module);
  const tables = await database.query<{ name: string }>(
    `SELECT table_name AS name FROM information_schema.tables WHERE table_schema = 'deliveries' ORDER BY 1`,
  );
  for (const { name } of tables) {
    const rows = await database.query(
      `SELECT FROM deliveries.${name} t WHERE to_jsonb(t)::text LIKE '%customer-to-forget%'`,
    );
    expect([name, rows.length]).toEqual([name, 0]);
  }
  expect((await stays.own.messages()).items).toHaveLength(1);
});

it('the catalogue has the schemas, and is an OpenAPI document of webhooks', () => {
  expect(webhooks.catalog).toMatchObject([
    { type: 'order.paid', schema: undefined, deprecated: false },
    { type: 'order.refunded', schema: { type: 'object', required: ['orderId'] }, deprecated: true },
  ]);
  const { webhooks: described } = webhooks.openApi();
  expect(described['order.refunded']).toMatchObject({
    post: {
      deprecated: true,
      requestBody: {
        content: {
          'application/json': {
            schema: { properties: { type: { const: 'order.refunded' }, data: { required: ['orderId'] } } },
            example: { type: 'order.refunded', data: { orderId: 'ord_1' } },
          },
        },
      },
    },
  });
});
