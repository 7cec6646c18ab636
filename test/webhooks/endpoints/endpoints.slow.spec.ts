import { randomUUID } from 'node:crypto';
import {
  eventType,
  type NewEndpoint,
  type ShownSecrets,
  StandardPublicKey,
  StandardSecret,
  type StorageKeyUse,
  type TenantWebhooks,
  verifyStandard,
  WebhookConfig,
  WebhookDestination,
  type WebhookEndpoint,
  WebhookKeyring,
  Webhooks,
  WebhookSignature,
  WebhookSigningKey,
  WebhookStorage,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import { DeliveryChannel, type DeliveryEvent, DeliveryWorkers, succeeded } from 'nest-deliveries';
import { Webhook } from 'standardwebhooks';
import { createTestCa, type TestCa, type TestCertificate } from '../../support/certificates';
import { ChannelRegistry } from '../../../libs/queue/src/channels/registry/channel-registry';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { createTestDatabase } from '../../support/test-database';
import { type Arrival, startTestReceiver, type TestReceiver } from '../../support/receiver';
import { newSigningKey, newStorageKey, startWebhooksApp, type WebhooksApp } from '../../support/webhooks/webhooks-app';

/** Receives the events about webhook endpoints, for which an application would notify its tenants. */
@DeliveryChannel({ name: 'notices', maxAge: '1d' })
class Notices {
  readonly events: DeliveryEvent[] = [];

  deliveries(event: DeliveryEvent): [] {
    if (event.type.startsWith('webhook_endpoint')) this.events.push(event);
    return [];
  }

  send(): Promise<ReturnType<typeof succeeded>> {
    return Promise.resolve(succeeded());
  }
}

const eventTypes = Object.fromEntries(
  ['account.created', 'order.paid', 'other', 'alive', 'dead'].map((type) => [
    type,
    eventType<unknown>({ description: type, example: { n: 1 } }),
  ]),
);

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let webhooks: Webhooks<typeof eventTypes>;
let certificate: TestCertificate;
let ca: TestCa;
const receivers: TestReceiver[] = [];
const [storageKey, olderStorageKey] = [newStorageKey('current'), newStorageKey('older')];

beforeAll(async () => {
  ca = await createTestCa();
  certificate = await ca.issue({ hosts: ['127.0.0.1'] });
  app = await startWebhooksApp(
    database.url,
    {
      keyring: new WebhookKeyring(storageKey, olderStorageKey),
      http: { testMode: { ca: ca.certificate } },
      eventTypes,
    },
    {},
    [Notices],
  );
  keep(app);
  webhooks = app.module.get(Webhooks);
});

afterEach(() => {
  for (const receiver of receivers.splice(0)) receiver.close();
});

let tenants = 0;
const newTenant = (): string => `tenant-${(tenants += 1)}`;

interface Registered {
  readonly tenant: string;
  readonly own: TenantWebhooks;
  readonly endpoint: WebhookEndpoint;
  readonly id: string;
  readonly secrets: ShownSecrets;
  readonly receiver: TestReceiver;
}

async function register(given: Partial<NewEndpoint> = {}, tenant = newTenant()): Promise<Registered> {
  const receiver = await startTestReceiver(certificate);
  receivers.push(receiver);
  const own = webhooks.of(tenant);
  const { endpoint, secrets } = await own.create({ url: receiver.url, ...given });
  return { tenant, own, endpoint, id: endpoint.id, secrets, receiver };
}

const publish = async (tenant: string, type = 'order.paid', data: unknown = { n: 1 }): Promise<string> => {
  const { id } = await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant, type, data }));
  return id!;
};

const arrived = (receiver: TestReceiver, count = 1): Promise<Arrival> =>
  until(`${count} have arrived`, () => receiver.arrivals[count - 1]);

const uuidOf = (id: string): string => id.slice(4).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');

