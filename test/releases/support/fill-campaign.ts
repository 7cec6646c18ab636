// Fills the tables through `campaign.ts`. Runs on 1.5.0 and later; see fill.child.ts.
import type { DeliveriesOptions } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { Webhooks } from 'nest-deliveries/webhooks';
import assert from 'node:assert';
import { startMailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import {
  emailQueueOf,
  mailOf,
  messageOfView,
  pageViewed,
  throttlingPath,
  throttlingTenant,
  type View,
  viewCounter,
} from './campaign';
import { fixedOrigin } from './fixed-origin';
import type { Expected, Message } from './fixture';
import { startReceiver } from './receiver';
import { type Features, type Shop, startShop } from './shop';

type Query = (text: string, values?: unknown[]) => Promise<any[]>;
type Start = (options: DeliveriesOptions, emailQueue: Features['emailQueue']) => Promise<Shop>;

/** The limit of the customer who throttles. */
const acceptedPerSecond = 4;

async function queueEmail({ module }: Shop, subject: string, options = {}): Promise<Message> {
  const { deliveries } = await module.get(EmailQueue).sendMail(mailOf(subject), options);
  return { to: 'email', id: deliveries[0]!.id, content: subject };
}

async function publish({ module, recorder }: Shop, text: string): Promise<Message> {
  const content = JSON.stringify({ text });
  const message = { tenant: throttlingTenant, type: 'sale', body: Buffer.from(content) };
  const { id } = await recorder.transaction((tx) => module.get(Webhooks).publish(tx, message));
  return { to: throttlingPath, id: id!, content };
}

function startThrottlingReceiver(): ReturnType<typeof startReceiver> {
  const acceptedAt: number[] = [];
  return startReceiver(() => {
    const now = performance.now();
    if (acceptedAt.filter((time) => time > now - 1_000).length >= acceptedPerSecond) return [429];
    acceptedAt.push(now);
    return [200];
  });
}

/**
 * Leaves a queued email that was sent, one that has failed, and an endpoint with a learned rate. It must run before any
 * other work waits, because its workers would send that.
 *
 * @returns a function that adds waiting emails under two keys, and waiting messages for that endpoint
 */
export async function fillCampaign(query: Query, expected: Expected, start: Start): Promise<() => Promise<void>> {
  const relay = await startMailSink();
  relay.behave(({ subject }) => (subject === 'Refused' ? 550 : undefined));
  const receiver = await startThrottlingReceiver();
  const sender = await start({ workers: 1 }, emailQueueOf(relay.url, 'older'));
  const hasEnded = async ({ id }: Message) => (await sender.operations.show(id)).status !== 'pending';

  const sent = await queueEmail(sender, 'Sent');
  const refused = await queueEmail(sender, 'Refused');
  await until('both emails have ended', async () => (await hasEnded(sent)) && hasEnded(refused));
  expected.failed.push(refused.id);
  expected.later.push(refused);

  const own = sender.module.get(Webhooks).of(throttlingTenant);
  const { endpoint, secrets } = await own.create({ url: fixedOrigin + throttlingPath, eventTypes: ['sale'] });
  for (let count = 0; count < 16; count += 1) await publish(sender, `sent ${count}`);
  const unsent = `SELECT FROM deliveries.deliveries WHERE tenant = $1 AND status <> 'succeeded'`;
  await until('all messages are sent', async () => (await query(unsent, [throttlingTenant])).length === 0, 120_000);
  await sender.module.close();
  receiver.close();
  const [{ learned }] = await query('SELECT learned FROM deliveries.webhook_paces WHERE id = $1', [endpoint.id]);
  assert(learned.perSecond > 0, 'The endpoint needs a learned rate.');
  expected.secrets[throttlingPath] = [secrets];
  expected.campaign = { throttlingEndpoint: endpoint.id };

  return async () => {
    for (const keyIds of [['older'], ['newer', 'older']]) {
      const shop = await start({ workers: 0, run: [] }, emailQueueOf(relay.url, ...keyIds));
      expected.due.push(
        await queueEmail(shop, `Reset, ${keyIds[0]} key`),
        await queueEmail(shop, `News, ${keyIds[0]} key`, { group: 'newsletter', data: { issue: 7 } }),
        await publish(shop, `waits beside the ${keyIds[0]} key`),
      );
      await shop.module.close();
    }
  };
}

/** Leaves a batch in flight, and behind it a backlog of two tenants. Its application runs until the process ends. */
export async function fillBatches(url: string, query: Query, { due, later }: Expected): Promise<void> {
  const calls: View[][] = [];
  const options = { sendTimeout: '5m', lease: '10m' } as const;
  const { recorder } = await startShop(url, options, [viewCounter([], calls, { leavesWorkOpen: true })]);
  async function record(site: string, count: number): Promise<Message[]> {
    const views = Array.from({ length: count }, (_, index) => ({ site, page: `page ${index}` }));
    await recorder.transaction(async (tx) => {
      for (const view of views) await recorder.record(tx, pageViewed(view));
    });
    return views.map(messageOfView);
  }

  later.push(...(await record('blog', 3)));
  await until('the batch is in flight', () => calls[0]?.length === 3);
  due.push(...(await record('shop', 23)), ...(await record('help', 4)));
  const claimed = await query(`SELECT FROM deliveries.deliveries WHERE lane = 'views' AND claim_token IS NOT NULL`);
  assert.equal(claimed.length, 3);
}
