import { Injectable } from '@nestjs/common';
import {
  type ChannelHandler,
  DeliveryChannel,
  DeliveryCleaner,
  type DeliveryEvent,
  InvalidRequestError,
  succeeded,
} from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { createTestCa } from '../../../support/certificates';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { flushReports } from '../../../support/reports';
import { newKeyring, oneEventType, startWebhooksApp, type WebhooksApp } from '../../../support/webhooks/webhooks-app';

@Injectable()
@DeliveryChannel({ name: 'letters', maxAge: '1d' })
class Letters implements ChannelHandler {
  deliveries({ type, payload }: DeliveryEvent) {
    const people = type === 'invited' ? (payload as { people: string[] }).people : [];
    return people.map((name) => ({ destination: 'a person', recipient: { name }, payload: {} }));
  }

  async send() {
    return succeeded();
  }
}

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let webhooks: Webhooks<typeof oneEventType>;
let receiver: TestReceiver;

beforeAll(async () => {
  const ca = await createTestCa();
  receiver = keep(await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] })));
  const options = { keyring: newKeyring(), eventTypes: oneEventType, http: { testMode: { ca: ca.certificate } } };
  app = keep(await startWebhooksApp(database.url, options, { cleanUpInterval: false }, [Letters]));
  webhooks = app.module.get(Webhooks);
});

beforeEach(() => receiver.answer(() => 204));

const publish = async (tenant: string) =>
  (await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant, type: 'sale', data: {} }))).id!;

const exists = async (from: string, values: unknown[]) =>
  (await database.query(`SELECT FROM deliveries.${from}`, values)).length > 0;

/** Lets the retention of ended deliveries pass. */
async function cleanUp() {
  await database.query(
    `UPDATE deliveries.deliveries SET settled_at = now() - interval '31 days' WHERE status <> 'pending'`,
  );
  await app.module.get(DeliveryCleaner).runOnce();
}

async function tablesWith(text: string) {
  const tables = await database.query<{ name: string }>(
    `SELECT table_name AS name FROM information_schema.tables WHERE table_schema = 'deliveries' ORDER BY 1`,
  );
  const found = [];
  for (const { name } of tables) if (await exists(`${name} t WHERE strpos(t::text, $1) > 0`, [text])) found.push(name);
  return found;
}

describe('the state of a message', () => {
  it.each([
    ['the last attempt', 'status = 204'],
    ['every attempt', 'true'],
  ])('outlasts its deliveries if the log misses %s', async (name, missing) => {
    const own = webhooks.of(name.replaceAll(' ', '-'));
    const endpoints: string[] = [];
    for (const kind of ['accepts', 'is-gone', 'is-disabled']) {
      endpoints.push((await own.create({ url: receiver.url, headers: { 'x-kind': kind } })).endpoint.id);
    }
    await own.disable(endpoints[2]!);
    const answers = [500, 204];
    receiver.answer(({ headers }) => (headers['x-kind'] === 'accepts' ? answers.shift()! : 410));
    const id = await publish(own.tenant);
    const logged = (count: number) =>
      until('it is logged', async () => (await own.attempts(endpoints[0]!)).items.length === count);
    await logged(1);
    await database.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending'`);
    await logged(2);
    const states = async () => (await own.message(id)).endpoints.map(({ state }) => state);
    await until('all have ended', async () => !(await states()).includes('waiting'));
    // As after a crash before the log was written.
    await database.query(`DELETE FROM deliveries.webhook_attempts WHERE ${missing}`);
    await cleanUp();
    expect(await exists('deliveries WHERE tenant = $1', [own.tenant])).toBe(false);
    expect(await states()).toEqual(['accepted', 'failed', 'failed']);
    expect((await own.messages({ endpoint: endpoints[0]!, state: 'accepted' })).items).toMatchObject([{ id }]);
  });

  it('is that of the newest delivery, even if an older one is kept longer', async () => {
    const own = webhooks.of('cancelled');
    const { endpoint } = await own.create({ url: receiver.url });
    await app.operations.pause({ channel: 'webhooks' }, { actor: 'ada' });
    const id = await publish(own.tenant);
    const [delivery] = await database.query<{ id: string }>('SELECT id FROM deliveries.deliveries WHERE lane = $1', [
      endpoint.id,
    ]);
    await app.operations.cancel(delivery!.id, { actor: 'ada' });
    await app.operations.resume({ channel: 'webhooks' }, { actor: 'ada' });
    await own.resend(id, endpoint.id);
    const state = async () => (await own.message(id)).endpoints[0]!.state;
    await until('it is accepted', async () => (await state()) === 'accepted');
    await database.query(`DELETE FROM deliveries.deliveries WHERE status = 'succeeded'`);
    expect(await state()).toBe('accepted');
  });
});

