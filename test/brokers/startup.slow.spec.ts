import { EventEmitter } from 'node:events';
import { ScheduleModule } from '@nestjs/schedule';
import type * as Amqplib from 'amqplib';
import { DeliveriesModule, succeeded } from 'nest-deliveries';
import type * as Brokers from 'nest-deliveries/brokers';
import { type Broker, BrokerOptionsError, jetStream, rabbitMq } from 'nest-deliveries/brokers';
import { startApp } from '../support/deliveries-app';
import { startConsumer } from './support/consumer';
import { busChannel, numbered } from './support/publisher';
import { BrokerFixture } from './support/fixture';

const fixture = new BrokerFixture();

const own: Broker = {
  name: 'a_name_of_32_characters_at_most_',
  address: 'here',
  publish: () => Promise.resolve(succeeded()),
  check: () => Promise.resolve(),
  close: () => Promise.resolve(),
};

/** The methods of the clients that a user may pass. */
class ClientRedis {
  emit(): void {}
  close(): void {}
  protected publish(): void {}
}
class NatsConnectionImpl {
  publish(): void {}
  close(): void {}
}
class ChannelModel extends EventEmitter {}

describe.each([ClientRedis, NatsConnectionImpl, ChannelModel])('a transport without confirmations: %p', (Client) => {
  const explanation = new RegExp(
    `got a client \\(${Client.name}\\).*only succeed when the broker confirms.*Use rabbitMq`,
  );

  test('stops the start with an explanation', async () => {
    await expect(fixture.start(new Client() as never)).rejects.toThrow(explanation);
  });

  test('is refused in place of options', () => {
    for (const make of [rabbitMq, jetStream]) expect(() => make(new Client() as never)).toThrow(explanation);
  });
});

test.each([
  [undefined, 'OrdersBus must pass a broker to super(): an object with the methods publish, check and close.'],
  [{ url: 'amqp://127.0.0.1' }, 'Write super(rabbitMq({ url }))'],
  [{ ...own, name: 'My Kafka' }, 'the name of its broker must be 1 to 32 of a-z 0-9 _'],
  [{ ...own, name: 'a'.repeat(33) }, 'the name of its broker'],
  [{ ...own, name: '0mq' }, 'the name of its broker'],
])('stops the start if a channel is given %j', async (broker, message) => {
  await expect(fixture.start(broker as never)).rejects.toThrow(message);
});

test('stops the start if a factory creates the channel', async () => {
  const Channel = busChannel(() => own);
  const starting = startApp({
    imports: [
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ connection: { connectionString: fixture.database.url }, metrics: false }),
    ],
    providers: [{ provide: Channel, useFactory: () => new Channel() }],
  });
  await expect(starting).rejects.toThrow('list the class itself in the providers');
});

test.each([
  [
    rabbitMq,
    { url: undefined },
    'rabbitMq(): url must be a URL that starts with amqp:// or amqps://, or a list of them; got undefined',
  ],
  [rabbitMq, { url: 'http://app:s3cret@127.0.0.1' }, 'url must be a URL'],
  [rabbitMq, { url: 'app:s3cret@127.0.0.1' }, 'url must be a URL'],
  [rabbitMq, { url: 'amqp://app:1/s3cret@127.0.0.1' }, 'percent-encode'],
  [rabbitMq, { url: '' }, 'url must be a URL'],
  [jetStream, { url: '' }, 'url must be a URL'],
  [jetStream, { url: undefined }, 'url must be a URL'],
  [jetStream, { url: 'nats://127.0.0.1', stream: '', consumer: 'c' }, 'stream must be a name'],
  [rabbitMq, { url: [] }, 'url must be a URL'],
  [rabbitMq, 'amqp://app:s3cret@127.0.0.1', 'options must be an object'],
  [rabbitMq, { url: 'amqp://127.0.0.1', exchnage: 'orders' }, 'the nearest is "exchange"'],
  [rabbitMq, { url: 'amqp://127.0.0.1', exchange: 'ü'.repeat(128) }, 'exchange must be a name of at most 255 bytes'],
  [rabbitMq, { url: 'amqp://127.0.0.1', exchange: 'a', queue: 'b' }, 'either exchange or queue'],
  [rabbitMq, { url: 'amqp://127.0.0.1', queue: '' }, 'queue must be a name'],
  [rabbitMq, { url: 'amqp://127.0.0.1', queue: 'a'.repeat(248) }, 'queue must be a name'],
  [rabbitMq, { url: 'amqp://app:1#s3cret@127.0.0.1' }, 'percent-encode'],
  [rabbitMq, { url: 'amqp://app:1?s3cret@127.0.0.1' }, 'percent-encode'],
  [jetStream, { url: 'nats://127.0.0.1', stream: 'a' }, 'stream and consumer together'],
  [jetStream, { url: 'nats://127.0.0.1', stream: 'a.b', consumer: 'c' }, 'stream must be a name'],
  [rabbitMq, { url: 'amqp://127.0.0.1', envelope: true }, 'envelope must be one of'],
  [
    jetStream,
    { url: ['nats://127.0.0.1', 'amqp://s3cret@127.0.0.1'] },
    'jetStream(): url must be a URL that starts with nats://',
  ],
  [jetStream, { url: 'nats://127.0.0.1:1,nats://127.0.0.1:2' }, 'or a list of them'],
  [jetStream, { url: 'nats://127.0.0.1', connection: 's3cret' }, 'connection must be an object'],
])('%p refuses %j without showing a password', (make, options, message) => {
  const attempt = (): Broker => make(options as never);
  expect(attempt).toThrow(BrokerOptionsError);
  expect(attempt).toThrow(message);
  expect(attempt).not.toThrow('s3cret');
});

test.each([rabbitMq({ url: 'amqp://127.0.0.1' }), own, 'amqp://app:s3cret@127.0.0.1'])(
  'stops the start if from has nothing to consume (%#)',
  async (from) => {
    const starting = startConsumer(fixture, { from: from as Broker });
    await expect(starting).rejects.toThrow(/from must be rabbitMq\(\{ url, queue \}\).*got (an object|text)\./);
  },
);

/** RabbitMQ 4.1 and later close the socket if a client asks for frames under 8,192 bytes, as amqplib did before 0.10.7. */
test('asks for large frames, regardless of the default of amqplib', async () => {
  const urls: string[] = [];
  const connect = jest.spyOn(require('amqplib') as typeof Amqplib, 'connect').mockImplementation((url) => {
    urls.push(url as string);
    return Promise.reject(new Error('read ECONNRESET'));
  });
  fixture.onCleanup(async () => connect.mockRestore());
  await fixture.start(rabbitMq({ url: 'amqp://127.0.0.1/shop?heartbeat=5' }));
  await fixture.publish(numbered('x', 1));
  await fixture.pausedFor('rabbitmq_unreachable');
  expect(urls[0]).toBe('amqp://127.0.0.1/shop?heartbeat=5&frameMax=131072');
});

test('names the package that is missing', () => {
  jest.isolateModules(() => {
    for (const name of ['amqplib', '@nats-io/transport-node']) {
      jest.doMock(name, () => {
        throw Object.assign(new Error('Cannot find module'), { code: 'MODULE_NOT_FOUND' });
      });
    }
    const brokers = require('nest-deliveries/brokers') as typeof Brokers;
    expect(() => brokers.rabbitMq({ url: 'amqp://127.0.0.1' })).toThrow('Run "npm install amqplib".');
    expect(() => brokers.jetStream({ url: 'nats://127.0.0.1' })).toThrow(
      'Run "npm install @nats-io/transport-node @nats-io/jetstream".',
    );
  });
});
