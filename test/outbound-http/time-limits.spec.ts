import { OutboundHttp, outcomeOf, type OutboundOutcome } from 'nest-deliveries/outbound-http';
import { stopClock } from '../support/waits';
import { answerOk, startReceiver, type Accepted, type Receiver } from '../support/servers/raw-receiver';
import { timeOut } from './time-out';

const TOTAL = 1000;
const OK = 'HTTP/1.1 200 OK\r\n';

function drip({ socket }: Accepted, every: number, text: string): void {
  const timer = setInterval(() => socket.write(text), every);
  socket.once('close', () => clearInterval(timer));
}

function flood({ socket }: Accepted): void {
  const more = (): void => {
    while (!socket.destroyed && socket.write(`10000\r\n${'x'.repeat(65_536)}\r\n`));
    socket.once('drain', more);
  };
  more();
}

const hostile: Record<string, (connection: Accepted) => void> = {
  'accepts and never responds': () => undefined,
  'sends its headers one byte at a time': ({ socket }) => {
    const text = `${OK}x-long: ${'y'.repeat(1000)}`;
    let at = 0;
    const timer = setInterval(() => socket.write(text[at++] ?? 'y'), 200);
    socket.once('close', () => clearInterval(timer));
  },
  'sends its headers at once and its body one byte at a time': (connection) => {
    connection.socket.write(`${OK}transfer-encoding: chunked\r\n\r\n`);
    drip(connection, 500, '1\r\nx\r\n');
  },
  'never ends a chunked body, at full speed': (connection) => {
    connection.socket.write(`${OK}transfer-encoding: chunked\r\n\r\n`);
    flood(connection);
  },
  'sends 100 Continue and nothing more': ({ socket }) => socket.write('HTTP/1.1 100 Continue\r\n\r\n'),
  'sends 5 of 10 announced bytes': ({ socket }) => socket.write(`${OK}content-length: 10\r\n\r\nhello`),
};

/** Documented rule: the status line decides, so headers that arrive in time mean success. */
const expected: Record<string, OutboundOutcome> = {
  'accepts and never responds': { type: 'retry', kind: 'timeout:response' },
  'sends its headers one byte at a time': { type: 'retry', kind: 'timeout:response' },
  'sends its headers at once and its body one byte at a time': { type: 'succeeded' },
  'never ends a chunked body, at full speed': { type: 'succeeded' },
  'sends 100 Continue and nothing more': { type: 'retry', kind: 'timeout:response' },
  'sends 5 of 10 announced bytes': { type: 'succeeded' },
};

/** The client needn't wait for the time limit. */
const endsEarly = ['never ends a chunked body, at full speed'];

describe('the timeout includes the response body', () => {
  let http: OutboundHttp;
  const receivers: Receiver[] = [];

  beforeAll(() => {
    http = new OutboundHttp({ testMode: true, timeout: TOTAL, connectTimeout: TOTAL });
  });

  afterEach(() => void jest.useRealTimers());

  afterAll(() => {
    http.close();
    for (const started of receivers) {
      started.close();
    }
  });

  async function receiver(onRequest: (connection: Accepted) => void): Promise<Receiver> {
    const started = await startReceiver(onRequest);
    receivers.push(started);
    return started;
  }

  const post = ({ origin }: Receiver) => http.post(origin, { body: '{}' });

  it.each(Object.entries(hostile))(
    'ends the attempt in time, with the documented outcome and a closed socket, if the receiver %s',
    async (name, behaviour) => {
      const target = await receiver(behaviour);
      stopClock();
      const [result] = endsEarly.includes(name) ? [await post(target)] : await timeOut(post, [target], TOTAL);
      expect(outcomeOf(result!)).toEqual(expected[name]);
      await Promise.all(target.accepted.map(({ closed }) => closed));
    },
  );

  it.each([
    [299, 3, ''],
    [300, 3, 'hel'],
    [500, undefined, ''],
  ])('waits 1 s for an ignored body, and with status %i and keepOfFailure %p keeps %j', async (status, keep, kept) => {
    const target = await receiver(({ socket }) =>
      socket.write(`HTTP/1.1 ${status} A\r\ncontent-length: 9\r\n\r\nhello`),
    );
    const options = { ignoreBody: true, keepOfFailure: keep, timeout: 60_000 };
    const results = await timeOut(({ origin }) => http.post(origin, options), [target], 1_000);
    expect(results).toMatchObject([{ status, body: Buffer.from(kept), truncated: true }]);
  });

  it('two slow receivers do not keep two workers from sending to twenty healthy ones', async () => {
    const stuck = await receiver(hostile['sends its headers at once and its body one byte at a time'] ?? answerOk);
    const silent = await receiver(() => undefined);
    const healthy = await receiver(answerOk);
    for (let round = 0; round < 2; round += 1) {
      await timeOut(post, [stuck, silent], TOTAL);
    }
    stopClock();
    for (let round = 0; round < 10; round += 1) {
      await Promise.all([post(healthy), post(healthy)]);
    }
    const requests = healthy.accepted.reduce((sum, { received }) => sum + received.split('POST ').length - 1, 0);
    expect(requests).toBe(20);
  });
});
