import { Controller } from '@nestjs/common';
import { ClientProxyFactory, EventPattern, Payload, RmqRecordBuilder, Transport } from '@nestjs/microservices';
import { lastValueFrom } from 'rxjs';
import { fromRabbitMq, InvalidBrokerMessageError, rabbitMq } from 'nest-deliveries/brokers';
import { received } from 'nest-deliveries/webhooks';
import { OrderHistory } from '../docs/brokers/order-history';
import { orderChanged, OrdersBus } from '../docs/brokers/orders-bus';
import { handlerOf } from '../support/handlers/handlers';
import { compileApp, startDeliveriesApp } from '../support/deliveries-app';
import { isMissing } from '../support/find-program';
import { until } from '../support/until';
import { rabbitBus, takeFromQueue, withAmqp } from '../support/servers/buses';
import { startConsumer, watchLog } from './support/consumer';
import { testEveryBroker } from './support/every-broker';
import { numbered } from './support/publisher';
import { BrokerFixture } from './support/fixture';
import { rabbitMqProgram, type RabbitMqServer, startLimit, startRabbitMq } from '../support/servers/brokers';
import { longOnly, longTest } from '../support/long-run';

(isMissing('rabbitmq-server', rabbitMqProgram, 'the tests with RabbitMQ') ? describe.skip : describe)(
  'RabbitMQ',
  () => {
    const fixture = new BrokerFixture();
    let server: RabbitMqServer;

    beforeAll(async () => {
      server = await startRabbitMq();
    }, startLimit);
    afterAll(() => server.remove());

    testEveryBroker(rabbitBus, fixture, () => server);

    test('with the code of the guide, a message whose confirmation was lost has its effect once', async () => {
      await fixture.database.query('CREATE TABLE order_history (n serial, order_id text, status text)');
      await withAmqp(server, async (channel) => {
        await channel.assertQueue('order-history');
        await channel.bindQueue('order-history', 'amq.topic', 'orders.*');
      });
      await startConsumer(fixture, { from: rabbitMq({ url: server.url, queue: 'order-history' }) }, [OrderHistory]);
      await rabbitBus.declare(server, 'orders');
      const proxy = await fixture.proxy(server);
      process.env.AMQP_URL = proxy.url;
      const app = await startDeliveriesApp(fixture.database.url, [OrdersBus], { sendTimeout: '20s', lease: '30s' });
      fixture.onCleanup(() => app.close());

      let isPublished = false;
      const confirming = proxy.freezeAfter((chunk, direction) => {
        isPublished ||= chunk.includes('placed');
        return isPublished && direction === 'server';
      });
      for (const status of ['placed', 'paid', 'shipped']) {
        await app.recorder.transaction((tx) => app.recorder.record(tx, orderChanged({ orderId: '7', status })));
      }
      await confirming;
      proxy.cut();
      proxy.thaw();
      const history = await until('the last is handled', async () => {
        const rows = await fixture.database.query<{ status: string }>('SELECT status FROM order_history ORDER BY n');
        return rows.at(-1)?.status === 'shipped' && rows.map(({ status }) => status);
      });
      expect(history).toEqual(['placed', 'paid', 'shipped']);
      const copies = await rabbitBus.take(server, 'orders');
      expect(copies.map(({ payload }) => payload.status)).toEqual(['placed', 'placed', 'paid', 'shipped']);
    });

    test('receives what Nest’s ClientProxy emits with its defaults', async () => {
      const client = ClientProxyFactory.create({
        transport: Transport.RMQ,
        options: { urls: [server.url], queue: 'cats' },
      });
      fixture.onCleanup(() => client.close());
      const record = new RmqRecordBuilder({ n: 2 }).setOptions({ messageId: 'm2', headers: { tenant: 'a' } }).build();
      await lastValueFrom(client.emit('cat.created', { n: 1 }));
      await lastValueFrom(client.emit('cat.created', { n: 1 }));
      await lastValueFrom(client.emit({ role: 'cats', cmd: 'feed' }, record));
      const consumer = await startConsumer(fixture, { from: rabbitMq({ url: server.url, queue: 'cats' }) });
      await consumer.payloads(3);
      expect(consumer.handled).toEqual([
        { id: expect.any(String), kind: 'cat.created', payload: { n: 1 } },
        { id: expect.any(String), kind: 'cat.created', payload: { n: 1 } },
        { id: 'm2', kind: '{"cmd":"feed","role":"cats"}', payload: { n: 2 }, headers: { tenant: 'a' } },
      ]);
    });

    test('selects an envelope around invalid JSON by its pattern', async () => {
      await withAmqp(server, async (channel) => {
        await channel.assertQueue('rates');
        channel.sendToQueue('rates', Buffer.from('{"pattern": "rate.eu.set", "data": {"rate": NaN}}'));
        await channel.checkQueue('rates');
      });
      const bodies: string[] = [];
      const rates = handlerOf(received('orders', 'rate.#', { parse: String }), { name: 'rates' }, (body) =>
        bodies.push(body.trim()),
      );
      await startConsumer(fixture, { from: rabbitMq({ url: server.url, queue: 'rates' }) }, [rates]);
      expect(await until('it is handled', () => bodies[0], 60_000)).toBe('{"rate": NaN}');
    });

    test('keeps large integers in an envelope, and follows the content type', async () => {
      const envelope = Buffer.from('{"pattern":"order.placed","data":{"id":700000000000000101}}');
      await withAmqp(server, async (channel) => {
        await channel.assertQueue('bodies');
        channel.sendToQueue('bodies', envelope);
        channel.sendToQueue('bodies', envelope, { type: 'order.placed', headers: { envelope: 'nest' } });
        channel.sendToQueue('bodies', Buffer.from('name=Zo%EB'), {
          contentType: 'application/x-www-form-urlencoded; charset=latin1',
        });
        await channel.waitForConfirms();
      });
      const consumer = await startConsumer(fixture, { from: rabbitMq({ url: server.url, queue: 'bodies' }) });
      expect(await consumer.payloads(3)).toEqual([
        { id: '700000000000000101' },
        { id: '700000000000000101' },
        { name: 'Zoë' },
      ]);
    });

    test('selects a message by its type or its routing key, and runs each handler once', async () => {
      const type = 'Shop.OrderPlaced, Shop';
      const kinds = {
        key: ['orders.placed'],
        wildcard: ['orders.*'],
        type: [type],
        both: ['orders.placed', type],
        queue: ['orders.typed'],
        other: ['orders.paid'],
      };
      const seen: string[] = [];
      const handlers = Object.entries(kinds).map(([name, list]) => {
        const selections = list.map((kind) => received<string>('orders', kind));
        return handlerOf(selections, { name }, (via, { message }) => seen.push(`${via} ${name} ${message!.kind}`));
      });
      await withAmqp(server, async (channel) => {
        await channel.assertQueue('orders.typed');
        await channel.bindQueue('orders.typed', 'amq.direct', 'orders.placed');
        channel.publish('amq.direct', 'orders.placed', Buffer.from('"exchange"'), { type });
        channel.sendToQueue('orders.typed', Buffer.from('"direct"'), { type: 'stock.changed' });
        channel.sendToQueue('orders.typed', Buffer.from('"last"'), { type: 'orders.paid' });
        await channel.waitForConfirms();
      });
      await startConsumer(fixture, { from: rabbitMq({ url: server.url, queue: 'orders.typed' }) }, handlers);
      await until('the last is handled', () => seen.includes('last other orders.paid'), 60_000);
      await fixture.ended();
      expect(seen.filter((line) => !line.startsWith('last')).toSorted()).toEqual([
        'direct queue orders.typed',
        `exchange both ${type}`,
        'exchange key orders.placed',
        `exchange type ${type}`,
        'exchange wildcard orders.placed',
      ]);
    });

    test.each<[string, object, number]>([
      ['empty', {}, 0],
      ['filled', {}, 2],
      ['aged', { 'x-max-age': '1D' }, 1],
      ['limited', { 'x-max-length-bytes': 10_000_000 }, 0],
    ])('refuses a queue of the type stream: %s', async (name, settings, count) => {
      const queue = `stream-${name}`;
      await withAmqp(server, async (channel) => {
        await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'stream', ...settings } });
        for (let n = 0; n < count; n += 1) channel.sendToQueue(queue, Buffer.from('{}'));
        await channel.waitForConfirms();
      });
      // This user may only read.
      const url = server.url.replace('app:', 'reader:');
      const consumer = await startConsumer(fixture, { from: rabbitMq({ url, queue }) });
      await until('it is refused', () => consumer.problems().length);
      expect(consumer.problems()).toEqual([expect.stringContaining(`has the queue "${queue}" as a stream`)]);
    });

    describe('a quorum queue with a delivery limit', () => {
      const rename = (from: string, to: string) =>
        fixture.database.query(`ALTER TABLE deliveries.${from} RENAME TO ${to}`);
      const isRefused = (lines: string[]) => lines.some((line) => line.includes('could not be verified or stored now'));

      /** Starts a consumer, and makes it hold the message 2 while the inbox can't store it. */
      async function holdMessage(queue: string) {
        const lines = watchLog(fixture);
        await withAmqp(server, async (channel) => {
          await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 1 } });
          await channel.bindQueue(queue, 'amq.topic', `${queue}.*`);
        });
        const send = (n: number) => rabbitBus.send(server, [{ destination: `${queue}.x`, id: queue + n, payload: n }]);
        const proxy = await fixture.proxy(server);
        const consume = () => startConsumer(fixture, { from: rabbitBus.source(proxy.url, queue) });
        const consumer = await consume();
        await send(1);
        await consumer.payloads(1);
        await fixture.ended();
        await rename('webhook_receipts', 'away');
        let renamedBack: Promise<unknown> | undefined;
        const endOutage = () => (renamedBack ??= rename('away', 'webhook_receipts'));
        fixture.onCleanup(endOutage);
        await send(2);
        await until('it holds the message', () => isRefused(lines));
        return { consumer, consume, proxy, lines, endOutage };
      }

      /** Waits until a consumer has taken the message again, or has left it in the queue. */
      const hasDecided = ({ problems }: { problems: () => string[] }, queue: string) =>
        until('it has decided', async () => {
          const { consumerCount } = await withAmqp(server, (channel) => channel.checkQueue(queue));
          return problems().join().includes("can't store") || (consumerCount > 0 && problems().length === 0);
        });

      test('keeps the message through restarts during an outage of the database', async () => {
        const { consumer, consume, endOutage } = await holdMessage('restarts');
        await consumer.app.close();
        for (let restart = 0; restart < 2; restart += 1) {
          const next = await consume();
          await hasDecided(next, 'restarts');
          await next.app.close();
        }
        await until('it is in the queue', () => rabbitBus.left(server, 'restarts'));
        await endOutage();
        expect(await (await consume()).payloads(1)).toEqual([2]);
      });

      test('keeps the message through lost connections during an outage of the database', async () => {
        const { consumer, proxy, endOutage } = await holdMessage('cuts');
        for (let cut = 0; cut < 2; cut += 1) {
          proxy.cut();
          await consumer.reports('is unreachable');
          await hasDecided(consumer, 'cuts');
        }
        await until('it is in the queue', () => rabbitBus.left(server, 'cuts'));
        await endOutage();
        expect(await consumer.payloads(2)).toEqual([1, 2]);
        expect(consumer.problems()).toEqual([]);
      });

      longTest(
        'keeps the message while processes take over from each other during an outage of the database',
        async () => {
          const { consumer, consume, endOutage } = await holdMessage('standby');
          const [second, third] = [await consume(), await consume()];
          await consumer.app.close();
          await second.reports("can't store");
          await second.app.close();
          await third.reports("can't store");
          await endOutage();
          expect(await third.payloads(1)).toEqual([2]);
        },
      );

      longTest('keeps the message after the consumer timeout, and does not call the broker unreachable', async () => {
        const setTimeouts = (timeoutMs: number, tickMs: number) =>
          server.control(
            'eval',
            `application:set_env([{rabbit, [{consumer_timeout, ${timeoutMs}}, {channel_tick_interval, ${tickMs}}]}]).`,
          );
        await setTimeouts(2_000, 200);
        fixture.onCleanup(() => setTimeouts(1_800_000, 60_000));
        const { consumer, lines, endOutage } = await holdMessage('timeouts');
        await until('the broker has taken it back', () => lines.some((line) => line.includes('are not received')));
        expect(lines.join()).not.toContain('unreachable');
        await consumer.reports("can't store");
        await endOutage();
        expect(await consumer.payloads(2)).toEqual([1, 2]);
      });
    });

    test('publishes to the single queue of a Nest microservice', async () => {
      const heard: unknown[] = [];
      @Controller()
      class Dogs {
        @EventPattern('dog.created')
        created(@Payload() data: unknown) {
          heard.push(data);
        }
      }
      const service = (await compileApp({ controllers: [Dogs] })).createNestMicroservice({
        transport: Transport.RMQ,
        options: { urls: [server.url], queue: 'dogs' },
      });
      fixture.onCleanup(() => service.close());
      await service.listen();
      await fixture.start(rabbitMq({ url: server.url, queue: 'dogs', envelope: 'nest' }));
      await fixture.publish([{ destination: 'dog.created', payload: { name: 'Rex' } }]);
      expect(await fixture.results()).toEqual(['succeeded']);
      expect(await until('it is heard', () => heard[0])).toEqual({ name: 'Rex' });
    });

    test('unwraps no payload of a channel that only looks like an envelope', async () => {
      await rabbitBus.declare(server, 'alike');
      await fixture.start(rabbitBus.broker(server.url), { run: ['bus'] });
      await fixture.publish([{ destination: 'alike.x', payload: { pattern: 'dots', data: 1 } }]);
      const consumer = await startConsumer(fixture, { from: rabbitBus.source(server.url, 'alike') });
      expect(await consumer.payloads(1)).toEqual([{ pattern: 'dots', data: 1 }]);
    });

    test.each<[string, object]>([
      ['classic-single', { 'x-single-active-consumer': true }],
      ['quorum', { 'x-queue-type': 'quorum' }],
      ...longOnly<[string, object]>(['quorum-single', { 'x-queue-type': 'quorum', 'x-single-active-consumer': true }]),
    ])('consumes the queue %s in one process at a time', async (queue, settings) => {
      const lines = watchLog(fixture);
      await withAmqp(server, async (channel) => {
        await channel.assertQueue(queue, { arguments: settings });
        await channel.bindQueue(queue, 'amq.topic', `${queue}.*`);
      });
      const send = (n: number) =>
        rabbitBus.send(server, [{ destination: `${queue}.x`, id: `${queue}${n}`, payload: n }]);
      const first = await startConsumer(fixture, { from: rabbitBus.source(server.url, queue) });
      await send(1);
      await first.payloads(1);
      const second = await startConsumer(fixture, { from: rabbitBus.source(server.url, queue) });
      await until('the second stands by', () => lines.some((line) => line.includes('has another consumer')));
      await first.app.close();
      await send(2);
      expect((await second.payloads(1)).at(-1)).toBe(2);
    });

    test('keeps a message in its queue if it may not set it aside', async () => {
      await rabbitBus.declare(server, 'kept');
      await rabbitBus.send(server, [{ destination: 'kept.x', id: 'kept', payload: 'x'.repeat(200) }]);
      const url = server.url.replace('app:', 'reader:');
      const consumer = await startConsumer(fixture, { from: rabbitBus.source(url, 'kept'), limit: 100 });
      await consumer.reports('"kept.invalid"');
      await consumer.app.close();
      expect(await until('it is back in the queue', () => rabbitBus.left(server, 'kept'))).toBe(1);
    });

    test('publishes persistent messages to a queue, in the envelope of @EventPattern', async () => {
      await rabbitBus.declare(server, 'nest');
      await fixture.start(rabbitMq({ url: server.url, envelope: 'nest' }));
      const [id] = await fixture.publish([{ destination: 'nest', payload: { data: 1 } }]);
      await fixture.ended();
      const [message] = await takeFromQueue(server, 'nest');
      expect(message!.properties).toMatchObject({ messageId: id, deliveryMode: 2, contentType: 'application/json' });
      expect(JSON.parse(message!.content.toString())).toEqual({ pattern: 'nest', data: { data: 1 } });
      expect(String(fromRabbitMq('orders', { getMessage: () => message! }).body)).toBe('{"data":1}');
    });

    test('refuses to convert a message without an id', async () => {
      await rabbitBus.declare(server, 'foreign');
      await withAmqp(server, (channel) => {
        channel.sendToQueue('foreign', Buffer.from('{}'));
        return channel.waitForConfirms();
      });
      const [message] = await takeFromQueue(server, 'foreign');
      expect(() => fromRabbitMq('orders', message!)).toThrow(InvalidBrokerMessageError);
    });

    test('pauses until the exchange exists', async () => {
      await rabbitBus.declare(server, 'exchanged');
      await fixture.start(rabbitMq({ url: server.url, exchange: 'later' }));
      await fixture.publish(numbered('x', 2));
      await fixture.pausedFor('rabbitmq_no_exchange');
      await fixture.app.operations.pause({ channel: 'bus' }, { actor: 'ada' });
      await withAmqp(server, async (channel) => {
        await channel.assertExchange('later', 'fanout');
        await channel.bindQueue('exchanged', 'later', '');
      });
      await fixture.pausedFor('operator');
      await fixture.app.operations.resume({ channel: 'bus' }, { actor: 'ada' });
      expect(await fixture.results()).toEqual(['succeeded', 'succeeded']);
    });

    test('takes a virtual host that does not exist for a rejected login', async () => {
      await fixture.start(rabbitMq({ url: `${server.url}/other` }));
      await fixture.publish(numbered('x', 1));
      await fixture.pausedFor('rabbitmq_login_rejected');
      expect(await fixture.database.query('SELECT FROM deliveries.delivery_attempts')).toEqual([]);
    });

    test('pauses during a memory alarm', async () => {
      await rabbitBus.declare(server, 'alarm');
      await server.control('set_vm_memory_high_watermark', '0');
      await fixture.start(rabbitBus.broker(server.url), { sendTimeout: '4s' });
      await fixture.publish(numbered('alarm.x', 2));
      await fixture.pausedFor('rabbitmq_blocked');
      await server.control('set_vm_memory_high_watermark', '0.4');
      expect(await fixture.results()).toEqual(['succeeded', 'succeeded']);
    });
  },
);
