import type { LoggerService } from '@nestjs/common';
import { randomBytes } from 'node:crypto';
import { inspect } from 'node:util';
import {
  StandardPrivateKey,
  StandardSecret,
  WebhookConfig,
  WebhookDestination,
  WebhookKeyring,
  WebhookReceivers,
  Webhooks,
  WebhookSignature,
  WebhookSigningKey,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { foundIn, type Canaries } from './support/canaries';
import { startTestReceiver, type TestReceiver } from '../support/receiver';
import { oneEventType, startWebhooksApp, type WebhooksApp } from '../support/webhooks/webhooks-app';

/** 32 random bytes. */
const key = (): Buffer => randomBytes(32);
/** With characters that JSON escapes. */
const text = (): string => `canary "${randomBytes(12).toString('hex')}"\n\\é`;
/** An address or event key. */
const plain = (): string => `canary-${randomBytes(12).toString('hex')}`;

const keyBytes = key();
const storageBytes = key();
const secretBytes = key();
const seedBytes = key();
const payload = text();
const path = plain();
const eventKey = plain();
const tenantPath = plain();
const headerValue = plain();

const canaries = {
  'signing key': keyBytes,
  'storage key': storageBytes,
  secret: secretBytes,
  seed: seedBytes,
  payload,
  'destination path': path,
  'event key': eventKey,
  'endpoint path': tenantPath,
  'header value': headerValue,
};

const found = (haystack: string, extra: Canaries = {}): string[] => foundIn(haystack, { ...canaries, ...extra });

let app: WebhooksApp;
let receiver: TestReceiver;
const lines: unknown[][] = [];

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    await app.close();
    receiver.close();
  },
});

beforeAll(async () => {
  receiver = await startTestReceiver();
});

it('the search finds secrets in any encoding', () => {
  for (const [name, canary] of Object.entries(canaries)) {
    const bytes = Buffer.from(canary);
    for (const encoding of ['hex', 'base64', 'base64url'] as const) {
      for (const before of ['', 'x', 'xx']) {
        const longer = Buffer.concat([Buffer.from(before), bytes, Buffer.from('yy')]);
        expect(found(`before ${longer.toString(encoding)} after`)).toEqual([name]);
      }
    }
    expect(found(JSON.stringify({ deep: [{ bytes }] }))).toEqual([name]);
    expect(found(inspect({ deep: [{ bytes }] }, { depth: 9 }))).toEqual([name]);
    expect(found(inspect(new Uint8Array(bytes)))).toEqual([name]);
    if (typeof canary !== 'string') continue;
    for (const written of [canary, JSON.stringify({ canary }), JSON.stringify(JSON.stringify({ canary }))]) {
      expect(found(written)).toEqual([name]);
    }
  }
});

