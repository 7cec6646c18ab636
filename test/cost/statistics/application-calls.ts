import { DeliveryCleaner } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { WebhookInbox, WebhookOutboxes, WebhookReceipts } from 'nest-deliveries/webhooks';
import { NewEmails } from '../../../libs/email/src/channel/new-emails';
import { emailHandlersChannel, QueueSeam } from '../../../libs/queue/src';
import { WaitingTypes } from '../../../libs/webhooks/src/endpoints/attempt/waiting-types';
import { until } from '../../support/until';
import { type Calls, listLength } from './round';
import { broke, followed, imported, paid, Parcels, viewed } from './shop';

const messageFor = (tenant: string, key: string) =>
  ({ tenant, type: 'order.sent', data: {}, key, subject: key }) as const;

/** Recording, sending and clean-up, which must cope with any statistics. */
export const applicationCalls: Calls = {
  async 'record events'(round) {
    const { recorder, person } = round;
    await round.repeat(async (id, tx) => {
      round.eventId = (await recorder.record(tx, paid({ id, person }))).eventId;
      await recorder.record(tx, followed({ id, person }));
    });
    await recorder.emit([...round.eventsOf(viewed), ...round.eventsOf(imported), ...round.eventsOf(broke)]);
    await recorder.emit(round.eventsOf(imported));
  },

  async 'enqueue twice with dedupe keys'(round) {
    const draft = (dedupeKey: string, n = 0) => ({
      destination: 'depot',
      payload: {},
      dedupeKey,
      recipient: { person: round.person },
      ...(n % 2 === 1 && { lane: 'north', deadline: new Date(Date.now() + 1_000_000) }),
    });
    await round.repeat(async (id, tx) => {
      for (const drafts of [[draft(id)], [draft(id)], round.listOf(draft)]) {
        await round.recorder.enqueue(tx, Parcels, drafts);
      }
      await round.recorder.batch(tx, () => round.recorder.enqueue(tx, Parcels, draft(id)));
    });
  },

  async 'queue emails'(round) {
    const email = { to: `${round.name}@example.com`, subject: 'Hello', text: 'Hello.' };
    await round.repeat((_, tx) => round.stage.app.get(EmailQueue).sendMail(email, { tx }));
    // Workers ask this only after seconds under a learned rate.
    await new NewEmails(round.stage.app.get(QueueSeam)).areDueIn(emailHandlersChannel, 0);
  },

  async 'receive and enqueue webhooks twice'(round) {
    const { app } = round.stage;
    const body = Buffer.from('{}');
    await round.repeat(async (id, tx) => {
      for (let times = 0; times < 2; times++) {
        await app.get(WebhookInbox).store({ source: 'shop', id, kind: 'paid', body });
        await app.get(WebhookReceipts).isFirst(tx, { source: 'shop', id: `own-${id}` });
        await app.get(WebhookOutboxes).get('school').enqueue(tx, id, 'paid', body);
      }
    });
  },

  async 'publish webhooks'(round) {
    const { tenant, webhooks, name, stage } = round;
    const working = await tenant.create({
      url: stage.urlFor(200),
      ordered: true,
      perSecond: 1_000,
      idempotencyKey: name,
    });
    const failing = await tenant.create({ url: stage.urlFor(400) });
    Object.assign(round.endpoints, { working: working.endpoint.id, failing: failing.endpoint.id });
    await round.repeat(async (key, tx) => {
      const withoutKey = { tenant: 'large', type: 'order.sent', data: {} } as const;
      for (const message of [messageFor('large', key), messageFor('large', key), messageFor(name, key), withoutKey]) {
        await webhooks.publish(tx, message);
      }
      await webhooks.publish(
        tx,
        round.listOf((listed, n) => messageFor(n % 2 === 0 ? name : 'large', listed)),
      );
    });
    await round.sent();
  },

  async 'hold an endpoint, probe it, and end the hold'(round) {
    const { webhooks, stage } = round;
    const tenant = `held-${round.name}`;
    const { endpoint } = await webhooks.of(tenant).create({ url: stage.urlFor(429) });
    const publish = (keys: string[]) =>
      round.inTransaction((tx) =>
        webhooks.publish(
          tx,
          keys.map((key) => messageFor(tenant, key)),
        ),
      );
    const ofLane = `lane = '${endpoint.id}'`;
    const hold = (columns: string) =>
      stage.database.query<{ probes: number }>(
        `UPDATE deliveries.delivery_lanes SET ${columns} WHERE ${ofLane} RETURNING probes`,
      );
    await publish(['first']);
    await until('it is held', async () => (await hold('probes = 0')).length > 0);
    await publish(round.listOf((key) => key));
    await until(
      'its deliveries are parked',
      async () => (await round.idsOf(`${ofLane} AND parked`)).length >= listLength,
    );
    // Workers ask this only under a learned rate, which would add seconds to each round.
    const waitingTypes = await new WaitingTypes(stage.app.get(QueueSeam)).of({ tenant, lane: endpoint.id });
    expect(waitingTypes).toEqual(['order.sent']);
    await until('it is probed', async () => (await hold('turn_at = now(), look_at = now()'))[0]!.probes > 0);
    await webhooks.of(tenant).update(endpoint.id, { url: stage.urlFor(200) });
    await until('the hold is deleted', async () => (await hold('turn_at = now(), look_at = now()')).length === 0);
    await round.sent();
  },

  async 'clean up'({ stage, number }) {
    await stage.addRows({ from: 1_000_000 + 24 * number, count: 24, mix: 'ended', age: '100 days' });
    const report = await stage.app.get(DeliveryCleaner).runOnce();
    expect(report).toMatchObject({ complete: true, deleted: { succeeded: 12 }, abandoned: { keys: 2 } });
  },
};
