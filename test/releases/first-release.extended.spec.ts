import { Logger } from '@nestjs/common';
import { migrationScript } from 'nest-deliveries/migrations';
import { WebhookCapacityError, WebhookOutboxes, Webhooks, WebhookStorage } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { until } from '../support/until';
import { type Installation, installationOf } from './support/installation';
import { keyringOf, quota, type Shop } from './support/shop';
import { restore } from './support/fixture';
import type { TestDatabase } from '../support/test-database';

let old: Installation;
let migrated: TestDatabase;

beforeAll(async () => {
  migrated = await restore('0.1.0');
  await migrated.query(migrationScript('deliveries', 2));
});
afterAll(() => migrated.drop());
afterEach(() => (jest.restoreAllMocks(), old.close()));

const migrate = (): Promise<unknown> => old.database.query(migrationScript('deliveries', 2));
const acme = ({ module }: Shop) => module.get(Webhooks).of('acme');
const unconverted = async (): Promise<number> =>
  (await old.database.query(`SELECT FROM deliveries.webhook_messages WHERE type = ''`)).length;

describe('messages of 0.1.0 to endpoints', () => {
  const toEndpoints = () => old.fixture.due.filter(({ to }) => to.startsWith('/hooks/'));

  it('are shown to their tenant, and can be sent again', async () => {
    old = await installationOf('0.1.0', migrated);
    const shop = await old.start({ workers: 0 });
    const { items } = await acme(shop).messages();
    expect(items.map(({ type }) => type)).toEqual(Array(9).fill('sale'));
    for (const { id, content } of toEndpoints()) expect((await acme(shop).message(id)).body).toBe(content);
    expect(await old.database.query('SELECT FROM deliveries.webhook_reseals')).toEqual([]);

    const sent = items.find(({ endpoints }) => endpoints[0]!.state === 'accepted')!;
    await acme(shop).resend(sent.id, sent.endpoints[0]!.endpointId);
    await old.start();
    await until('it arrives again', async () => (await old.arrived()).some(({ id }) => id === sent.id));
  });

  it('are sent by workers while their conversion still waits', async () => {
    old = await installationOf('0.1.0', migrated);
    const blocker = new Client(old.database.url);
    await blocker.connect();
    await blocker.query('BEGIN; SELECT FROM deliveries.webhook_messages FOR UPDATE');
    const starting = old.start();
    try {
      const toHooks = async () => (await old.arrived()).filter(({ to }) => to.startsWith('/hooks/'));
      await until('they have arrived', async () => (await toHooks()).length === toEndpoints().length);
      expect(await toHooks()).toEqual(expect.arrayContaining(toEndpoints()));
      expect(await unconverted()).toBe(
        old.fixture.rows.deliveries!.filter(({ channel }) => channel === 'webhooks').length,
      );
    } finally {
      await blocker.end();
      await starting;
    }
    expect(await unconverted()).toBe(0);
  });

  it('wait for a missing storage key, which is reported as still in use', async () => {
    old = await installationOf('0.1.0', migrated);
    // With this key, the namespaces would stop the start.
    await old.database.query('DELETE FROM deliveries.webhook_namespaces');
    const warn = jest.spyOn(Logger.prototype, 'warn');
    const shop = await old.start({ workers: 0 }, keyringOf('newer'));
    const count = old.fixture.rows.deliveries!.filter(
      ({ channel, payload }) => channel === 'webhooks' && payload.key === 'older',
    ).length;
    expect(await unconverted()).toBe(count);
    expect(warn).toHaveBeenCalledWith(expect.stringContaining(`${count} messages of release 0.1.0 can't be decrypted`));
    // Two more wait in the namespaces.
    expect(await shop.module.get(WebhookStorage).reseal()).toMatchObject([{ key: 'older', messages: count + 2 }]);
    await old.start({ workers: 0 });
    expect(await unconverted()).toBe(0);
  });

  it('are converted in several batches, past those that are damaged', async () => {
    old = await installationOf('0.1.0');
    await old.database.query(`
      INSERT INTO deliveries.deliveries (id, event_id, channel, destination, recipient, payload, lane, due_at, created_at)
      SELECT gen_random_uuid(), event_id, channel, destination, recipient, payload, lane, due_at, created_at
        FROM (SELECT * FROM deliveries.deliveries WHERE recipient->>'tenant' = 'acme' LIMIT 1) copied, generate_series(1, 450)`);
    await migrate();
    await old.start({ workers: 0 });
    expect(await unconverted()).toBe(450);
  });

  it('are erased with their tenant', async () => {
    old = await installationOf('0.1.0', migrated);
    await (await old.start({ workers: 0 })).module.get(Webhooks).forget('acme');
    expect(await old.database.query(`SELECT FROM deliveries.deliveries WHERE recipient->>'tenant' = 'acme'`)).toEqual(
      [],
    );
  });
});

it('lets an endpoint of 0.1.0, which has no headers, move to another host', async () => {
  old = await installationOf('0.1.0', migrated);
  const own = acme(await old.start({ workers: 0 }));
  const { id } = (await own.endpoints()).items[0]!;
  const url = 'https://hooks.example.com/new';
  expect(await own.update(id, { url })).toMatchObject({ url, headerNames: [] });
});

it('keeps the quota and the event keys of a namespace of 0.1.0', async () => {
  old = await installationOf('0.1.0', migrated);
  const { module, recorder } = await old.start({ workers: 0 });
  const enqueue = (key: string) =>
    recorder.transaction((tx) =>
      module
        .get(WebhookOutboxes)
        .get('ledger')
        .enqueue(tx, key, 'sale', Buffer.from(`{ "text": "${key}" }`)),
    );
  const { id } = old.fixture.due.find(({ to, content }) => to === '/outbox/ledger' && content.includes('older'))!;
  expect(await enqueue('older')).toMatchObject({ id, duplicate: true });
  for (let stored = 3; stored < quota; stored += 1) await enqueue(`event-${stored}`);
  await expect(enqueue('one-too-many')).rejects.toThrow(WebhookCapacityError);
});

it('leaves an application’s own channel named "webhooks" as it is', async () => {
  old = await installationOf('0.1.0');
  const [own] = await old.database.query(
    `UPDATE deliveries.deliveries SET channel = 'webhooks', recipient = '{"tenant": "acme"}' WHERE lane = 'north' RETURNING id, payload`,
  );
  await migrate();
  expect(await old.database.query('SELECT id, payload FROM deliveries.deliveries WHERE id = $1', [own!.id])).toEqual([
    own,
  ]);
});

it('brings dates of 0.1.0 before 1970 and after 9999 into that range', async () => {
  old = await installationOf('0.1.0');
  await old.database.query(`
    UPDATE deliveries.delivery_pauses SET until = '275760-09-13' WHERE channel = 'paused';
    UPDATE deliveries.deliveries SET due_at = '1900-01-01', deadline = '275760-09-13' WHERE channel = 'email' AND status = 'pending'`);
  await old.start({ migrate: true });
  await old.expectDrained();
});

it('starts maxAge at the scheduled time, at the retry by an operator, or else at the recording', async () => {
  old = await installationOf('0.1.0', migrated);
  const starts = await old.database.query(`
    SELECT DISTINCT CASE WHEN retried_at IS NOT NULL THEN waiting_since = retried_at
                         WHEN attempts = 0 AND due_at > created_at THEN waiting_since = due_at ELSE waiting_since = created_at END AS is_right
      FROM deliveries.deliveries WHERE channel = 'parcels'`);
  expect(starts).toEqual([{ is_right: true }]);
});
