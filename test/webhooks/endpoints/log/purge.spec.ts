import { DeliveryRecorder, OrderedPurgeError } from 'nest-deliveries';
import { EndpointChannel } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { SenderApp } from '../../../support/webhooks/sender-app';

const { database, share, keep } = useApp({ database: 'shared' });
const sender = share(async () => keep(await SenderApp.start(database.url)));

const purge = (recipient: unknown): Promise<number> =>
  sender()
    .app.get(DataSource)
    .transaction((tx) => sender().operations.purge(tx, EndpointChannel, { recipient }));

const nothing = { deliveries: 0, messages: 0, attempts: 0 };
const everything = { deliveries: 3, messages: 2, attempts: 2 };

async function storedOf(tenant: string): Promise<Record<string, unknown>> {
  const [counts] = await database.query(
    `SELECT (SELECT count(*) FROM deliveries.deliveries WHERE tenant = $1)::integer AS deliveries,
            (SELECT count(*) FROM deliveries.webhook_messages WHERE tenant = $1)::integer AS messages,
            (SELECT count(*) FROM deliveries.webhook_attempts a
               JOIN deliveries.webhook_endpoints e ON e.id = a.endpoint_id WHERE e.tenant = $1)::integer AS attempts`,
    [tenant],
  );
  return counts!;
}

/** A tenant with two endpoints. `tried` has refused two messages, and the second one also waits for `paused`. */
async function fill() {
  const { tenant, own, id: tried, receiver, publish } = await sender().customer();
  receiver.answer(() => ({ status: 503, headers: {} }));
  await publish();
  const { id: paused } = (await own.create({ url: `${receiver.url}paused` })).endpoint;
  await sender().operations.pause({ channel: 'webhooks', lane: paused }, { actor: 'ada' });
  await publish();
  await sender().tester.drain();
  await until('the attempts are logged', async () => (await storedOf(tenant))['attempts'] === 2);
  await sender().operations.pause({ channel: 'webhooks', lane: tried }, { actor: 'ada' });
  expect(await storedOf(tenant)).toEqual(everything);
  return { tenant, own, tried, paused };
}

it("erases a tenant's deliveries, bodies and attempts in the caller's transaction, and keeps its endpoints", async () => {
  const [{ tenant, own }, other] = [await fill(), await fill()];
  const rolledBack = sender()
    .app.get(DataSource)
    .transaction(async (tx) => {
      await sender().operations.purge(tx, EndpointChannel, { recipient: { tenant } });
      throw new Error('rolled back');
    });
  await expect(rolledBack).rejects.toThrow('rolled back');
  expect([await purge({ tenant, accountId: 1 }), await purge({ tenant: 1 }), await purge(tenant)]).toEqual([0, 0, 0]);

  expect(await purge({ tenant })).toBe(3);

  expect(await storedOf(tenant)).toEqual(nothing);
  expect(await storedOf(other.tenant)).toEqual(everything);
  expect((await own.endpoints()).items).toHaveLength(2);
});

it('erases the bodies whose deliveries were cleaned up before', async () => {
  const { tenant } = await fill();
  await database.query('DELETE FROM deliveries.deliveries WHERE tenant = $1', [tenant]);
  await purge({ tenant });
  expect(await storedOf(tenant)).toEqual(nothing);
});

it('erases by endpoint, and keeps a body while another endpoint needs it', async () => {
  const { tenant, tried, paused } = await fill();
  expect(await purge({ tenant: 'stranger', endpointId: tried })).toBe(0);
  expect(await purge({ endpointId: tried })).toBe(2);
  expect(await storedOf(tenant)).toEqual({ deliveries: 1, messages: 1, attempts: 0 });
  expect(await purge({ tenant, endpointId: paused })).toBe(1);
  expect(await storedOf(tenant)).toEqual(nothing);
});

it("erases nothing if a delivery has an ordering key that isn't a subject's", async () => {
  const { tenant, paused } = await fill();
  const draft = { destination: `endpoint ${paused}`, lane: paused, tenant, recipient: { tenant }, orderingKey: tenant };
  const recorder = sender().app.get(DeliveryRecorder);
  await sender()
    .app.get(DataSource)
    .transaction(async (tx) => {
      await recorder.enqueue(tx, EndpointChannel, { ...draft, payload: { message: paused } });
      const purged = sender().operations.purge(tx, EndpointChannel, { recipient: { tenant } });
      await expect(purged).rejects.toBeInstanceOf(OrderedPurgeError);
    });
  expect(await storedOf(tenant)).toEqual({ ...everything, deliveries: 4 });
});
