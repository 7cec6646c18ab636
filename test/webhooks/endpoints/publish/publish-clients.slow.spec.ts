import { DeliveryChannel, succeeded, TransactionRequiredError } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { openTransaction } from '../../../../libs/queue/src';
import { applyMigrations } from '../../../../migrations/deliveries/apply';
import { openers, type Clients } from '../../../support/clients/clients';
import type { OpenClient } from '../../../support/clients/table';
import { createTestCa } from '../../../support/certificates';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { countRoundTrips, type RoundTrips } from '../../../support/database/round-trips';
import { newKeyring, oneEventType, startWebhooksApp, type WebhooksApp } from '../../../support/webhooks/webhooks-app';

const clients: Clients = openers(require);
const keyring = newKeyring();

@DeliveryChannel({ name: 'crm', maxAge: '1d' })
class CrmChannel {
  deliveries({ payload }: { payload?: unknown }) {
    return Array.from({ length: payload as number }, () => ({ destination: 'crm', payload: {} }));
  }

  async send() {
    return succeeded();
  }
}

const causing = (deliveries: number) => ({ type: 'counted', payload: deliveries });

let database: TestDatabase;
let withoutTables: TestDatabase;
let app: WebhooksApp;
let webhooks: Webhooks<typeof oneEventType>;
let receiver: TestReceiver;
let trips: RoundTrips;

beforeAll(async () => {
  [database, withoutTables] = [await createTestDatabase(), await createTestDatabase({ empty: true })];
  const ca = await createTestCa();
  receiver = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
  const options = { keyring, eventTypes: oneEventType, http: { testMode: { ca: ca.certificate } } };
  // Without polls, only a commit wakes the workers.
  app = await startWebhooksApp(database.url, options, { pollInterval: '1h', wakeUps: true } as object, [CrmChannel]);
  webhooks = app.module.get(Webhooks);
  trips = await countRoundTrips(database.url);
});

afterAll(async () => {
  await app.close();
  receiver.close();
  trips.close();
  await Promise.all([database.drop(), withoutTables.drop()]);
});

const write = (tx: any) => openTransaction(tx).query('SELECT pg_current_xact_id()::text AS xid', []);
const arrived = (id?: string) =>
  until('it has arrived', () => receiver.arrivals.find(({ headers }) => headers['webhook-id'] === id));

describe.each(Object.keys(clients))('%s', (name) => {
  let client: OpenClient;
  const sale = (more = {}) => ({ tenant: name, type: 'sale' as const, data: {}, ...more });

  /** The numbers of deliveries of the messages with this key. */
  const stored = async (key: string) => {
    const rows = await database.query<{ count: number }>(
      `SELECT (SELECT count(*)::integer FROM deliveries.deliveries d WHERE d.id = ANY (m.deliveries)) AS count
         FROM deliveries.webhook_messages m WHERE m.tenant = $1 AND m.key = $2`,
      [name, key],
    );
    return rows.map(({ count }) => count);
  };

  beforeAll(async () => {
    client = await clients[name]!(trips.url);
    await webhooks.of(name).create({ url: receiver.url });
  });

  afterAll(() => client.close());

  it('takes one round trip after a write, for one message and for a list', async () => {
    const awkward = `?$1 :a '"\\ <&> 👍`;
    const list = Array.from({ length: 20 }, (_, index) => sale({ key: `listed ${index}` }));
    const [one, many] = await client.transaction(async (tx) => {
      await write(tx);
      const message = sale({ key: awkward, subject: awkward, data: awkward });
      return [await trips.of(() => webhooks.publish(tx, message)), await trips.of(() => webhooks.publish(tx, list))];
    });
    // Postgres.js asks for the types of the parameters before it runs a statement.
    const statement = /postgresJs/i.test(name) ? 2 : 1;
    expect([one.count, many.count]).toEqual([statement, statement]);
    expect(JSON.parse((await arrived(one.result.id)).body.toString()).data).toBe(awkward);
    for (const { id } of many.result) await arrived(id);
    expect(await webhooks.of(name).message(one.result.id!)).toMatchObject({ subject: awkward });
  });

  it('calls the function for one message directly once it knows the pool, also as the first write and for a duplicate', async () => {
    // Also finds out whether the connection can prepare statements.
    await client.transaction((tx) => app.recorder.record(tx, causing(0)));
    const calls = await client.transaction(async (tx) => {
      const publish = (key: string) => trips.of(() => webhooks.publish(tx, sale({ key, subject: `'"\\ 👍` })));
      return [await publish('first write'), await publish('direct'), await publish('direct')];
    });
    const statement = /postgresJs/i.test(name) ? 2 : 1;
    expect(calls.map(({ count }) => count / statement)).toEqual([2, 1, 1]);
    expect(calls.map(({ result }) => result.duplicate)).toEqual([false, false, true]);
    // `pg` sends the name of the prepared statement, which contains that of the function.
    for (const { sent } of calls.slice(1)) expect(sent).toContain('webhook_publish_one');
    for (const { result } of calls) await arrived(result.id);
    expect(await webhooks.of(name).message(calls[1]!.result.id!)).toMatchObject({ subject: `'"\\ 👍` });
  });

  it('records in one statement, for one delivery and for many', async () => {
    const [one, many] = await client.transaction(async (tx) => {
      // Finds out whether the connection can prepare statements.
      await app.recorder.record(tx, causing(0));
      const record = (count: number) => trips.of(() => app.recorder.record(tx, causing(count)));
      return [await record(1), await record(20)];
    });
    const statements = /postgresJs/i.test(name) ? 2 : 1;
    expect([one.count, many.count]).toEqual([statements, statements]);
    const rows = await database.query('SELECT FROM deliveries.deliveries WHERE event_id = ANY ($1)', [
      [one.result.eventId, many.result.eventId],
    ]);
    expect(rows).toHaveLength(21);
  });

  it('publishes as the first write, and stores nothing after a rollback', async () => {
    const { id } = await client.transaction((tx) => webhooks.publish(tx, sale()));
    await arrived(id);
    const failing = client.transaction(async (tx) => {
      await webhooks.publish(tx, sale({ key: 'rolled back' }));
      throw new Error('rolled back');
    });
    await expect(failing).rejects.toThrow('rolled back');
    expect(await stored('rolled back')).toEqual([]);
  });

  it('stores all or nothing if the commit overtakes a call without await', async () => {
    for (const hasWritten of [true, false]) {
      for (const statements of [0, 1, 2, 3]) {
        const key = `floating ${hasWritten} ${statements}`;
        let call: Promise<unknown> | undefined;
        await client.transaction(async (tx) => {
          if (hasWritten) await write(tx);
          call = webhooks.publish(tx, sale({ key })).then(
            () => [1],
            (error) => {
              if (!(error instanceof TransactionRequiredError)) return error;
              return client.dropsLateResults && error.message.includes('is unknown') ? undefined : [];
            },
          );
          for (let count = 0; count < statements; count += 1) await openTransaction(tx).query('SELECT 1 AS one', []);
        });
        const rows = await stored(key);
        expect([[], [1]]).toContainEqual(rows);
        expect([key, rows]).toEqual([key, client.forgetsLateStatements ? rows : ((await call) ?? rows)]);
      }
    }
  });

  it('refuses what is not in a transaction', async () => {
    for (const [handle, advice] of client.outside) {
      const call = webhooks.publish(handle as never, sale({ key: 'outside' }));
      await expect(call).rejects.toThrow(TransactionRequiredError);
      await expect(call).rejects.toThrow(advice);
    }
    expect(await stored('outside')).toEqual([]);
  });

  it('refuses a transaction of a database without the tables, which stays usable', async () => {
    const other = await clients[name]!(withoutTables.url);
    try {
      await other.transaction(async (tx) => {
        await write(tx);
        await expect(webhooks.publish(tx, sale())).rejects.toThrow(/belongs to another database/);
        expect(await write(tx)).toHaveLength(1);
      });
    } finally {
      await other.close();
    }
  });
});

