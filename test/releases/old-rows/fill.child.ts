// Fills a small fixture on the code of its release; see make-fixture.ts.
import type { Type } from '@nestjs/common';
import { type DeliveriesOptions, DeliveryDrainer, type DeliveryEvent } from 'nest-deliveries';
import { migrationScript } from 'nest-deliveries/migrations';
import * as webhooks from 'nest-deliveries/webhooks';
import { once } from 'node:events';
import { Client } from 'pg';
import { backlog, callOff, remind, reminderMoved, reminderSet } from '../../handlers/subscriptions/reminders';
import { startMailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import { fixedOrigin } from '../support/fixed-origin';
import { type Expected, readRows, writeFixture } from '../support/fixture';
import { startReceiver } from '../support/receiver';
import { type Features, type Shop, startShop } from '../support/shop';
import {
  dedupedHandler,
  featuresOf,
  heldHandler,
  letters,
  newsletterIssued,
  orderPaid,
  ordersHandler,
  reminders,
  statusChanged,
} from './application';
import type { SmallFixture } from './fixtures';

const url = process.env.DATABASE_URL!;
const client = new Client(url);
const query = async (text: string, values?: unknown[]): Promise<any[]> => (await client.query(text, values)).rows;
const operator = { actor: 'grace' };
const expected: Expected = { due: [], later: [], failed: [], secrets: {} };
const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

const record = ({ recorder }: Shop, ...events: DeliveryEvent[]) =>
  recorder.transaction((tx) => recorder.record(tx, events));
const drain = ({ module }: Shop) => module.get(DeliveryDrainer).drain();
const reach = (count: number, where: string) =>
  until(where, async () => (await query(`SELECT FROM deliveries.deliveries WHERE ${where}`)).length >= count);

/** Runs `work` in an application, which by default has no workers, and stops that. */
async function inShop(
  { providers = [], features, ...options }: DeliveriesOptions & { providers?: Type[]; features?: Features },
  work: (shop: Shop) => Promise<unknown>,
): Promise<void> {
  const shop = await startShop(url, { workers: 0, ...options }, providers, features);
  await work(shop);
  await shop.module.close();
}

const fills: Record<SmallFixture, (smtpUrl: string) => Promise<void>> = {
  // `WebhookEndpoints` has put a message into its delivery, and into the message log only at the first attempt.
  'embedded-webhooks': (smtpUrl) =>
    inShop({ features: featuresOf(smtpUrl, 'sale') }, async (shop) => {
      const endpoints = shop.module.get((webhooks as any).WebhookEndpoints);
      async function register(tenant: string): Promise<string> {
        const to = `/hooks/${tenant}`;
        const { endpoint, secrets } = await endpoints.register({ tenant, url: fixedOrigin + to, kinds: ['sale'] });
        expected.secrets[to] = [secrets];
        return endpoint.id;
      }
      async function publish(tenant: string, text: string) {
        const content = JSON.stringify({ text });
        const message = { tenant, kind: 'sale', body: Buffer.from(content) };
        const [id] = await shop.recorder.transaction<string[]>((tx) => endpoints.publish(tx, message));
        const [delivery] = await query('SELECT id FROM deliveries.deliveries ORDER BY id DESC LIMIT 1');
        return { message: { to: `/hooks/${tenant}`, id: id!, content }, deliveryId: delivery.id as string };
      }
      await register('acme');
      const removed = await register('removed');
      await publish('acme', 'sent');
      await drain(shop);
      expected.due.push((await publish('acme', 'waiting')).message);
      const cancelled = await publish('acme', 'cancelled');
      await shop.operations.cancel(cancelled.deliveryId, operator);
      expected.later.push(cancelled.message);
      expected.failed.push(cancelled.deliveryId);
      await publish('removed', 'never sent');
      await endpoints.remove('removed', removed);
    }),

  'expanded-patterns': (smtpUrl) =>
    inShop({ features: featuresOf(smtpUrl, 'order.paid', 'user.created') }, async ({ module }) => {
      const endpoint = { url: `${fixedOrigin}/hooks/acme`, eventTypes: ['order.*'] };
      expected.secrets['/hooks/acme'] = [(await module.get(webhooks.Webhooks).of('acme').create(endpoint)).secrets];
    }),

  repeats: () =>
    inShop({ providers: [dedupedHandler([])] }, async (shop) => {
      await shop.recorder.emit(orderPaid(1));
      await shop.recorder.emit(orderPaid(1));
      // In a list, a repeat is found only after its event was written.
      await record(shop, orderPaid(1));
    }),

  'emails-without-lane': (smtpUrl) =>
    inShop({ providers: [letters('failed')], features: featuresOf(smtpUrl, 'sale') }, async (shop) => {
      await record(shop, ...['sent', 'failed'].map((text) => newsletterIssued(text)));
      await drain(shop);
      const [cancelled] = await record(shop, newsletterIssued('cancelled'), newsletterIssued('waiting'));
      await shop.operations.cancel(cancelled!.deliveries[0]!.id, operator);
      for (const step of range(3)) await record(shop, statusChanged(`step ${step}`));
    }),

  'parked-deliveries': () =>
    inShop({ providers: [heldHandler([])], workers: 1 }, async (shop) => {
      await record(shop, orderPaid(-1));
      await until('it is held', async () => (await query('SELECT FROM deliveries.delivery_lanes')).length > 0);
      await record(shop, ...range(12).map((order) => orderPaid(order)));
      await reach(12, 'parked');
    }),

  async 'interrupted-retry'() {
    let runs = 0;
    const ledger = ordersHandler({ maxAttempts: 1 }, async (_, { signal }) => {
      // The retry's second probe lasts until the shutdown.
      runs += 1;
      if (runs === 12) await once(signal, 'abort');
      throw new Error('The ledger is down');
    });
    await inShop({ providers: [ledger], workers: 1, shutdownGrace: 1 }, async (shop) => {
      await record(shop, ...range(10).map((order) => orderPaid(order)));
      await reach(10, `status = 'failed'`);
      await shop.operations.begin('retry', { channel: 'handlers' }, operator);
      await until('the second probe runs', () => runs === 12, 120_000);
    });
  },

  async 'unprepared-reminders'() {
    const handlers = { subscribe: true };
    // A version with one more event is rolled back.
    await inShop({ providers: [reminders([])], handlers }, async () => {});
    await inShop({ providers: [reminders([], [reminderSet])], handlers }, async (shop) => {
      const moved = (id: string) => reminderMoved({ id, at: 0 });
      await record(shop, remind('kept'), remind('off'), moved('passed over'), callOff('set again'));
      await record(shop, callOff('passed over'), moved('set again'));
      await drain(shop);
      await record(shop, reminderSet({ id: 'off after the upgrade', at: 0 }), ...backlog(110), callOff('off'));
    });
  },

  'unfinished-cancel': () =>
    inShop({ providers: [ordersHandler({}, () => {})] }, async (shop) => {
      await shop.operations.pause({ channel: 'handlers' }, operator);
      await record(shop, ...range(3).map((order) => orderPaid(order)));
      await shop.operations.begin('cancel', { channel: 'handlers', status: 'pending' }, { ...operator, startIn: '1m' });
      await record(shop, orderPaid(3));
    }),
};

async function main(name: SmallFixture): Promise<void> {
  await client.connect();
  await query(migrationScript('deliveries'));
  await startReceiver();
  await fills[name]((await startMailSink()).url);
  writeFixture(name, { logoutAlg: 'RS256', ...expected, rows: await readRows({ query }) });
  process.exit(0);
}

void main(process.argv[2] as SmallFixture);