/** The only delivery of a message. */
const stateOf = async (id: string): Promise<unknown> => {
  const [row] = await database.query(
    `SELECT d.status, d.last_error FROM deliveries.webhook_messages m JOIN deliveries.deliveries d ON d.id = m.deliveries[1]
      WHERE m.id = $1`,
    [uuidOf(id)],
  );
  return row;
};

const untilState = (id: string, status: string, error: string | null): Promise<unknown> =>
  until(`${id} is ${status}`, async () => {
    const state = (await stateOf(id)) as { status: string; last_error: string | null };
    return state.status === status && state.last_error === error;
  });

const noticesOf = ({ id }: WebhookEndpoint): unknown[] =>
  app.module
    .get(Notices)
    .events.filter(({ payload }) => (payload as { endpointId: string }).endpointId === id)
    .map(({ type, payload }) => [type, (payload as { reason?: string }).reason]);

it('sends a message to each endpoint of its tenant that subscribes to its type, signed with the secrets of that endpoint', async () => {
  const all = await register({ schemes: ['standard', 'ed25519', 'rullst-v1'] });
  const { tenant } = all;
  const some = await register({ eventTypes: ['account.created', 'other'] }, tenant);
  const none = await register({ eventTypes: ['other'] }, tenant);
  const stranger = await register();
  const id = await publish(tenant, 'account.created', { accountId: 7 });
  const [first, second] = [await arrived(all.receiver), await arrived(some.receiver)];
  const now = Date.now();
  const expected = { type: 'account.created', timestamp: expect.any(String), data: { accountId: 7 } };
  expect(new Webhook(all.secrets.secret!).verify(first.body.toString(), first.headers)).toEqual(expected);
  verifyStandard([new StandardPublicKey(all.secrets.publicKey!)], first.rawHeaders, first.body, now, 5);
  const { keyId, signingKey } = all.secrets;
  new WebhookSigningKey(keyId!, signingKey!).verify(
    WebhookSignature.fromRawHeaders(first.rawHeaders),
    first.body,
    now,
    5,
  );
  expect(Object.keys(some.secrets)).toEqual(['secret']);
  expect(new Webhook(some.secrets.secret!).verify(second.body.toString(), second.headers)).toEqual(expected);
  expect(() => new Webhook(all.secrets.secret!).verify(second.body.toString(), second.headers)).toThrow(
    'No matching signature found',
  );
  expect([first, second].map(({ headers }) => headers['webhook-id'])).toEqual([id, id]);
  expect([none.receiver.arrivals, stranger.receiver.arrivals]).toEqual([[], []]);
});

it('a Retry-After of an hour does not delay other messages once the endpoint responds again', async () => {
  const { tenant, receiver } = await register();
  receiver.answer(() => ({ status: 503, headers: { 'retry-after': '3600' } }));
  const refused = await publish(tenant);
  await untilState(refused, 'pending', '503');
  receiver.answer(() => 204);
  const others: string[] = [];
  for (let count = 0; count < 20; count += 1) others.push(await publish(tenant));
  for (const id of others) await untilState(id, 'succeeded', null);
  expect(await stateOf(refused)).toEqual({ status: 'pending', last_error: '503' });
});

it('a rotated secret stays valid during the overlap: Standard Webhooks sends both signatures, rullst-v1 only the old one', async () => {
  const { tenant, own, id, secrets, receiver } = await register({ schemes: ['standard', 'rullst-v1'] });
  const next = await own.rotateSecret(id, { overlap: 3_600_000 });
  expect(next.secret).not.toBe(secrets.secret);
  await publish(tenant);
  const during = await arrived(receiver);
  for (const { secret } of [secrets, next]) new Webhook(secret!).verify(during.body.toString(), during.headers);
  expect(during.headers['rullst-webhook-key-id']).toBe(secrets.keyId);
});

