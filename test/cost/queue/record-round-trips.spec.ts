import {
  DeliveryChannel,
  deliveryEvent,
  InvalidDraftError,
  succeeded,
  TransactionRequiredError,
} from 'nest-deliveries';
import { Client } from 'pg';
import { openers } from '../../support/clients/clients';
import { handlerOf } from '../../support/handlers/handlers';
import { useApp } from '../../support/fixture';
import { countRoundTrips, type RoundTrips } from '../../support/database/round-trips';
import { newKeyring, oneEventType, startWebhooksApp, type WebhooksApp } from '../../support/webhooks/webhooks-app';
import { Letters } from '../../support/channels/letters';

const plain = deliveryEvent<{ id: string }>('plain');
const named = deliveryEvent<{ id: string }>('named', { subject: ({ id }) => id });
const [untilDeleted, untilEnded] = [deliveryEvent('until_deleted'), deliveryEvent('until_ended')];

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let proxy: RoundTrips;

beforeAll(async () => {
  proxy = keep(await countRoundTrips(database.url));
  const handlers = [
    handlerOf([plain, named], { name: 'first' }),
    handlerOf(named, { name: 'second' }),
    handlerOf(untilDeleted, { name: 'until-deleted', dedupeKey: () => 'key' }),
    handlerOf(untilEnded, { name: 'until-ended', dedupeKey: () => 'key', dedupeUntil: 'ended' }),
  ];
  const webhooks = { keyring: newKeyring(), eventTypes: oneEventType };
  app = keep(await startWebhooksApp(database.url, webhooks, { run: [] }, [Letters, ...handlers]));
});

afterEach(() => database.truncate('deliveries.deliveries, deliveries.events'));

const stored = async () => (await database.query('SELECT FROM deliveries.deliveries')).length;
/** Like the write that causes an event, this gives the transaction an id. */
const write = 'SELECT pg_current_xact_id()';

async function withPg(work: (client: Client) => Promise<void>, recorder = app.recorder) {
  const client = new Client(proxy.url);
  await client.connect();
  try {
    await client.query('BEGIN');
    await recorder.record(client, plain({ id: 'first' }));
    await client.query('ROLLBACK');
    await work(client);
  } finally {
    await client.end();
  }
}

it.each(['pg', 'prisma', 'drizzle', 'kysely'] as const)('record takes one round trip with %s', async (name) => {
  const client = await openers(require)[name](proxy.url);
  try {
    await client.transaction(async (tx) => {
      const calls = [
        () => app.recorder.record(tx, plain({ id: 'a' })),
        () => app.recorder.record(tx, named({ id: 'b' })),
        () => app.recorder.record(tx, [named({ id: 'c' }), named({ id: 'd' })]),
      ];
      await calls[0]!();
      for (const call of calls) {
        const { count, result } = await proxy.of<unknown>(call);
        expect(count).toBe(1);
        expect([result].flat()[0]).toMatchObject({
          deliveries: expect.arrayContaining([expect.objectContaining({ state: 'inserted' })]),
        });
      }
    });
    expect(await stored()).toBe(1 + 1 + 2 + 4);
  } finally {
    await client.close();
  }
});

it('record takes two if the transaction has not written yet, and writes nothing outside a transaction', () =>
  withPg(async (client) => {
    await client.query('BEGIN');
    expect((await proxy.of(() => app.recorder.record(client, plain({ id: 'a' })))).count).toBe(2);
    await client.query('COMMIT');
    await expect(app.recorder.record(client, plain({ id: 'b' }))).rejects.toThrow(TransactionRequiredError);
    expect(await stored()).toBe(1);
  }));

it.each([
  { dedupeUntil: 'deleted', event: untilDeleted, expected: { newKey: 3, pendingKey: 5, endedKey: 5 } },
  { dedupeUntil: 'ended', event: untilEnded, expected: { newKey: 3, pendingKey: 5, endedKey: 5 } },
])('record with a dedupeKey until $dedupeUntil takes $expected', ({ event, expected }) =>
  withPg(async (client) => {
    const countRecord = async () => (await proxy.of(() => app.recorder.record(client, event()))).count;
    await client.query(`BEGIN; ${write}`);
    const newKey = await countRecord();
    const pendingKey = await countRecord();
    await client.query(`UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = now()`);
    expect({ newKey, pendingKey, endedKey: await countRecord() }).toEqual(expected);
  }),
);

it('record calls each channel once, and an invalid draft leaves the transaction usable', () =>
  withPg(async (client) => {
    const letters = app.module.get(Letters);
    const { fanOut } = letters;
    const letter = { destination: 'a person', payload: { text: 'Hello' } };
    try {
      await client.query(`BEGIN; ${write}`);
      letters.fanOut = jest.fn(() => Promise.resolve([letter]));
      await app.recorder.record(client, plain({ id: 'a' }));
      expect(letters.fanOut).toHaveBeenCalledTimes(1);
      letters.fanOut = jest.fn(() => [{ ...letter, orderingKey: 'k' }]);
      await app.recorder.record(client, plain({ id: 'b' }));
      expect(letters.fanOut).toHaveBeenCalledTimes(1);
      letters.fanOut = () => [{ ...letter, destination: '' }];
      await expect(app.recorder.record(client, plain({ id: 'c' }))).rejects.toThrow(InvalidDraftError);
      await client.query('COMMIT');
      expect(await stored()).toBe(4);
    } finally {
      letters.fanOut = fanOut;
    }
  }));

it('record calls an asynchronous channel only after it has entered the transaction', async () => {
  const open: (string | null)[] = [];
  @DeliveryChannel({ name: 'reads', maxAge: '1d' })
  class Reads {
    async deliveries(_event: unknown, tx: Client) {
      open.push((await tx.query(`SELECT current_setting('deliveries.open', true) AS calls`)).rows[0].calls);
      return [];
    }
    send = async () => succeeded();
  }
  const other = await startWebhooksApp(database.url, { keyring: newKeyring() }, { run: [] }, [Reads]);
  try {
    await withPg(async (client) => {
      await client.query(`BEGIN; ${write}`);
      await other.recorder.record(client, plain({ id: 'a' }));
      await client.query('COMMIT');
    }, other.recorder);
    expect(open).toEqual([expect.stringMatching(/;/), expect.stringMatching(/;/)]);
  } finally {
    await other.close();
  }
});