it('keeps a message that is published beside a nested transaction that rolls back', async () => {
  const client = await clients['pg']!(database.url);
  await webhooks.of('nested').create({ url: receiver.url });
  const [{ id }] = await client.transaction(async (tx) => {
    await write(tx);
    const nested = async () => {
      for (let count = 0; count < 3; count += 1) await write(tx);
      throw new Error('rolled back');
    };
    return Promise.all([
      webhooks.publish(tx, { tenant: 'nested', type: 'sale', data: {} }),
      client.nested!(tx, nested).catch(() => undefined),
    ]);
  });
  await client.close();
  expect(await webhooks.of('nested').message(id!)).toMatchObject({ id });
  await arrived(id);
});

it('a known connection publishes nothing outside a transaction, or after the table of deliveries was replaced', async () => {
  const client = new Client(database.url);
  await client.connect();
  await webhooks.of('known').create({ url: receiver.url });
  const publish = () => webhooks.publish(client, { tenant: 'known', type: 'sale', data: {} });
  try {
    await client.query('BEGIN');
    await publish();
    await client.query('ROLLBACK');
    await expect(publish()).rejects.toThrow(TransactionRequiredError);
    await client.query(
      'BEGIN; ALTER TABLE deliveries.deliveries RENAME TO earlier; CREATE TABLE deliveries.deliveries ()',
    );
    await expect(publish()).rejects.toThrow(/belongs to another database/);
    expect((await client.query(`SELECT FROM deliveries.webhook_messages WHERE tenant = 'known'`)).rowCount).toBe(0);
  } finally {
    await client.end();
  }
});

it('a role that could read the subscriptions of endpoints before the upgrade can read whether they are ordered', async () => {
  const old = await createTestDatabase({ empty: true });
  const role = `"Web ${old.name}"`;
  const migrate = (upTo?: number) => applyMigrations((sql, values) => old.query(sql, values), 'deliveries', upTo);
  try {
    await old.query(`BEGIN; CREATE ROLE ${role}`);
    await migrate(9);
    await old.query(`GRANT USAGE ON SCHEMA deliveries TO ${role}`);
    await old.query(`GRANT SELECT (id, tenant, event_types) ON deliveries.webhook_endpoints TO ${role}`);
    await migrate();
    await old.query(`SET ROLE ${role}`);
    expect(await old.query('SELECT ordered FROM deliveries.webhook_endpoints')).toEqual([]);
    await expect(old.query('SELECT sealed FROM deliveries.webhook_endpoints')).rejects.toThrow('permission denied');
  } finally {
    await old.drop();
  }
});

it('publishes and records in one round trip each, in a transaction of the module’s DataSource', async () => {
  // The module's own connections bypass the proxy, so that the count has nothing that a timer sends.
  const quiet = { workers: 0, connection: database.url };
  const own = await startWebhooksApp(trips.url, { keyring, eventTypes: oneEventType }, quiet, [CrmChannel]);
  await webhooks.of('module').create({ url: receiver.url });
  try {
    const counts = await own.dataSource.transaction(async (tx) => {
      await own.recorder.record(tx, causing(0));
      const published = await trips.of(() =>
        own.module.get(Webhooks).publish(tx, { tenant: 'module', type: 'sale', data: {} }),
      );
      const recorded = await trips.of(() => own.recorder.record(tx, causing(1)));
      return [published.count, recorded.count];
    });
    expect(counts).toEqual([1, 1]);
  } finally {
    await own.close();
  }
});