it('a rotation without overlap ends all earlier secrets in all schemes, including those that an earlier rotation had kept', async () => {
  const { tenant, own, id, secrets, receiver } = await register({ schemes: ['standard', 'ed25519', 'rullst-v1'] });
  const earlier = [secrets];
  for (let count = 1; count < 5; count += 1) earlier.push(await own.rotateSecret(id));
  // A message that was signed with the earlier secrets is waiting for its next attempt.
  receiver.answer(() => 503);
  const waiting = await publish(tenant);
  await untilState(waiting, 'pending', '503');
  const last = await own.rotateSecret(id, { overlap: 0 });
  await own.resend(waiting, id);
  const { headers, rawHeaders, body } = await arrived(receiver, 2);
  const accepts = ({ secret, publicKey, keyId, signingKey }: ShownSecrets): boolean[] =>
    [
      () => verifyStandard([new StandardSecret(secret!)], rawHeaders, body, Date.now(), 5),
      () => verifyStandard([new StandardPublicKey(publicKey!)], rawHeaders, body, Date.now(), 5),
      () =>
        new WebhookSigningKey(keyId!, signingKey!).verify(
          WebhookSignature.fromRawHeaders(rawHeaders),
          body,
          Date.now(),
          5,
        ),
    ].map((verify) => {
      try {
        verify();
        return true;
      } catch {
        return false;
      }
    });
  expect(accepts(last)).toEqual([true, true, true]);
  expect(earlier.flatMap(accepts)).not.toContain(true);
  expect(headers['webhook-signature']!.split(' ')).toHaveLength(2);
});

it('a shorter overlap also applies to earlier secrets, and an invalid overlap is refused', async () => {
  const { tenant, own, id, secrets, receiver } = await register();
  await own.rotateSecret(id);
  await own.rotateSecret(id, { overlap: 1 });
  await publish(tenant);
  const { headers, body } = await arrived(receiver);
  expect(() => new Webhook(secrets.secret!).verify(body.toString(), headers)).toThrow('No matching signature found');
  for (const overlap of [-1, 31 * 86_400_000, 'soon', '31d', null]) {
    await expect(own.rotateSecret(id, { overlap: overlap as number })).rejects.toMatchObject({
      code: 'WEBHOOK_INPUT',
    });
  }
});

it('an endpoint has at most five valid secrets', async () => {
  const { own, id } = await register();
  for (let count = 1; count < 5; count += 1) await own.rotateSecret(id);
  await expect(own.rotateSecret(id)).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });
});

it('endpoint ids are not case-sensitive', async () => {
  const { tenant, own, endpoint, receiver } = await register();
  const id = endpoint.id.toUpperCase();
  const { secret } = await own.rotateSecret(id, { overlap: 0 });
  await own.update(id, { eventTypes: ['order.paid'] });
  expect(await own.endpoint(id)).toMatchObject({ id: endpoint.id, url: receiver.url });
  await own.disable(id);
  const message = await publish(tenant);
  await untilState(message, 'failed', 'endpoint_disabled');
  await own.enable(id);
  const { count, asOf } = await own.countFailed(id);
  expect(count).toBe(1);
  expect(await own.resendFailed(id, { asOf })).toEqual({ count: 1 });
  const { headers, body } = await arrived(receiver);
  new Webhook(secret!).verify(body.toString(), headers);
  await untilState((await own.sendTest(id)).messageId, 'succeeded', null);
  await own.remove(id);
  expect(await own.endpoints()).toEqual({ items: [], next: undefined });
});

