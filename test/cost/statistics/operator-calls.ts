import { type DeliveryConditions, DeliveriesHealthIndicator } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { WebhookOutboxes } from 'nest-deliveries/webhooks';
import { QueueCounter } from '../../../libs/monitoring/src';
import type { Calls, Round } from './round';

const byAda = { actor: 'ada' };

/** Opens a page and the pages that it leads to, one for each shape of link. */
async function crawl({ stage }: Round, firstPath: string, maxPages: number): Promise<void> {
  const origin = await stage.app.getUrl();
  const paths = [firstPath];
  const shapes = new Set<string>();
  for (const path of paths) {
    const response = await fetch(origin + path);
    expect([path, response.status]).toEqual([path, 200]);
    for (const [, link] of (await response.text()).matchAll(/<a [^>]*href="(\/[^"#]*)/g)) {
      const withoutValues = link!.replaceAll(/[\w.~-]{24,}|(?<!status|state|tab)=[^&]*/g, '');
      const shape = withoutValues.replace(/(handlers|receivers)\/[^?]+/, '$1/');
      if (shapes.has(shape) || link!.includes('csv') || paths.length === maxPages) continue;
      shapes.add(shape);
      paths.push(link!.replaceAll('&amp;', '&'));
    }
  }
}

async function changeInBulk(round: Round, kind: 'retry' | 'cancel', conditions: DeliveryConditions): Promise<string> {
  await round.operations.preview(kind, conditions);
  const { id } = await round.operations.begin(kind, conditions, {
    ...byAda,
    startIn: 0,
    ...(kind === 'retry' && { over: 0 }),
  });
  await round.ended();
  return id;
}

/** What operators and customers do after the calls of the application. It relies on fresh statistics. */
export const operatorCalls: Calls = {
  async 'read and resend webhooks'(round) {
    const subject = `${round.name}-0`;
    for (const [tenant, endpoint] of [
      [round.tenant, round.endpoints.failing],
      [round.webhooks.of('large'), round.stage.largeEndpoint],
    ] as const) {
      for (const filter of [{}, { endpoint }, { type: 'order.sent' }, { search: subject }] as const) {
        await tenant.messages(filter);
      }
      const { id } = (await tenant.messages({ subject })).items[0]!;
      await tenant.attempts(endpoint);
      await tenant.message(id);
      await tenant.resend(id, endpoint);
      await tenant.sendTest(endpoint);
    }
    await round.stage.app.get(WebhookOutboxes).get('school').failed();
    await round.sent();
  },

  async 'open the portal'(round) {
    await round.tenant.statistics(round.endpoints.failing);
    for (const state of ['failed', 'blocking'] as const) await round.tenant.messages({ state });
    await crawl(round, new URL(round.stage.app.get(WebhookPortal).link({ tenant: round.name })).pathname, 8);
  },

  async 'repair and remove endpoints'(round) {
    const { tenant } = round;
    const { working, failing } = round.endpoints;
    await tenant.update(failing, { url: round.stage.urlFor(200) });
    await tenant.countFailed(failing);
    await tenant.recover(failing, { spreadOver: 0 });
    await round.ended();
    await tenant.recovery(failing);
    await tenant.update(working, { ordered: false });
    for (const change of ['rotateSecret', 'revokeOldSecrets', 'disable', 'enable', 'remove'] as const) {
      await tenant[change](working);
    }
    await round.webhooks.forget(round.name);
  },

  async 'change single deliveries'(round) {
    const { operations } = round;
    for (const lane of ['broken', 'broken-keys']) {
      const [first, second] = await round.idsOf(`lane = '${lane}'`);
      await operations.show(first!);
      await operations.retry(first!, byAda);
      await operations.cancel(second!, byAda);
      await operations.audit({ deliveryId: first! });
    }
    const delayed = await round.idsOf(`lane = 'latest-keys' AND status = 'pending'`);
    await operations.sendNow({ id: delayed.at(-1)! }, byAda);
    await operations.runNow('tick', byAda);
    await operations.pause({ channel: 'handlers', lane: 'follower' }, byAda);
    await operations.resume({ channel: 'handlers', lane: 'follower' }, byAda);
    await round.sent();
  },

  async 'find deliveries'({ operations, eventId, name, person }) {
    for (const filter of [
      { handler: 'broken', status: 'failed' },
      { error: 'broken' },
      { eventId },
      { customer: person },
      { subject: `${name}-0` },
      { tenant: person },
    ] as const) {
      await operations.list(filter);
      await operations.count(filter);
    }
    for (const text of [`${name}-0`, eventId, person]) await operations.search(text);
    await operations.story(`${name}-0`);
    await operations.waitFor(eventId, 'plain', { timeout: '1m' });
    await operations.eventProgress(eventId, ['transactional', 'follower']);
  },

  async 'cancel, restore, retry and replay in bulk'(round) {
    const { operations } = round;
    await operations.restore(await changeInBulk(round, 'cancel', { handler: 'broken', status: 'failed' }), byAda);
    await round.ended();
    await changeInBulk(round, 'retry', { error: 'broken', status: 'failed' });
    await operations.previewReplay({ handler: 'follower', subject: `${round.name}-0` });
    const { id } = await operations.replay({ handler: 'keys', from: round.beganAt, again: true }, byAda);
    await round.ended();
    await operations.replayProgress(id);
  },

  async 'watch the queue'(round) {
    await round.operations.receivers();
    await round.stage.app.get(QueueCounter).runOnce();
    await round.stage.app.get(DeliveriesHealthIndicator).readiness();
    await crawl(round, '/admin/deliveries', 12);
  },

  'erase a person': (round) =>
    round.inTransaction(async (tx) => {
      const recipient = { person: round.person };
      for (const channel of ['handlers', 'email.handlers', 'parcels']) {
        await round.operations.purge(tx, channel, { recipient });
      }
      await round.stage.app.get(EmailQueue).forget(tx, `${round.name}@example.com`);
    }),
};