it('no key, payload, event key, signature or URL appears in tables, logs, errors or inspected objects', async () => {
  const signingKey = new WebhookSigningKey('key-1', keyBytes.toString('base64url'));
  const storage = new WebhookStorageKey('storage-1', storageBytes);
  const keyring = new WebhookKeyring(storage);
  const secret = new StandardSecret(`whsec_${secretBytes.toString('base64')}`);
  const privateKey = new StandardPrivateKey(`whsk_${seedBytes.toString('base64')}`);
  app = await startWebhooksApp(
    database.url,
    {
      keyring,
      eventTypes: oneEventType,
      receive: { partner: { rullst: [signingKey], standard: [secret] } },
      http: { testMode: true },
    },
    { logAttempts: 'all' },
  );
  const logger = Object.fromEntries(
    (['log', 'error', 'warn', 'debug', 'verbose', 'fatal'] as const).map((level) => [
      level,
      (...line: unknown[]) => void lines.push(line),
    ]),
  ) as unknown as LoggerService;
  app.module.useLogger(logger);
  const { origin } = new URL(receiver.url);
  const destination = WebhookDestination.loopbackTest(`${origin}/${path}`);
  const config = new WebhookConfig({
    namespace: 'school',
    destination,
    quota: 4,
    schemes: ['rullst-v1', 'standard'],
    standardKeys: [secret, privateKey],
  });
  const outbox = await app.outboxes.open(config, signingKey);
  const webhooks: Webhooks<typeof oneEventType> = app.module.get(Webhooks);
  const own = webhooks.of('acme');
  const errors: unknown[] = [];
  const keep = async (work: () => unknown): Promise<void> => {
    try {
      await work();
    } catch (error) {
      errors.push(error);
    }
  };
  const body = Buffer.from(JSON.stringify({ text: payload }));
  const enqueue = (name: string, bytes: Buffer, kind = 'a'): Promise<{ id: string }> =>
    app.dataSource.transaction((tx) => outbox.enqueue(tx, name, kind, bytes));
  // The strict profile allows loopback only with http in test mode.
  const { endpoint, secrets } = await own.create({
    url: `${origin}/${tenantPath}`,
    headers: { 'x-api-key': headerValue },
    schemes: ['rullst-v1', 'standard', 'ed25519'],
  });
  const rotated = await own.rotateSecret(endpoint.id);

  // One success, one failure, one cut connection, and every possible rejection.
  const answers = [204, 400, 'cut', 204] as const;
  receiver.answer(() => answers[receiver.arrivals.length - 1] ?? 500);
  await enqueue(eventKey, body);
  await until('the first has arrived', () => receiver.arrivals.length === 1);
  await enqueue(`${eventKey}/2`, body);
  await until('the second has arrived', () => receiver.arrivals.length === 2);
  await enqueue(`${eventKey}/3`, body);
  await until('the third has arrived', () => receiver.arrivals.length === 3);
  await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant: 'acme', type: 'sale', body }));
  await until('the endpoint has got it', () => receiver.arrivals.length === 4);
  await until('the attempts are logged', () => lines.length >= 4);
  await keep(() => enqueue(eventKey, body, 'other'));
  await keep(() => enqueue(`${eventKey} with a space`, body));
  await keep(() => enqueue(`${eventKey}/4`, Buffer.from(`{"${payload}`)));
  await enqueue(`${eventKey}/5`, Buffer.from('{}'));
  await keep(() => enqueue(`${eventKey}/6`, body));
  await keep(() => new WebhookSigningKey('k', `${keyBytes.toString('base64')}!`));
  await keep(() => new StandardSecret(secretBytes.toString('base64')));
  await keep(() => new StandardPrivateKey(`whsk_${seedBytes.toString('base64')}=`));
  await keep(() => new WebhookStorageKey('k', storageBytes.subarray(1)));
  await keep(() => WebhookDestination.approvedHttps(`http://a.example/${path}`));
  await keep(() => own.create({ url: `http://a.example/${tenantPath}` }));
  await keep(() => keyring.open(['elsewhere'], keyring.seal(['here'], body)));
  await keep(() => app.module.get(WebhookReceivers).get('partner').verify(receiver.arrivals[0]!.rawHeaders, body, 0));
  await outbox.close();
  const drift = new WebhookConfig({ namespace: 'school', destination, quota: 5 });
  await keep(() => app.outboxes.open(drift, signingKey));
  expect(errors).toHaveLength(13);

  const [arrival] = receiver.arrivals;
  const signature = WebhookSignature.fromRawHeaders(arrival!.rawHeaders);
  const wire = {
    signature: arrival!.headers['rullst-webhook-signature']!.slice(3),
    'standard signature': arrival!.headers['webhook-signature']!.slice(3, 40),
    'endpoint secret': secrets.secret!.slice(6),
    'endpoint key': secrets.signingKey!,
    'rotated secret': rotated.secret!.slice(6),
  };
  const objects = [signingKey, storage, keyring, secret, privateKey, config, destination, outbox, signature];
  // The URL is for the tenant only.
  const { url: _url, ...shown } = endpoint;
  const services = [app.outboxes, webhooks, own, app.module.get(WebhookReceivers), shown];
  const said = objects.flatMap((object) => [object.toString(), JSON.stringify(object)]);
  // Inspects the fields too, ignoring custom `inspect` methods.
  const deep = { depth: 4, showHidden: true, getters: true };
  const inspected = [...objects, ...services].flatMap((each) => [
    inspect(each, deep),
    inspect(each, { ...deep, customInspect: false }),
  ]);
  expect(found([...said, ...inspected].join('\n'), wire)).toEqual([]);
  expect(found(errors.map((error) => inspect(error, { depth: 9 })).join('\n'), wire)).toEqual([]);
  expect(lines.length).toBeGreaterThan(2);
  expect(found(lines.map((line) => inspect(line, { depth: 9 })).join('\n'), wire)).toEqual([]);

  const tables = await database.query<{ name: string }>(
    `SELECT table_name AS name FROM information_schema.tables WHERE table_schema = 'deliveries' ORDER BY 1`,
  );
  expect(tables.map(({ name }) => name)).toContain('webhook_endpoints');
  for (const { name } of tables) {
    const rows = await database.query<{ row: string }>(`SELECT to_jsonb(t)::text AS row FROM deliveries.${name} t`);
    expect([name, found(rows.map(({ row }) => row).join('\n'), wire)]).toEqual([name, []]);
  }
});
