import { context, trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { Obstacles } from 'nest-deliveries';
import { until } from '../../support/until';
import type { Bus } from '../../support/servers/buses';
import { testConsuming } from './consuming';
import { testOperators } from './operators';
import { numbered } from './publisher';
import type { BrokerFixture } from './fixture';
import { largestMessage, type Server, startLimit } from '../../support/servers/brokers';
import { isLongRun, longTest } from '../../support/long-run';

/** The tests that each broker must pass. */
export function testEveryBroker(bus: Bus, fixture: BrokerFixture, server: () => Server): void {
  const start = (url: string | string[] = server().url, options = {}) => fixture.start(bus.broker(url), options);

  test('publishes the payload with its id, ordering key and trace', async () => {
    const exporter = new InMemorySpanExporter();
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
    provider.register();
    fixture.onCleanup(async () => {
      await provider.shutdown();
      trace.disable();
      context.disable();
    });
    await bus.declare(server(), 'traced');
    await start();
    const draft = { destination: 'traced.paid', payload: { name: 'Zoë' }, orderingKey: ' order:1 %41\r\nü😀' };
    const [request, [id]] = await trace
      .getTracer('shop')
      .startActiveSpan('request', async (span) => [span.spanContext(), await fixture.publish([draft])] as const);
    expect(await fixture.results()).toEqual(['succeeded']);

    const span = exporter.getFinishedSpans().find(({ name }) => name === 'process bus')!;
    expect(span.links[0]!.context.spanId).toBe(request.spanId);
    expect(await bus.take(server(), 'traced')).toMatchObject([
      {
        consumed: { source: 'orders', id, kind: 'traced.paid', orderingKey: draft.orderingKey },
        payload: draft.payload,
        traceparent: `00-${span.spanContext().traceId}-${span.spanContext().spanId}-01`,
      },
    ]);
  });

  test('does not count a message that nothing takes as delivered', async () => {
    await bus.declare(server(), 'taken');
    await start();
    const destinations = ['taken.x', 'late.x', 'taken.x'];
    const [, id] = await fixture.publish(destinations.map((destination) => ({ destination, payload: {} })));
    expect(await fixture.results()).toEqual([
      'succeeded',
      bus.name === 'nats' ? 'no_stream' : 'unroutable',
      'succeeded',
    ]);

    await bus.declare(server(), 'late');
    await fixture.app.operations.retry(id!, { actor: 'ada' });
    await fixture.ended();
    expect(await bus.take(server(), 'late')).toMatchObject([{ consumed: { id } }]);
  });

  test('does not count a message that a full queue refuses as delivered', async () => {
    await bus.declare(server(), 'full', 1);
    await start();
    await fixture.publish(numbered('full.x', 1));
    await fixture.ended();
    const [id] = await fixture.publish(numbered('full.x', 1));
    expect(await fixture.results()).toEqual(['succeeded', 'rejected']);

    await bus.take(server(), 'full');
    await fixture.app.operations.retry(id!, { actor: 'ada' });
    await fixture.ended();
    expect(await bus.take(server(), 'full')).toMatchObject([{ consumed: { id } }]);
  });

  test('blames only the messages that are too large, forbidden or wrongly addressed', async () => {
    await bus.declare(server(), 'mixed');
    await start(server().url.replace('app:', 'limited:'));
    const good = { destination: 'mixed.allowed', payload: {} };
    const invalid = bus.name === 'nats' ? 'mixed.allowed reply' : 'ü'.repeat(128);
    await fixture.publish([
      good,
      { ...good, payload: 'x'.repeat(largestMessage) },
      good,
      { ...good, destination: 'mixed.secret' },
      good,
      { ...good, destination: invalid },
    ]);
    expect((await fixture.results()).join(' ')).toBe(
      'succeeded too_large succeeded access_refused succeeded invalid_destination',
    );
    expect(await fixture.app.operations.pauses()).toEqual([]);
  });

  test('pauses while the broker is down or rejects the login, and shows no password', async () => {
    const proxy = await fixture.proxy(server());
    proxy.refuse();
    await start(proxy.url.replace('s3cret', 'wr0ng'));
    await fixture.publish(numbered('any.x', 1));
    await fixture.pausedFor(`${bus.name}_unreachable`);
    proxy.accept();
    await fixture.pausedFor(`${bus.name}_login_rejected`);
    const { current } = fixture.app.module.get(Obstacles);
    expect(current.map(({ problem }) => problem)).toContain(
      `The broker ${bus.name} at 127.0.0.1:${proxy.port} rejects the login. Channel "bus" is paused.`,
    );
    expect(JSON.stringify(current)).not.toContain('wr0ng');
    expect(await fixture.database.query('SELECT FROM deliveries.delivery_attempts')).toEqual([]);
  });

  test('uses up no attempts while the broker hangs', async () => {
    await bus.declare(server(), 'hung');
    const proxy = await fixture.proxy(server());
    await start(proxy.url, { sendTimeout: '3s' });
    const frozen = proxy.freezeAfter((chunk) => chunk.includes('hung.x'));
    const ids = await fixture.publish(numbered('hung.x', 5));
    await frozen;
    await fixture.pausedFor(`${bus.name}_unreachable`);
    proxy.cut();
    proxy.thaw();
    expect(await fixture.ended()).toEqual(ids.map(() => ({ status: 'succeeded', attempts: 1, last_error: null })));
    expect(new Set((await bus.take(server(), 'hung')).map(({ consumed }) => consumed.id))).toEqual(new Set(ids));
  });

  test('tries the next URL of a list, and closes its connection at shutdown', async () => {
    await bus.declare(server(), 'listed');
    const [down, up] = [await fixture.proxy(server()), await fixture.proxy(server())];
    down.refuse();
    await start([down.url, up.url]);
    await fixture.publish(numbered('listed.x', 1));
    expect(await fixture.results()).toEqual(['succeeded']);
    expect(up.connections()).toBe(1);
    await fixture.app.close();
    await until('the connection is closed', () => up.connections() === 0);
  });

  // The queue keeps this order for every broker, so CI tests only one.
  const testOfOrder = bus.name === 'nats' ? test : longTest;

  testOfOrder(
    'keeps the order of first arrivals for each of 100 keys, with two processes and lost connections',
    async () => {
      await bus.declare(server(), 'ordered');
      const proxy = await fixture.proxy(server());
      const children = [1, 2].map(() => fixture.spawn(bus, { ...server(), url: proxy.url }));
      await start(proxy.url, { workers: 0 });
      await Promise.all(children.map(({ ready }) => ready));
      const keys = Array.from({ length: 100 }, (_, key) => `key ${key}`);
      const turns = [0, 1, 2, 3, 4, 5];
      const frozen = proxy.freezeAfter((chunk) => chunk.includes('{"n":2}'));
      for (const n of turns) {
        await fixture.publish(keys.map((orderingKey) => ({ destination: 'ordered.x', payload: { n }, orderingKey })));
      }
      await frozen;
      proxy.cut();
      proxy.thaw();
      await fixture.ended();

      const firsts = new Map(keys.map((key) => [key, new Set<number>()]));
      for (const { consumed, payload } of await bus.take(server(), 'ordered')) {
        firsts.get(consumed.orderingKey!)!.add(payload.n);
      }
      expect([...firsts.values()].map((numbers) => [...numbers])).toEqual(keys.map(() => turns));
      expect(children.map(({ published }) => published > 0)).toEqual([true, true]);
    },
  );

  // What operators see differs only in the broker's name.
  if (isLongRun || bus.name === 'nats') testOperators(bus, fixture, server);
  testConsuming(bus, fixture, server);

  const count = isLongRun ? 1_000 : 500;

  test(
    `loses nothing if the broker is killed during ${count} messages`,
    async () => {
      const result = await fixture.killDuring(bus, server(), count);
      expect(result).toEqual({ isInterrupted: true, atFirstAttempt: count, missing: [] });
    },
    2 * startLimit,
  );
}
