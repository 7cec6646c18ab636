// Runs on the code of a release; see make-fixture.ts.
import { failed, retry, skipped, succeeded, type DeliveryDraft, type Outcome } from 'nest-deliveries';
import { sessionRevoked } from 'nest-deliveries/backchannel-logout';
import { migrationScript } from 'nest-deliveries/migrations';
import { WebhookOutboxes, WebhookReceipts } from 'nest-deliveries/webhooks';
import assert from 'node:assert';
import { writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from 'pg';
import { startMailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import {
  type Release,
  withBackOffice,
  withBookings,
  withCampaign,
  withCatchUps,
  withFormats,
  withHousekeeping,
  withInvoices,
  withPartialRetries,
  withPayouts,
  withStories,
  withStudio,
} from '../../support/releases/checkout';
import { fixedOrigin } from './fixed-origin';
import { type Expected, fixtureFile, type Message, readRows, writeFixture } from './fixture';
import { startReceiver } from './receiver';
import { apiOf } from './release-api';
import { channelOf, keyringOf, namespaceSecrets, Notes, type Shop, startShop } from './shop';

const release = process.argv[2] as Release;
const url = process.env.DATABASE_URL!;
const api = apiOf(release);
const client = new Client(url);
const query = async (text: string, values?: unknown[]): Promise<any[]> => (await client.query(text, values)).rows;
const operator = { actor: 'grace' };
const inMinutes = (minutes: number): Date => new Date(Date.now() + minutes * 60_000);

const expected: Expected = {
  due: [],
  later: [],
  failed: [],
  secrets: { '/outbox/ledger': [namespaceSecrets.ledger], '/outbox/audit': [namespaceSecrets.audit] },
};
const { due, later } = expected;

const outcomes: Record<string, Outcome> = {
  skips: skipped('not_needed'),
  fails: failed('refused'),
  retries: retry(503, { retryAfter: '1200' }),
  holds: retry(429, { retryAfter: '1200' }),
};
const Parcels = channelOf('parcels', ({ payload }) => outcomes[payload.text] ?? succeeded());
const Paused = channelOf('paused', succeeded);
const Slow = channelOf('slow', () => new Promise(() => {}));
const channels = { parcels: Parcels, paused: Paused, slow: Slow, email: Notes };

const answers: Record<string, [number, Record<string, string>?]> = {
  '/hooks/gone': [410],
  '/hooks/busy': [429, { 'retry-after': '1200' }],
  '/hooks/stuck': [500],
};

/** These have rows only after an upgrade from 0.1.0, and only within a transaction. */
const alwaysEmpty = ['webhook_reseals', 'webhook_unnumbered'];

let shop: Shop;

async function enqueue(to: keyof typeof channels, text: string, draft: Partial<DeliveryDraft> = {}): Promise<Message> {
  const whole = { destination: 'ada', recipient: { account: 1 }, payload: { text }, ...draft };
  const { id } = await shop.recorder.transaction((tx) => shop.recorder.enqueue(tx, channels[to], whole));
  return { to, id, content: text };
}

/** Each tenant's endpoints, by name. */
const endpoints: Record<string, Record<string, string>> = {};

async function register(tenant: string, name: string, ...schemes: Parameters<typeof api.create>[3]): Promise<string> {
  const { id, secrets } = await api.create(shop, tenant, `${fixedOrigin}/hooks/${name}`, schemes);
  expected.secrets[`/hooks/${name}`] = [secrets];
  return ((endpoints[tenant] ??= {})[name] = id);
}

async function publish(tenant: string, text: string): Promise<Message[]> {
  const names = Object.keys(endpoints[tenant]!);
  const content = `{ "text": "${text} für ${tenant}" }`;
  const ids = await api.publish(shop, tenant, content, names.length);
  return names.map((name, index) => ({ to: `/hooks/${name}`, id: ids[index]!, content }));
}

async function toOutbox(namespace: string, text: string): Promise<Message> {
  const content = `{ "text": "${text}" }`;
  const outbox = shop.module.get(WebhookOutboxes).get(namespace);
  const { id } = await shop.recorder.transaction((tx) => outbox.enqueue(tx, text, 'sale', Buffer.from(content)));
  return { to: `/outbox/${namespace}`, id, content };
}

async function logOut(sid: string): Promise<Message> {
  await shop.recorder.transaction((tx) => shop.recorder.record(tx, sessionRevoked({ sub: 'ada', sid })));
  const [{ id }] = await query(`SELECT id FROM deliveries.deliveries WHERE recipient->>'sid' = $1`, [sid]);
  return { to: '/logout', id, content: `ada ${sid}` };
}

const attempted = (): Promise<unknown> =>
  until('every delivery was attempted', async () => {
    const open = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND (attempts = 0 OR claim_token IS NOT NULL)`;
    return (await query(open)).length === 0;
  });

/** With workers, under the older storage key. */
async function fillHistory(): Promise<void> {
  await register('acme', 'standard', 'standard');
  await register('acme', 'ed25519', 'ed25519');
  await register('acme', 'rullst', 'rullst-v1');
  await register('busy', 'busy', 'standard');
  await register('gone', 'gone', 'standard');
  const disabled = await register('disabled', 'disabled', 'standard');
  const removed = await register('removed', 'removed', 'standard');
  for (const tenant of ['acme', 'gone', 'disabled', 'removed']) await publish(tenant, 'sent');
  later.push(...(await publish('busy', 'asked to wait')));
  await toOutbox('ledger', 'sent');
  await toOutbox('audit', 'sent');
  await logOut('sent');
  await enqueue('email', 'sent');
  await enqueue('parcels', 'sent', { dedupeKey: 'once' });
  await enqueue('parcels', 'sent', { orderingKey: 'flowing' });
  await enqueue('parcels', 'skips');
  for (let count = 0; count < 3; count += 1) await enqueue('parcels', 'fails', { lane: 'flaky' });
  await enqueue('parcels', 'to be purged', { recipient: { account: 2 } });
  const [retried, cancelled] = [await enqueue('parcels', 'fails'), await enqueue('parcels', 'fails')];
  const head = await enqueue('parcels', 'fails', { orderingKey: 'blocked' });
  later.push(head, await enqueue('parcels', 'retries'), await enqueue('parcels', 'holds', { lane: 'held' }));
  expected.failed.push(head.id);
  await attempted();
  await shop.operations.retry(retried.id, operator);
  await shop.operations.cancel(cancelled.id, operator);
  await api.change(shop, 'disable', 'disabled', disabled);
  await api.change(shop, 'remove', 'removed', removed);
  await shop.recorder.transaction(async (tx) => {
    await shop.operations.purge(tx, Parcels, { recipient: { account: 2 } });
    await shop.recorder.record(tx, { type: 'without_deliveries', payload: {} });
    await shop.module.get(WebhookReceipts).isFirst(tx, { source: 'bank', id: 'msg_received' });
  });
  await until('the retry has failed', async () => (await shop.operations.show(retried.id)).status === 'failed');
  if (release !== '0.1.0') await fillOperatorTables();
  later.push(await enqueue('parcels', 'behind a failed one', { orderingKey: 'blocked' }));
}

async function fillOperatorTables(): Promise<void> {
  const { id } = await enqueue('parcels', 'fails', { lane: 'given up' });
  await attempted();
  const operation = await shop.operations.begin('cancel', { ids: [id] }, { ...operator, startIn: 0 });
  // An outage is recorded after three failures and a minute.
  await delay(62_000);
  await enqueue('parcels', 'sent', { lane: 'flaky' });
  await attempted();
  assert.equal((await shop.operations.operation(operation.id)).status, 'done');
}

/** Without workers. */
async function fillWaiting(key: string): Promise<void> {
  due.push(
    ...(await publish('acme', key)),
    await toOutbox('ledger', key),
    await toOutbox('audit', key),
    await logOut(key),
  );
  due.push(
    await enqueue('email', key),
    await enqueue('parcels', key),
    await enqueue('parcels', key, { lane: 'north' }),
  );
  due.push(await enqueue('parcels', key, { orderingKey: 'flowing', deadline: inMinutes(60) }));
  later.push(await enqueue('parcels', key, { lane: 'held' }));
  later.push(await enqueue('parcels', key, { notBefore: inMinutes(20) }));
  later.push(await enqueue('paused', key), await enqueue('parcels', key, { lane: 'paused' }));
}

/** The process ends while these are being sent. */
async function fillInFlight(): Promise<void> {
  const cancelled = await enqueue('slow', 'cancelled in flight', { orderingKey: 'cancelled' });
  later.push(await enqueue('slow', 'in flight'), await enqueue('slow', 'in flight', { lane: 'north' }));
  later.push(await enqueue('slow', 'in flight', { orderingKey: 'sending' }));
  await until(
    'four are in flight',
    async () =>
      (await query(`SELECT FROM deliveries.deliveries WHERE channel = 'slow' AND claim_token IS NOT NULL`)).length ===
      4,
  );
  await shop.operations.cancel(cancelled.id, operator);
  later.push(await enqueue('slow', 'behind a cancelled one', { orderingKey: 'cancelled' }));
}

async function main(): Promise<void> {
  await client.connect();
  const schema = migrationScript('deliveries');
  await query(schema);
  await startReceiver(({ path }) => answers[path] ?? [200]);
  const { url: smtpUrl } = await startMailSink();
  const start = (workers: number, ...keys: string[]): Promise<Shop> =>
    startShop(url, { workers }, [Parcels, Paused], { smtpUrl, keyring: keyringOf(...keys), ...api.options() });

  shop = await start(1, 'older');
  await fillHistory();
  await shop.module.close();

  let fillMovedWaiting: (() => Promise<void>) | undefined;
  if (withFormats.includes(release)) {
    const { fillMoved } = require('./fill-moved') as typeof import('./fill-moved');
    const { Letters, withFormat } = require('./moved') as typeof import('./moved');
    const features = { smtpUrl, keyring: keyringOf('older'), ...api.options(), endpoints: withFormat() };
    fillMovedWaiting = await fillMoved(query, expected, (options) => startShop(url, options, [Letters], features));
  }

  const campaign: typeof import('./fill-campaign') | undefined = withCampaign.includes(release)
    ? require('./fill-campaign')
    : undefined;
  const fillCampaignWaiting = await campaign?.fillCampaign(query, expected, (options, emailQueue) =>
    startShop(url, options, [], { smtpUrl, keyring: keyringOf('older'), ...api.options(), emailQueue }),
  );

  let fillInvoicesWaiting: (() => Promise<void>) | undefined;
  if (withInvoices.includes(release)) {
    const { fillInvoices } = require('./fill-invoices') as typeof import('./fill-invoices');
    const { emailQueueOf } = require('./campaign') as typeof import('./campaign');
    const features = { smtpUrl, keyring: keyringOf('older'), ...api.options() };
    fillInvoicesWaiting = await fillInvoices(url, query, expected, {
      ...features,
      emailQueue: emailQueueOf(smtpUrl, 'older'),
    });
  }

  if (withPartialRetries.includes(release)) {
    const { fillPartlySentEmail, fillFailedBatch } = require('./fill-retries') as typeof import('./fill-retries');
    await fillPartlySentEmail(url, query, expected, { smtpUrl, keyring: keyringOf('older'), ...api.options() });
    await fillFailedBatch(url, query, expected);
  }

  if (withCatchUps.includes(release)) {
    await (require('./fill-outage') as typeof import('./fill-outage')).fillOutage(url, query, expected);
  }

  if (withPayouts.includes(release)) {
    await (require('./fill-payouts') as typeof import('./fill-payouts')).fillPayouts(url, query, expected);
  }

  if (withStories.includes(release)) {
    await (require('./fill-stories') as typeof import('./fill-stories')).fillStories(url, query);
  }

  if (withHousekeeping.includes(release)) {
    const { fillHousekeeping } = require('./fill-housekeeping') as typeof import('./fill-housekeeping');
    await fillHousekeeping(url, query, expected);
  }

  if (withBookings.includes(release)) {
    await (require('./fill-bookings') as typeof import('./fill-bookings')).fillBookings(url, query, expected);
  }

  const more: typeof import('./fill-back-office') | undefined = withBackOffice.includes(release)
    ? require('./fill-back-office')
    : undefined;
  const fillMoreWaiting = await more?.fillBackOffice(query, expected, (options, providers, receive, keys) =>
    startShop(url, options, providers, { smtpUrl, keyring: keyringOf(...keys), receive, ...api.options() }),
  );

  shop = await start(0, 'older');
  await shop.operations.pause({ channel: 'paused' }, operator);
  await shop.operations.pause({ channel: 'parcels', lane: 'paused' }, { ...operator, until: inMinutes(20) });
  await fillWaiting('older');
  await shop.module.close();
  await fillMoreWaiting?.('older');
  await fillMovedWaiting?.();
  await fillCampaignWaiting?.();
  await fillInvoicesWaiting?.();

  shop = await start(0, 'newer', 'older');
  // The end of the overlap is encrypted, and has passed when a test runs. Only the new secret is sure to sign.
  expected.secrets['/hooks/standard'] = [await api.change(shop, 'rotateSecret', 'acme', endpoints.acme!.standard!)];
  await fillWaiting('newer');
  await shop.module.close();
  await fillMoreWaiting?.('newer', 'older');

  if (withStudio.includes(release)) {
    await (require('./fill-studio') as typeof import('./fill-studio')).fillStudio(url, query, expected);
  }

  await campaign?.fillBatches(url, query, expected);

  shop = await startShop(url, { workers: 1 }, [Slow]);
  await fillInFlight();

  // A held lane is probed at a random time, which must not fall into a test.
  await query(`UPDATE deliveries.delivery_lanes SET turn_at = now() + interval '10 min', look_at = now() + interval '10 min'
                WHERE lane IN ('held', 'minibar') AND look_at < now() + interval '10 min'`);

  const rows = await readRows({ query });
  assert.deepEqual(
    Object.keys(rows).filter((table) => rows[table]!.length === 0 && !alwaysEmpty.includes(table)),
    [],
    'Every table needs rows.',
  );
  writeFileSync(fixtureFile(release, 'sql'), schema);
  writeFixture(release, { logoutAlg: api.logoutAlg, ...expected, rows });
  process.exit(0);
}

void main();
