// Time limits, and answers that are hard to get from a real server. The clients are stubs, so nothing connects.
import { EventEmitter } from 'node:events';
import * as streams from '@nats-io/jetstream';
import * as nats from '@nats-io/transport-node';
import * as amqplib from 'amqplib';
import { failed, postponed, retry } from 'nest-deliveries';
import { type Broker, jetStream, rabbitMq } from 'nest-deliveries/brokers';
import { Publisher } from '../../libs/brokers/src/channel/publisher';
import { type MessageSink, messageSourceOf } from '../../libs/queue/src';
import { stopClock } from '../support/waits';

jest.mock('amqplib', () => ({ connect: jest.fn() }));
jest.mock('@nats-io/transport-node', () => ({ ...jest.requireActual('@nats-io/transport-node'), connect: jest.fn() }));
jest.mock('@nats-io/jetstream', () => {
  return { ...jest.requireActual('@nats-io/jetstream'), jetstream: jest.fn(), jetstreamManager: jest.fn() };
});

const message = { id: 'm1', destination: 'a.b', body: '1', orderingKey: null, headers: {}, createdAt: new Date(1_999) };
const never = () => new Promise<never>(() => undefined);
const done = async () => undefined;

beforeEach(stopClock);
afterEach(() => void jest.useRealTimers().resetAllMocks());

/** Expects the next call of the mock after exactly this time. */
async function expectCallAfter(ms: number, mock: jest.Mock): Promise<void> {
  await jest.advanceTimersByTimeAsync(ms - 1);
  const before = mock.mock.calls.length;
  await jest.advanceTimersByTimeAsync(1);
  expect(mock).toHaveBeenCalledTimes(before + 1);
}

const consume = (broker: Broker, take: MessageSink['take']) =>
  messageSourceOf(broker)!({
    signal: new AbortController().signal,
    connected: () => undefined,
    canStore: async () => true,
    take,
  });

it('checks a silent broker after half the attempt, pauses 10 s later, and then checks each second', async () => {
  const check = jest.fn(never);
  const pause = jest.fn(done);
  const broker = { name: 'own', address: 'here', publish: never, check, close: done };
  const publisher = new Publisher('bus', broker, { pause } as never, { report: done } as never);
  const attempt = { remaining: () => 60_000, signal: new AbortController().signal };
  const outcome = publisher.send(message as never, attempt as never, {});
  await expectCallAfter(30_000, check);
  await expectCallAfter(10_000, pause);
  await expectCallAfter(1_000, check);
  expect(await outcome).toEqual(postponed(1_000));
});

describe('JetStream', () => {
  const apiError = (code: number) => new streams.JetStreamApiError({ code: 400, err_code: code, description: '' });
  const [publish, next, info, add] = [jest.fn(), jest.fn(), jest.fn(), jest.fn()];
  const url = 'nats://127.0.0.1';
  const source = () => jetStream({ url, stream: 'orders', consumer: 'inbox' });

  beforeEach(() => {
    jest.mocked(nats.connect).mockResolvedValue({ closed: never, isClosed: () => false, close: done } as never);
    const consumers = { getConsumerFromInfo: () => ({ next }) };
    jest.mocked(streams.jetstream).mockReturnValue({ publish, consumers } as never);
    jest.mocked(streams.jetstreamManager).mockResolvedValue({
      getAccountInfo: async () => ({ storage: 1, memory: 1 }),
      consumers: { info, add },
      streams: { info: async () => ({ config: { retention: 'interest' } }) },
    } as never);
  });

  it.each([
    ['tls://a%40b:c%2Fd@127.0.0.1', { tls: {}, user: 'a@b', pass: 'c/d' }],
    ['nats://t%2F1@127.0.0.1', { token: 't/1' }],
  ])('takes TLS and the login from %s, and leaves reconnecting to the channel', async (login, options) => {
    await jetStream({ url: login, connection: { reconnect: true } }).check();
    expect(nats.connect).toHaveBeenCalledWith(expect.objectContaining({ ...options, reconnect: false }));
  });

  it.each(['$SYS.REQ', 'a\0b', 'a.', '>.a'])('refuses the subject %j', async (destination) => {
    expect(await jetStream({ url }).publish({ ...message, destination }, 1)).toEqual(failed('invalid_destination'));
  });

  it.each([
    [10054, failed('too_large')],
    [10060, retry(10060)],
  ])('blames the message for error %i', async (code, outcome) => {
    publish.mockRejectedValue(apiError(code));
    expect(await jetStream({ url }).publish(message, 1)).toEqual(outcome);
  });

  it.each([10002, 10023, 10028, 10047])('is blocked for 30 s after error %i, if no storage is freed', async (code) => {
    const broker = jetStream({ url });
    publish.mockRejectedValue(apiError(code));
    await expect(broker.publish(message, 1)).rejects.toMatchObject({ problem: 'blocked' });
    jest.advanceTimersByTime(29_999);
    await expect(broker.check()).rejects.toMatchObject({ problem: 'blocked' });
    jest.advanceTimersByTime(1);
    await expect(broker.check()).resolves.toBeUndefined();
  });

  it('creates a missing consumer at once, but a deleted one only after 5 s, and refuses a push consumer', async () => {
    const broker = source();
    info.mockRejectedValue(apiError(10014));
    add.mockResolvedValue({ config: { deliver_subject: 'push' } });
    expect(await consume(broker, done)).toMatchObject({ state: expect.stringContaining('no pull consumer') });
    await consume(broker, done);
    jest.advanceTimersByTime(4_999);
    await consume(broker, done);
    expect(add.mock.calls).toMatchObject([['orders', { max_ack_pending: 1, ack_wait: 10_000_000_000 }]]);
    jest.advanceTimersByTime(1);
    await consume(broker, done);
    expect(add).toHaveBeenCalledTimes(2);
  });

  it("reports progress thrice per ack_wait, and sets a message aside without the server's headers", async () => {
    const headers = nats.headers();
    for (const name of ['Nats-Msg-Id', 'Nats-Expected-Stream', 'tenant']) headers.set(name, 'a');
    const working = jest.fn();
    info.mockResolvedValue({ config: { max_ack_pending: 1, ack_wait: 6e9 } });
    next.mockResolvedValue({ subject: 'a.b', headers, working });
    void consume(source(), (_message, setAside) => setAside().then(never));
    await expectCallAfter(2_000, working);
    expect(next).toHaveBeenCalledWith({ expires: 3_000 });
    expect(publish.mock.calls[0][2].headers.keys()).toEqual(['Nats-Msg-Id', 'tenant', 'original-subject']);
  });
});