it('a message or endpoint whose row was moved can’t be decrypted, and nothing is sent', async () => {
  const [own, stranger] = [await register(), await register()];
  /** Publishes a message and changes rows in the same transaction, before anything is sent. */
  const after = (change: string, values: unknown[]): Promise<string> =>
    app.dataSource.transaction(async (tx) => {
      const { id } = await webhooks.publish(tx, { tenant: own.tenant, type: 'other', data: 'secret' });
      await tx.query(change, [uuidOf(id!), ...values]);
      return id!;
    });
  const toLane =
    'UPDATE deliveries.deliveries d SET lane = $2 FROM deliveries.webhook_messages m WHERE m.id = $1 AND d.id = m.deliveries[1]';
  await untilState(await after(toLane, [stranger.id]), 'failed', 'message_deleted');
  await untilState(await after(toLane, ['no id']), 'failed', 'endpoint_deleted');
  const other = await publish(stranger.tenant);
  await arrived(stranger.receiver);
  const body = `UPDATE deliveries.webhook_messages SET body = (SELECT body FROM deliveries.webhook_messages WHERE id = $2) WHERE id = $1`;
  await untilState(await after(body, [uuidOf(other)]), 'pending', 'seal_broken');
  const moved = 'UPDATE deliveries.webhook_messages SET tenant = $2 WHERE id = $1';
  const taken = await after(moved, [stranger.tenant]);
  await untilState(taken, 'failed', 'message_deleted');
  expect((await stranger.own.message(taken)).body).toBeUndefined();
  // The endpoint's row: with the encrypted data of another tenant, or moved to another tenant.
  const ofStranger = `UPDATE deliveries.webhook_endpoints SET sealed = (SELECT sealed FROM deliveries.webhook_endpoints WHERE id = $2) WHERE id = $1`;
  await database.query(ofStranger, [own.id, stranger.id]);
  await untilState(await publish(own.tenant), 'pending', 'seal_broken');
  expect(await own.own.endpoint(own.id)).toMatchObject({ url: undefined, headerNames: [] });
  await database.query('UPDATE deliveries.webhook_endpoints SET tenant = $2 WHERE id = $1', [stranger.id, own.tenant]);
  await untilState((await own.own.sendTest(stranger.id)).messageId, 'pending', 'seal_broken');
  expect([own, stranger].map(({ receiver }) => receiver.arrivals.length)).toEqual([0, 1]);
});

it('sends a signed test message, but refuses it for a disabled endpoint', async () => {
  const { own, id, secrets, receiver } = await register({ eventTypes: ['dead'] });
  const { messageId } = await own.sendTest(id);
  const { headers, body } = await arrived(receiver);
  expect(new Webhook(secrets.secret!).verify(body.toString(), headers)).toEqual({
    type: 'webhook.test',
    timestamp: expect.any(String),
    test: true,
    data: { test: true },
  });
  expect(headers['webhook-id']).toBe(messageId);
  await own.sendTest(id, 'order.paid');
  expect(JSON.parse((await arrived(receiver, 2)).body.toString())).toMatchObject({
    type: 'order.paid',
    data: { n: 1 },
  });
  await expect(own.sendTest(id, 'unknown')).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field: 'type' });
  await own.disable(id);
  await expect(own.sendTest(id)).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });
});