describe('forget', () => {
  it('erases a tenant whose endpoints were removed before', async () => {
    const own = webhooks.of('removed-first');
    const { endpoint } = await own.create({ url: receiver.url });
    receiver.answer(() => ({ status: 429, headers: { 'retry-after': '3000' } }));
    await publish(own.tenant);
    await until('the tenant is known as a receiver', async () => {
      await flushReports(app.module);
      const tables = await tablesWith(endpoint.id);
      return ['webhook_attempts', 'delivery_lanes', 'delivery_receivers'].every((name) => tables.includes(name));
    });
    await own.remove(endpoint.id);
    await webhooks.forget(own.tenant);
    expect(await tablesWith(own.tenant)).toEqual([]);
    expect(await tablesWith(endpoint.id)).toEqual([]);
  });

  it('is not undone by an answer that comes later', async () => {
    const own = webhooks.of('answered-late');
    const { endpoint } = await own.create({ url: receiver.url });
    const [asked, answer] = [gate(), gate()];
    receiver.answer(async () => {
      asked.open();
      await answer.passed;
      return { status: 429, headers: { 'retry-after': '3000' } };
    });
    await publish(own.tenant);
    await asked.passed;
    await webhooks.forget(own.tenant);
    answer.open();
    await until('the lane is held', () => exists('delivery_lanes WHERE lane = $1', [endpoint.id]));
    await flushReports(app.module);
    expect(await tablesWith(own.tenant)).toEqual([]);
  });
});

describe('purge', () => {
  const invite = (note: string, ...people: string[]) =>
    app.dataSource.transaction((tx) =>
      app.recorder.record(tx, { type: 'invited', actor: note, payload: { note, people } }),
    );
  const purge = (recipient: unknown) =>
    app.dataSource.transaction((tx) => app.operations.purge(tx, Letters, { recipient }));

  it('empties an event with its last delivery', async () => {
    await invite('only for Ada', 'ada');
    await invite('for Ada and Bob', 'ada', 'bob');
    await invite('for Ada and Cy', 'ada', 'cy');
    await invite('only for Cy', 'cy');
    expect(await purge({ name: 'ada' })).toBe(3);
    expect(await tablesWith('only for Ada')).toEqual([]);
    await app.module.get(DeliveryCleaner).runOnce();
    expect(await tablesWith('for Ada and Bob')).toEqual(['events']);
    await purge({ name: 'bob' });
    expect(await tablesWith('for Ada and Bob')).toEqual([]);

    await until(
      'all are sent',
      async () => (await app.operations.count({ channel: 'letters', status: 'pending' })).count === 0,
    );
    await cleanUp();
    expect(await tablesWith('for Ada and Cy')).toEqual([]);
    expect(await tablesWith('only for Cy')).toEqual(['events']);
    await database.query(`UPDATE deliveries.delivery_removals SET removed_at = removed_at - interval '31 days'`);
    await cleanUp();
    expect(await exists(`events WHERE type = 'invited'`, [])).toBe(false);
  });

  it('refuses a recipient that contains itself', async () => {
    const cycle: any = {};
    cycle.self = cycle;
    await expect(purge(cycle)).rejects.toThrow(InvalidRequestError);
  });
});