describe('RabbitMQ', () => {
  const [publish, prefetch, subscribe] = [jest.fn(), jest.fn(), jest.fn()];
  const broker = (query = '') => rabbitMq({ url: `amqps://127.0.0.1${query}`, queue: 'orders' });

  beforeEach(() => {
    const checkQueue = async () => ({ consumerCount: subscribe.mock.calls.length });
    const methods = { publish, prefetch, consume: subscribe, checkQueue };
    const open = async () => Object.assign(new EventEmitter(), methods);
    jest
      .mocked(amqplib.connect)
      .mockResolvedValue({ on: done, createChannel: open, createConfirmChannel: open } as never);
    publish.mockImplementation((_exchange, _key, _content, _properties, confirm) => confirm());
  });

  it('is unreachable after 5 s without an answer', async () => {
    jest.mocked(amqplib.connect).mockImplementation(never);
    const rejected = jest.fn();
    broker().check().catch(rejected);
    await expectCallAfter(5_000, rejected);
    expect(rejected.mock.lastCall).toMatchObject([{ problem: 'unreachable' }]);
  });

  it('sends a destination of 255 bytes as the type, and the time in whole seconds', async () => {
    await broker().publish({ ...message, destination: 'x'.repeat(255) }, 1);
    expect(publish.mock.lastCall[3]).toMatchObject({ type: 'x'.repeat(255), timestamp: 1 });
  });

  it.each([
    ['', '10'],
    ['?heartbeat=60', '60'],
  ])('with the query %j, consumes alone, one message at a time, with a heartbeat of %s s', async (query, seconds) => {
    void consume(broker(query), done);
    await jest.advanceTimersByTimeAsync(0);
    expect(jest.mocked(amqplib.connect).mock.lastCall?.[0]).toContain(`heartbeat=${seconds}&`);
    expect([prefetch.mock.lastCall, subscribe.mock.lastCall[2]]).toEqual([[1], { exclusive: true }]);
  });

  it('sets a message aside without what would make the broker delete, refuse or copy it', async () => {
    const properties = { messageId: 'm1', expiration: '1', userId: 'ada', headers: { CC: ['a'], BCC: ['b'], n: 1 } };
    const arriving = { content: Buffer.from('1'), fields: { routingKey: 'a.b' }, properties };
    subscribe.mockImplementation((_queue, arrive) => arrive(arriving));
    void consume(broker(), (_message, setAside) => setAside().then(never));
    await jest.advanceTimersByTimeAsync(0);
    const headers = { n: 1, 'original-routing-key': 'a.b' };
    expect(publish.mock.lastCall[3]).toEqual({ messageId: 'm1', headers, persistent: true, mandatory: true });
  });
});