it('deliveries to a disabled or deleted endpoint fail with that reason without delaying others, and can be retried by range', async () => {
  const dead = await register({ eventTypes: ['dead'] });
  const { tenant, own } = dead;
  const alive = await register({ eventTypes: ['alive'] }, tenant);
  dead.receiver.answer(() => 503);
  const waiting: string[] = [];
  // On a busy machine, many TLS handshakes at once can time out, which would put the endpoint on hold.
  while (waiting.length < 50) {
    waiting.push(await publish(tenant, 'dead'));
    await until('all were attempted', () => dead.receiver.arrivals.length >= waiting.length);
  }
  await own.disable(dead.id);
  for (let count = 0; count < 10; count += 1) await publish(tenant, 'alive');
  await arrived(alive.receiver, 10);
  await until('all have ended', async () => {
    // Repeated, because an outcome written while the endpoint was being disabled sets its own delay.
    await database.query(
      `UPDATE deliveries.deliveries SET due_at = clock_timestamp()
        WHERE lane = $1 AND status = 'pending' AND claim_token IS NULL`,
      [dead.id],
    );
    const rows = await database.query(
      `SELECT FROM deliveries.deliveries WHERE lane = $1 AND status = 'failed' AND last_error = 'endpoint_disabled'`,
      [dead.id],
    );
    return rows.length === 50;
  });
  const tries = dead.receiver.arrivals.length;
  await expect(own.resendFailed(dead.id, { asOf: new Date() })).rejects.toMatchObject({
    code: 'WEBHOOK_STATE',
  });

  // The URL and secret change: both are read when a message is sent, not when it is recorded.
  const moved = await startTestReceiver(certificate);
  receivers.push(moved);
  await own.update(dead.id, { url: moved.url });
  const { secret } = await own.rotateSecret(dead.id, { overlap: 0 });
  await own.enable(dead.id);
  const half = waiting.slice(0, 20);
  await database.query(
    `UPDATE deliveries.deliveries d SET settled_at = d.settled_at - interval '1 d'
       FROM deliveries.webhook_messages m WHERE m.id = ANY ($1) AND d.id = m.deliveries[1]`,
    [half.map(uuidOf)],
  );
  const range = { until: new Date(Date.now() - 43_200_000) };
  const count = await own.countFailed(dead.id, range);
  expect(count).toMatchObject({ count: 20, capped: false });
  await expect(own.resendFailed(dead.id, range as typeof range & { asOf: Date })).rejects.toMatchObject({
    code: 'WEBHOOK_INPUT',
    field: 'asOf',
  });
  expect(await own.resendFailed(dead.id, { ...range, asOf: count.asOf })).toEqual({ count: 20 });
  await arrived(moved, 20);
  expect(moved.arrivals.map(({ headers }) => headers['webhook-id']!).toSorted()).toEqual(half.toSorted());
  for (const { headers, body } of moved.arrivals) new Webhook(secret!).verify(body.toString(), headers);
  expect(dead.receiver.arrivals).toHaveLength(tries);
  expect(await own.countFailed(dead.id)).toMatchObject({ count: 30 });

  await own.disable(dead.id);
  const last = await publish(tenant, 'dead');
  await untilState(last, 'failed', 'endpoint_disabled');
  await own.remove(dead.id);
  const [delivery] = await database.query<{ id: string }>(
    'SELECT deliveries[1] AS id FROM deliveries.webhook_messages WHERE id = $1',
    [uuidOf(last)],
  );
  await app.operations.retry(delivery!.id, { actor: 'ada' });
  await untilState(last, 'failed', 'endpoint_deleted');
});

it('an endpoint that never responds uses at most half of the slots, even with hundreds of waiting messages', async () => {
  const dead = await register();
  const others = await Promise.all(Array.from({ length: 20 }, () => register()));
  dead.receiver.answer(() => new Promise(() => undefined));
  const [before] = await app.dataSource.transaction(async (tx) => {
    const tell = ({ tenant }: Registered): Promise<unknown> => webhooks.publish(tx, { tenant, type: 'other', data: 1 });
    for (let n = 0; n < 300; n += 1) await tell(dead);
    for (const other of others) await tell(other);
    return tx.query<[{ now: string }]>('SELECT clock_timestamp()::text AS now');
  });
  // The dead endpoint hasn't responded to anything, so each of its slots is taken until the attempt times out.
  await Promise.all(others.map(({ receiver }) => arrived(receiver)));
  const { concurrency, workers, lane, lease } = app.module
    .get(ChannelRegistry)
    .all()
    .find(({ name }) => name === 'webhooks')!;
  // A lane may use all slots once no other has waited for two seconds, which may have happened by now on a slow machine.
  const claimed = await database.query(
    `SELECT FROM deliveries.deliveries WHERE lane = $1 AND claim_token IS NOT NULL
        AND lease_expires_at - $2::float8 * interval '1 ms' < $3::timestamptz + interval '2 s'`,
    [dead.id, lease, before.now],
  );
  expect(claimed.length).toBeLessThanOrEqual(concurrency * workers * lane.share);
  await dead.own.remove(dead.id);
  await database.query('DELETE FROM deliveries.deliveries WHERE lane = $1', [dead.id]);
});

