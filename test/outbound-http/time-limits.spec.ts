import { setImmediate as nextTurn } from 'node:timers/promises';
import { OutboundHttp, outcomeOf, type OutboundOutcome } from 'nest-deliveries/outbound-http';
import { answerOk, startReceiver, type Accepted, type Receiver } from './receiver';

const TOTAL = 1000;
/** In ms. */
const SLACK = 20;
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

describe('the timeout includes the response body [BL-049]', () => {
  let http: OutboundHttp;
  const receivers: Receiver[] = [];

  beforeAll(() => {
    http = new OutboundHttp({ testMode: true, timeout: TOTAL, connectTimeout: TOTAL });
  });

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

  /**
   * Lateness is judged by a timer instead of the clock: a busy machine delays it as much as the client's, and keeps
   * their order.
   */
  async function timed({ origin }: Receiver) {
    let isLate = false;
    const start = performance.now();
    const posted = http.post(origin, { body: '{}' });
    const timer = setTimeout(() => void nextTurn().then(() => (isLate = true)), TOTAL + SLACK);
    const outcome = outcomeOf(await posted);
    clearTimeout(timer);
    return { outcome, isLate, took: performance.now() - start };
  }

  it('ends every attempt in time, with the documented outcome and a closed socket [HTTP-8]', async () => {
    await Promise.all(
      Object.entries(hostile).map(async ([name, behaviour]) => {
        const target = await receiver(behaviour);
        const { outcome, isLate, took } = await timed(target);
        expect({ name, outcome, isLate }).toEqual({ name, outcome: expected[name], isLate: false });
        expect(took).toBeGreaterThanOrEqual(endsEarly.includes(name) ? 0 : TOTAL - SLACK);
        await Promise.all(target.accepted.map(({ closed }) => closed));
      }),
    );
  });

  it('two slow receivers do not keep two workers from sending to twenty healthy ones', async () => {
    const stuck = await receiver(hostile['sends its headers at once and its body one byte at a time'] ?? answerOk);
    const silent = await receiver(() => undefined);
    const healthy = await receiver(answerOk);
    const queue = [stuck, silent, stuck, silent, ...Array.from({ length: 20 }, () => healthy)];
    const late: boolean[] = [];
    const worker = async (): Promise<void> => {
      for (let next = queue.shift(); next; next = queue.shift()) {
        late.push((await timed(next)).isLate);
      }
    };
    await Promise.all([worker(), worker()]);
    expect(late).toEqual(Array(24).fill(false));
    const requests = healthy.accepted.reduce((sum, { received }) => sum + received.split('POST ').length - 1, 0);
    expect(requests).toBe(20);
  });
});
