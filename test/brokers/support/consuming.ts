import { Client } from 'pg';
import { report } from '../../support/handlers/named-applications';
import { until } from '../../support/until';
import { withEnvironment } from '../../support/with-environment';
import type { Bus } from '../../support/servers/buses';
import { startConsumer, watchLog } from './consumer';
import type { BrokerFixture } from './fixture';
import type { Server } from '../../support/servers/brokers';

/** The tests that the consumer of each broker must pass. */
export function testConsuming(bus: Bus, fixture: BrokerFixture, server: () => Server): void {
  const send = (topic: string, ...payloads: unknown[]) =>
    bus.send(
      server(),
      payloads.map((payload) => ({
        destination: `${topic}.x`,
        id: `${topic} ${String(payload).slice(0, 9)}`,
        payload,
      })),
    );
  const consume = (topic: string, { url } = server() as { url: string }, more = {}) =>
    startConsumer(fixture, { from: bus.source(url, topic), ...more });
  const isEmpty = (topic: string) => until('all are acknowledged', async () => (await bus.left(server(), topic)) === 0);

  /** Keeps the inbox from storing, until the result is called. */
  async function lockInbox(): Promise<() => Promise<unknown>> {
    const client = new Client(fixture.database.url);
    await client.connect();
    fixture.onCleanup(() => client.end());
    await client.query('BEGIN; LOCK deliveries.webhook_receipts');
    return () => client.query('COMMIT');
  }
  const waiting = `FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND application_name LIKE '%inbox'`;
  const isStoring = () =>
    until('the inbox waits', async () => (await fixture.database.query(`SELECT ${waiting}`)).length);

  describe('the consumer', () => {
    test('gives handlers what a channel published, with its headers', async () => {
      await bus.declare(server(), 'headed');
      const consumer = await consume('headed');
      await fixture.start(bus.broker(server().url));
      const withHeaders = (recipient: object) => ({ destination: 'headed.x', payload: { n: 1 }, recipient });
      const invalid = [{ 'a b': '1' }, { a: '1\r\nb: 2' }, { 'nats-msg-id': '1' }, { CC: 'x' }, { a: {} }];
      const [id] = await fixture.publish([
        { ...withHeaders({ 'X-Tenant': 'Zoë', version: 2, none: null }), orderingKey: 'k' },
        ...invalid.map(withHeaders),
      ]);
      expect(await fixture.results()).toEqual(['succeeded', ...invalid.map(() => 'invalid_header')]);
      await consumer.payloads(1);
      expect(consumer.handled).toEqual([
        { id, kind: 'headed.x', payload: { n: 1 }, headers: { 'X-Tenant': 'Zoë', version: '2' } },
      ]);
    });

    test('starts while the broker is down, logs it, and comes back after a lost connection', async () => {
      await bus.declare(server(), 'back');
      const proxy = await fixture.proxy(server());
      proxy.refuse();
      const consumer = await consume('back', proxy);
      await consumer.reports(
        `Messages from "orders" are not received: the broker ${bus.name} at 127.0.0.1:${proxy.port} is unreachable`,
      );
      await until('other processes can see it', async () => {
        return (await fixture.database.query(`SELECT FROM deliveries.webhook_senders WHERE reason = 'disconnected'`))
          .length;
      });
      await send('back', 1);
      proxy.accept();
      await consumer.payloads(1);
      expect(consumer.problems()).toEqual([]);
      await until('other processes can see that too', async () => {
        return (await fixture.database.query(`SELECT FROM deliveries.webhook_senders WHERE reason = 'connected'`))
          .length;
      });
      proxy.cut();
      await send('back', 2);
      expect(await consumer.payloads(2)).toEqual([1, 2]);
      await consumer.app.close();
      await until('the connection is closed', () => proxy.connections() === 0);
    });

    test('neither starts nor stops late if the broker hangs', async () => {
      const proxy = await fixture.proxy(server());
      const frozen = proxy.freezeAfter(() => true);
      const consumer = await consume('any', proxy);
      await frozen;
      await consumer.app.close();
      // The attempt to connect would have reported its timeout.
      expect(consumer.problems()).toEqual([]);
    });

    test('comes back after its queue was deleted and declared again', async () => {
      await bus.declare(server(), 'again');
      const consumer = await consume('again');
      await send('again', 1);
      await consumer.payloads(1);
      await bus.remove(server(), 'again');
      await consumer.reports('"again"');
      await bus.declare(server(), 'again');
      await send('again', 2);
      expect(await consumer.payloads(2)).toEqual([1, 2]);
    });

    test('acknowledges only after the commit, and keeps the order while PostgreSQL fails', async () => {
      await bus.declare(server(), 'held');
      const consumer = await consume('held');
      await send('held', 0);
      await consumer.payloads(1);
      await fixture.ended();
      const unlock = await lockInbox();
      await send('held', 1, 2, 3);
      await isStoring();
      await fixture.database.query(`SELECT pg_terminate_backend(pid, 10000) ${waiting}`);
      await isStoring();
      await consumer.app.close();
      await unlock();
      const next = await consume('held');
      expect(await next.payloads(3)).toEqual([1, 2, 3]);
      await isEmpty('held');
    });

    test('keeps the order with two processes, and one takes over from the other', async () => {
      await bus.declare(server(), 'shared');
      const [first, second] = [await consume('shared'), await consume('shared')];
      const numbers = Array.from({ length: 40 }, (_, n) => n);
      const order = async (count: number) => {
        const sql = `SELECT payload->>'id' AS sent FROM deliveries.deliveries ORDER BY id`;
        await until('they are stored', async () => (await fixture.database.query(sql)).length === count, 60_000);
        return (await fixture.database.query<{ sent: string }>(sql)).map(({ sent }) => Number(sent.split(' ')[1]));
      };
      await send('shared', ...numbers.slice(0, 30));
      await order(30);
      await first.app.close();
      await send('shared', ...numbers.slice(30));
      expect(await order(40)).toEqual(numbers);
      expect(second.problems()).toEqual([]);
    });

    test("leaves the messages to production once the tables are production's", async () => {
      await bus.declare(server(), 'left');
      const proxy = await fixture.proxy(server());
      const laptop = await consume('left', proxy);
      await send('left', 1);
      await laptop.payloads(1);
      await isEmpty('left');

      await fixture.database.query(`SELECT deliveries.set_environment('production')`);
      fixture.onCleanup(() => fixture.database.query('DELETE FROM deliveries.delivery_environment'));
      await report(laptop.app);
      await until('the laptop has disconnected', () => proxy.connections() === 0);
      await expect(consume('left', proxy)).rejects.toThrow('belong to production');
      const script = await startConsumer(fixture, { from: bus.source(proxy.url, 'left') }, undefined, { run: [] });
      await script.reports(`so it doesn't take the messages from "orders"`);
      await send('left', 2, 3);
      const production = await withEnvironment({ NODE_ENV: 'production' }, () => consume('left'));
      expect(await production.payloads(2)).toEqual([2, 3]);
      expect(proxy.connections()).toBe(0);
    });

    test('sets a message over the limit aside, logs it, and goes on', async () => {
      const lines = watchLog(fixture);
      await bus.declare(server(), 'large');
      const consumer = await consume('large', server(), { limit: 100 });
      const large = 'x'.repeat(200);
      await send('large', 1, large, 2);
      expect(await consumer.payloads(2)).toEqual([1, 2]);
      await isEmpty('large');
      expect(lines).toContainEqual(expect.stringMatching(/"orders".*limit.*set aside/));
      const kept = await bus.take(server(), bus.name === 'nats' ? 'large' : 'large.invalid');
      expect(kept.map(({ payload }) => payload)).toContain(large);
    });

    test('takes nothing in a process without a handler for the sender', async () => {
      const lines = watchLog(fixture);
      const proxy = await fixture.proxy(server());
      await startConsumer(fixture, { from: bus.source(proxy.url, 'any') }, []);
      expect(lines).toContainEqual(expect.stringContaining('no handler for "orders"'));
      expect(proxy.connections()).toBe(0);
    });
  });
}