it('a 410 response disables the endpoint at once, and the reason is recorded', async () => {
  const { tenant, own, id: endpointId, endpoint, receiver } = await register();
  receiver.answer(() => 410);
  const id = await publish(tenant);
  await untilState(id, 'failed', '410');
  expect(await own.endpoint(endpointId)).toMatchObject({
    status: 'disabled',
    disabledReason: 'gone',
    url: receiver.url,
  });
  expect(noticesOf(endpoint)).toEqual([['webhook_endpoint_disabled', 'gone']]);
  await own.enable(endpointId);
  receiver.answer(() => 200);
  const next = await publish(tenant);
  await untilState(next, 'succeeded', null);
});

it('disables an endpoint after days without a success, not after a number of failures, and warns first; a success resets this', async () => {
  const { tenant, own, id, endpoint, receiver } = await register();
  let answer = 500;
  receiver.answer(() => answer);
  const failingFor = async (days: number): Promise<void> => {
    await database.query(
      `UPDATE deliveries.webhook_endpoints SET failing_since = clock_timestamp() - $2 * interval '1 d' WHERE id = $1`,
      [id, days],
    );
    await once();
  };
  const once = async (): Promise<void> => {
    const before = receiver.arrivals.length;
    await publish(tenant);
    await until('the attempt failed and the endpoint was updated', async () => {
      const [row] = await database.query('SELECT attempts, claim_token FROM deliveries.deliveries WHERE lane = $1', [
        id,
      ]);
      return receiver.arrivals.length > before && row!['claim_token'] === null && Number(row!['attempts']) > 0;
    });
    await database.query('DELETE FROM deliveries.deliveries WHERE lane = $1', [id]);
  };
  for (let count = 0; count < 30; count += 1) await once();
  expect(await own.endpoint(id)).toMatchObject({ status: 'enabled', failingSince: expect.any(Date) });
  expect(noticesOf(endpoint)).toEqual([]);
  await failingFor(0.99);
  expect(noticesOf(endpoint)).toEqual([]);
  await failingFor(1.01);
  await once();
  expect(noticesOf(endpoint)).toEqual([['webhook_endpoint_failing', undefined]]);
  answer = 200;
  await once();
  expect(await own.endpoint(id)).toMatchObject({ failingSince: undefined });
  answer = 500;
  await once();
  for (const days of [1.01, 3.01, 4.01, 4.99]) await failingFor(days);
  expect(noticesOf(endpoint)).toHaveLength(4);
  expect(await own.endpoint(id)).toMatchObject({ status: 'enabled' });
  await failingFor(5.01);
  expect(await own.endpoint(id)).toMatchObject({ status: 'disabled', disabledReason: 'failing' });
  expect(noticesOf(endpoint).at(-1)).toEqual(['webhook_endpoint_disabled', 'failing']);
});

it('limits a tenant to 20 endpoints, also when they are registered concurrently', async () => {
  const own = webhooks.of(newTenant());
  const add = (): Promise<unknown> => own.create({ url: 'https://receiver.example/' });
  const results = await Promise.allSettled(Array.from({ length: 25 }, add));
  const refused = results.filter((result) => result.status === 'rejected').map(({ reason }) => reason as unknown);
  expect(refused).toHaveLength(5);
  expect(refused[0]).toMatchObject({
    code: 'WEBHOOK_STATE',
    message: 'There are 20 endpoints, which is the limit. Remove one first.',
  });
  const { items: listed } = await own.endpoints();
  expect(listed).toHaveLength(20);
  await register();
  await own.remove(listed[0]!.id);
  await add();
  await expect(add()).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });
});

