// Fills the tables through `back-office.ts`. Runs on d05b1c9e and later; see fill.child.ts.
import type { Type } from '@nestjs/common';
import { type DeliveriesOptions, failed, retry } from 'nest-deliveries';
import assert from 'node:assert';
import { until } from '../../support/until';
import {
  backOffice,
  createOrdered,
  effectsTable,
  type Note,
  ofEvents,
  ofInbox,
  publish,
  record,
  senders,
  store,
  unordered,
} from './back-office';
import type { Expected, Message } from './fixture';
import type { Shop } from './shop';

/**
 * Does the part that needs workers, and returns the part that must follow when no more workers will start.
 *
 * @param start starts the shop with the storage keys `keys`
 */
export async function fillBackOffice(
  query: (text: string, values?: unknown[]) => Promise<any[]>,
  expected: Expected,
  start: (options: DeliveriesOptions, providers: Type[], receive: object, keys: string[]) => Promise<Shop>,
): Promise<(...keys: string[]) => Promise<void>> {
  const { due, later } = expected;
  const stored: Note[] = [];
  const sequences = new Map<string, Message[]>();
  const instead = (text: string) =>
    ({ fails: failed('refused'), retries: retry('busy'), hangs: new Promise<never>(() => {}) })[text];
  const handlers = { sendTimeout: '5m', lease: '10m', retry: { first: '20m', max: '20m' } } as const;
  let shop: Shop;

  const open = (options: DeliveriesOptions, keys = ['older']): Promise<Shop> =>
    start({ channels: { handlers, webhooks: { maxAttempts: 1 } }, ...options }, backOffice(instead), senders, keys);

  /** Gives a note to the handlers, the broker and the inbox. */
  async function add(key: string, text: string): Promise<Message[]> {
    await record(shop, { key, text });
    assert.deepEqual(await store(shop, { key, text }), ['stored', 'stored', 'stored']);
    stored.push({ key, text });
    const newest = `SELECT id FROM deliveries.deliveries WHERE $1 IN (channel, lane) ORDER BY id DESC LIMIT 1`;
    const messages: Message[] = [];
    for (const to of [...ofEvents, ...ofInbox]) {
      messages.push({ to, id: (await query(newest, [to]))[0].id, content: text });
    }
    return messages;
  }

  /** Notes the order in which these will arrive. */
  function inOrder(key: string, ...messages: Message[]): Message[] {
    for (const message of messages.filter(isOrdered)) {
      const name = `${message.to} ${key}`;
      sequences.set(name, [...(sequences.get(name) ?? []), message]);
    }
    return messages;
  }

  const untilAll = (messages: Message[], condition: string): Promise<unknown> =>
    until(`all have ${condition}`, async () => {
      const found = `SELECT FROM deliveries.deliveries WHERE id = ANY ($1) AND ${condition}`;
      return (await query(found, [messages.map(deliveryOf)])).length === messages.length;
    });

  await query(effectsTable);
  shop = await open({});
  for (const tenant of ['ordered', 'stuck']) expected.secrets[`/hooks/${tenant}`] = [await createOrdered(shop, tenant)];
  const toEndpoint = (tenant: string, key: string, text: string) => publish(shop, tenant, { key, text });
  await untilAll(
    [...(await add('flowing', 'sent')), await toEndpoint('ordered', 'flowing', 'sent')],
    `status = 'succeeded'`,
  );
  const heads = inOrder('blocked', ...(await add('blocked', 'fails')), await toEndpoint('stuck', 'blocked', 'fails'));
  await untilAll(heads, `status = 'failed'`);
  expected.failed.push(...heads.map(deliveryOf));
  const retried = inOrder('retried', ...(await add('retried', 'retries')));
  await untilAll(retried, 'attempts = 1 AND claim_token IS NULL');
  later.push(...heads, ...retried);
  for (const key of ['blocked', 'retried']) {
    const behind = inOrder(key, ...(await add(key, 'behind, seen by a worker')));
    await untilAll(behind.filter(isUnordered), `status = 'succeeded'`);
    later.push(...behind.filter(isOrdered));
  }
  later.push(...inOrder('blocked', await toEndpoint('stuck', 'blocked', 'behind, seen by a worker')));

  await shop.module.close();

  // This application is never closed. These messages fill all its places, so it takes no others.
  const channels = { handlers: { ...handlers, workers: 1, concurrency: 6 }, bus: { workers: 1, concurrency: 1 } };
  shop = await open({ workers: 0, channels });
  const hanging = inOrder('hanging', ...(await add('hanging', 'hangs')));
  await untilAll(hanging, 'claim_token IS NOT NULL');
  later.push(...hanging);

  return async function fillWaiting(...keys: string[]): Promise<void> {
    shop = await open({ workers: 0 }, keys);
    for (const text of [`first, ${keys[0]}`, `second, ${keys[0]}`]) {
      due.push(...inOrder('flowing', ...(await add('flowing', text)), await toEndpoint('ordered', 'flowing', text)));
    }
    const text = `behind, ${keys[0]}`;
    const behind = inOrder('blocked', ...(await add('blocked', text)), await toEndpoint('stuck', 'blocked', text));
    due.push(...behind.filter(isUnordered));
    later.push(...behind.filter(isOrdered));
    await shop.module.close();
    expected.backOffice = { stored, sequences: [...sequences.values()] };
  };
}

const isUnordered = ({ to }: Message): boolean => unordered.includes(to);
const isOrdered = (message: Message): boolean => !isUnordered(message);

/** A webhook has the id of its first delivery, in another spelling. */
const deliveryOf = ({ id }: Message): string => id.replace(/^msg_(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