it.each<[field: string, Partial<NewEndpoint>]>([
  ['url', { url: 'https://10.0.0.1/' }],
  ['url', { url: 'http://receiver.example/' }],
  ['url', { url: 5 as unknown as string }],
  ['eventTypes', { eventTypes: [] }],
  ['eventTypes', { eventTypes: ['unknown'] }],
  ['schemes', { schemes: ['v9' as 'standard'] }],
  ['id', { id: 'x' }],
  ['description', { description: 'two\nlines' }],
  ['metadata', { metadata: { a: 1 as unknown as string } }],
  ['headers', { headers: { 'Webhook-Id': 'x' } }],
  ['headers', { headers: { Host: 'x' } }],
  ['headers', { headers: { ['__proto__']: 'x' } }],
  ['headers', { headers: { 'x-a': 'two\nlines' } }],
  ['headers', { headers: { 'x-a': 'x'.repeat(4_100) } }],
  ['perSecond', { perSecond: 0 }],
  ['secret', { secret: 'whsec_short' }],
  ['secret', { secret: `whsec_${Buffer.alloc(24).toString('base64')}`, schemes: ['rullst-v1'] }],
])('refuses an invalid %s: %j', async (field, given) => {
  const refused = webhooks.of('t').create({ url: 'https://receiver.example/', ...given });
  await expect(refused).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field, status: 400 });
});

it('refuses malformed messages, and the transaction can continue', async () => {
  const { tenant, receiver } = await register();
  const cyclic: Record<string, unknown> = {};
  cyclic['self'] = cyclic;
  const bad: [string, object][] = [
    ['tenant', { tenant: 'tenant 1' }],
    ['tenant', { tenant: 4.2 }],
    ['type', { type: 'unknown' }],
    ['data', { data: undefined }],
    ['data', { data: cyclic }],
    ['data', { data: 'x'.repeat(1_048_576) }],
    ['key', { key: '' }],
    ['body', { data: undefined, body: Buffer.from('{') }],
  ];
  await app.dataSource.transaction(async (tx) => {
    for (const [field, change] of bad) {
      const message = { tenant, type: 'other', data: 1, ...change } as { tenant: string; type: string; data: unknown };
      await expect(webhooks.publish(tx, message)).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field });
    }
    await webhooks.publish(tx, { tenant, type: 'other', body: Buffer.from('{ "exact":  1 }') });
  });
  expect((await arrived(receiver)).body.toString()).toBe('{ "exact":  1 }');
});

it('keeps a secret that is rotated while its endpoint is re-encrypted under a new key', async () => {
  const { tenant, own, id, receiver } = await register();
  const storage = app.module.get(WebhookStorage);
  await storage.reseal(new WebhookKeyring(olderStorageKey, storageKey));
  const untilWaiting = (count: number): Promise<unknown> =>
    until(`${count} wait for a lock`, async () => {
      const waiting = await database.query(
        `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`,
      );
      return waiting.length === count;
    });
  const { rotating, resealing } = await app.dataSource.transaction(async (tx) => {
    await tx.query('SELECT FROM deliveries.webhook_endpoints WHERE id = $1 FOR UPDATE', [id]);
    const first = own.rotateSecret(id, { overlap: 0 });
    await untilWaiting(1);
    const second = storage.reseal();
    await untilWaiting(2);
    return { rotating: first, resealing: second };
  });
  const { secret } = await rotating;
  expect(await resealing).toEqual([]);
  await publish(tenant);
  const { headers, body } = await arrived(receiver);
  new Webhook(secret!).verify(body.toString(), headers);
});

it('a rolling deployment can change the storage key, and all processes can read each other’s data', async () => {
  const shared = await createTestDatabase();
  const receiver = await startTestReceiver(certificate);
  receivers.push(receiver);
  const [old, fresh] = [newStorageKey('old'), newStorageKey('fresh')];
  const signingKey = newSigningKey();
  const destination = WebhookDestination.loopbackTest(receiver.url, ca.certificate);
  const config = new WebhookConfig({ namespace: 'school', destination, quota: 1_000 });
  // No workers: the test decides which process sends.
  const start = (keyring: WebhookKeyring): Promise<WebhooksApp> =>
    startWebhooksApp(
      shared.url,
      {
        keyring,
        http: { testMode: { ca: ca.certificate } },
        eventTypes,
        outboxes: [{ config, signingKey, workers: 0 }],
      },
      { run: [] },
    );
  const replicas: WebhooksApp[] = [];
  const webhooksOf = ({ module }: WebhooksApp): Webhooks<typeof eventTypes> => module.get(Webhooks);

  /** One message to the endpoint and one event in the namespace. */
  const record = (writer: WebhooksApp, text: string): Promise<unknown> =>
    writer.dataSource.transaction(async (tx) => {
      const body = Buffer.from(JSON.stringify(text));
      await webhooksOf(writer).publish(tx, { tenant: 'acme', type: 'other', body });
      await writer.outboxes.get('school').enqueue(tx, randomUUID(), 'a', body);
    });
  const sendAll = async ({ module }: WebhooksApp): Promise<unknown[]> => {
    const errors: unknown[] = [];
    for (;;) {
      const delivered = await module.get(DeliveryWorkers).sendDue();
      if (!delivered) return errors;
      errors.push(delivered.settlement?.attempt?.error ?? 'accepted');
    }
  };
  const requireAllRead = async (id: string): Promise<void> => {
    for (const writer of replicas) {
      for (const reader of replicas) {
        await webhooksOf(writer).of('acme').rotateSecret(id, { overlap: 0 });
        expect(await webhooksOf(reader).of('acme').endpoint(id)).toMatchObject({ url: receiver.url });
        await record(writer, 'sent immediately');
        expect(await sendAll(reader)).toEqual(['accepted', 'accepted']);
      }
    }
  };
  const deploy = async (id: string, ...keys: [WebhookStorageKey, ...WebhookStorageKey[]]): Promise<void> => {
    for (const [at, replica] of replicas.entries()) {
      await replica.close();
      replicas[at] = await start(new WebhookKeyring(...keys));
      await requireAllRead(id);
    }
  };

  try {
    for (let count = 0; count < 2; count += 1) replicas.push(await start(new WebhookKeyring(old)));
    const { endpoint } = await webhooksOf(replicas[0]!).of('acme').create({ url: receiver.url });
    // Never used after its registration, so only the library can encrypt it with the new key.
    const quiet = await webhooksOf(replicas[0]!).of('quiet').create({ url: receiver.url });
    receiver.answer(() => 503);
    await record(replicas[0]!, 'waits');
    expect(await sendAll(replicas[0]!)).toEqual(['503', '503']);
    await shared.query(`UPDATE deliveries.deliveries SET due_at = clock_timestamp() + interval '1 h'`);
    receiver.answer(() => 204);
    await requireAllRead(endpoint.id);

    // Step 1: every process can read the new key. Step 2: every process encrypts with it.
    await deploy(endpoint.id, old, fresh);
    await deploy(endpoint.id, fresh, old);
    // A process from step 1 that starts late encrypts the control record with the old key again.
    const late = await start(new WebhookKeyring(old, fresh));
    await late.close();
    // Step 3: re-encrypts what still uses the old key, and reports what it can't.
    const reseal = (): Promise<StorageKeyUse[]> => replicas[0]!.module.get(WebhookStorage).reseal();
    expect(await reseal()).toEqual([{ key: 'old', endpoints: 0, namespaces: 0, messages: expect.any(Number) }]);
    await shared.query(`UPDATE deliveries.deliveries SET due_at = clock_timestamp() WHERE status = 'pending'`);
    expect(await sendAll(replicas[1]!)).toEqual(['accepted', 'accepted']);
    // Customers can see messages until they are deleted.
    await shared.query('DELETE FROM deliveries.webhook_messages');
    expect(await reseal()).toEqual([]);
    // Step 4: the old key is removed.
    await deploy(endpoint.id, fresh);
    expect(await webhooksOf(replicas[0]!).of('quiet').endpoint(quiet.endpoint.id)).toMatchObject({ url: receiver.url });
    expect(receiver.arrivals.filter(({ body }) => body.toString() === '"waits"')).toHaveLength(4);
  } finally {
    for (const replica of replicas) await replica.close();
    await shared.drop();
  }
});
