import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { OutboundHttp, outcomeOf, type OutboundResult } from 'nest-deliveries/outbound-http';
import { createTestCa, type TestCa } from '../support/certificates';
import { memoryInUse } from '../support/memory';
import { spawnTs } from '../support/ts-child';
import { withEnvironment } from '../support/with-environment';
import { listen } from '../support/servers/listen';
import {
  answerOk,
  startReceiver,
  type Accepted,
  type Receiver,
  type ReceiverOptions,
} from '../support/servers/raw-receiver';
import { timeOut } from './time-out';

const TOTAL = 600;
const CONNECT = 300;
const HEAD = 'HTTP/1.1 200 OK\r\n';

describe('an attempt ends in time, with the right result and a closed socket, if the receiver', () => {
  let ca: TestCa;
  let http: OutboundHttp;
  const receivers: Receiver[] = [];

  beforeAll(async () => {
    ca = await createTestCa();
    // An attempt that waits for these limits fails its test.
    http = new OutboundHttp({ testMode: { ca: ca.certificate }, timeout: '1h', connectTimeout: '1h' });
  });

  afterEach(() => {
    for (const started of receivers.splice(0)) {
      started.close();
    }
  });

  afterAll(() => http.close());

  async function receiver(onRequest: (connection: Accepted) => void, options?: ReceiverOptions): Promise<Receiver> {
    const started = await startReceiver(onRequest, options);
    receivers.push(started);
    return started;
  }

  const post = (url: string) => http.post(url, { body: '{}' });
  const postBriefly = (url: string) => http.post(url, { body: '{}', timeout: TOTAL, connectTimeout: CONNECT });

  /** Sends one request and waits until the receiver has seen all its connections close. */
  async function attempt(onRequest: (connection: Accepted) => void, send = post): Promise<OutboundResult> {
    const target = await receiver(onRequest);
    const result = await send(target.origin);
    expect(target.accepted).toHaveLength(1);
    await Promise.all(target.accepted.map(({ closed }) => closed));
    return result;
  }

  /** Like `attempt`, for a receiver that keeps the client waiting until its time limit. */
  const slowAttempt = (onRequest: (connection: Accepted) => void): Promise<OutboundResult> =>
    attempt(onRequest, async (url) => (await timeOut(() => postBriefly(url), receivers, TOTAL))[0]!);

  /** Writes repeatedly until the socket is closed. */
  function drip({ socket }: Accepted, every: number, text: string): void {
    const timer = setInterval(() => socket.write(text), every);
    socket.once('close', () => clearInterval(timer));
  }

  describe('is silent or slow:', () => {
    it('accepts the connection and sends nothing', async () => {
      expect(await slowAttempt(() => undefined)).toEqual({ type: 'timedOut', phase: 'response' });
    });

    it('accepts a TLS connection and never completes the handshake', async () => {
      const target = await receiver(() => undefined);
      const results = await timeOut(({ port }) => postBriefly(`https://127.0.0.1:${port}/`), [target], CONNECT);
      expect(results).toEqual([{ type: 'timedOut', phase: 'connect' }]);
      await target.accepted[0]?.closed;
    });

    it('sends headers one by one without end', async () => {
      const result = await slowAttempt((connection) => {
        connection.socket.write(HEAD);
        drip(connection, 50, 'x-more: y\r\n');
      });
      expect(result).toEqual({ type: 'timedOut', phase: 'response' });
    });

    it('sends a slow body, after the status has already decided the outcome', async () => {
      const result = await slowAttempt((connection) => {
        connection.socket.write(`${HEAD}content-length: 1000000\r\n\r\n`);
        drip(connection, 50, 'x');
      });
      expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true });
      expect(result.type === 'responded' && result.body.toString()).toMatch(/^x{1,20}$/);
      expect(outcomeOf(result)).toEqual({ type: 'succeeded' });
    });

    it('sends a slow body with an error status, which decides the outcome, too', async () => {
      const result = await slowAttempt((connection) => {
        connection.socket.write('HTTP/1.1 503 Busy\r\nretry-after: 7\r\ntransfer-encoding: chunked\r\n\r\n');
        drip(connection, 50, '1\r\nx\r\n');
      });
      expect(outcomeOf(result)).toEqual({ type: 'retry', kind: '503', retryAfter: '7' });
    });

    it('sends early hints without end and no response', async () => {
      const result = await slowAttempt((connection) =>
        drip(connection, 50, 'HTTP/1.1 103 Early Hints\r\nlink: </x>\r\n\r\n'),
      );
      expect(result).toEqual({ type: 'timedOut', phase: 'response' });
    });

    it('sends 100 Continue and nothing more', async () => {
      const result = await slowAttempt(({ socket }) => socket.write('HTTP/1.1 100 Continue\r\n\r\n'));
      expect(outcomeOf(result)).toEqual({ type: 'retry', kind: 'timeout:response' });
    });
  });

  describe('sends too much:', () => {
    /** Writes as fast as the client reads and returns the number of bytes written. */
    function flood(socket: Socket, chunk: Buffer, times: number): Promise<number> {
      return new Promise((resolve) => {
        let written = 0;
        const more = (): void => {
          while (written < times && !socket.destroyed) {
            written++;
            if (!socket.write(chunk)) {
              socket.once('drain', more);
              return;
            }
          }
        };
        socket.once('close', () => resolve(written * chunk.length));
        more();
      });
    }

    const MEGABYTE = Buffer.alloc(1024 * 1024, 'x');

    it('a chunked body without end', async () => {
      const result = await attempt(({ socket }) => {
        socket.write(`${HEAD}transfer-encoding: chunked\r\n\r\n`);
        void flood(socket, Buffer.from(`100000\r\n${MEGABYTE.toString('latin1')}\r\n`), 100_000);
      });
      expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true });
      expect(result.type === 'responded' && result.body).toHaveLength(64 * 1024);
    });

    it('1 GB, of which only 64 KiB are read and buffered', async () => {
      let offered: Promise<number> | undefined;
      const before = process.memoryUsage().rss;
      const result = await attempt(({ socket }) => {
        socket.write(`${HEAD}content-length: ${1024 ** 3}\r\n\r\n`);
        offered = flood(socket, MEGABYTE, 1024);
      });
      expect(process.memoryUsage().rss - before).toBeLessThan(50 * 1024 ** 2);
      expect(result).toMatchObject({ type: 'responded', truncated: true });
      expect(result.type === 'responded' && result.body).toHaveLength(64 * 1024);
      // Only what fits into the kernel's buffers, far less than was available.
      expect(await offered).toBeLessThan(64 * 1024 ** 2);
    });

    it('a gzip bomb, which is never unpacked', async () => {
      const bomb = gzipSync(Buffer.alloc(50 * 1024 ** 2));
      const before = process.memoryUsage().rss;
      const target = await receiver(({ socket }) => {
        socket.write(`${HEAD}content-encoding: gzip\r\ncontent-length: ${bomb.length}\r\n\r\n`);
        socket.write(bomb);
      });
      const result = await post(target.origin);
      expect(result.type === 'responded' && result.body.equals(bomb.subarray(0, 64 * 1024))).toBe(true);
      expect(process.memoryUsage().rss - before).toBeLessThan(50 * 1024 ** 2);
    });

    it('headers without end', async () => {
      const result = await attempt(({ socket }) => {
        socket.write(HEAD);
        void flood(socket, Buffer.from(`x-filler: ${'y'.repeat(1000)}\r\n`), 100_000);
      });
      expect(result).toEqual({ type: 'unreachable', kind: 'response-too-large' });
    });

    it('endless parts of a response, which block neither memory nor the event loop for other requests', async () => {
      const child = spawnTs('test/outbound-http/endless.child.ts', {
        stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      });
      try {
        const [ports] = (await once(child, 'message')) as [Record<string, number>];
        const other = await receiver(answerOk);
        const flooded = async (): Promise<Record<string, unknown>> => {
          const posts = Object.entries(ports).map(async ([name, port]) => {
            const outcome = outcomeOf(await post(`http://127.0.0.1:${port}/`));
            return [name, 'kind' in outcome ? outcome.kind : outcome.type];
          });
          return Object.fromEntries(await Promise.all(posts));
        };
        // The first requests include compiling the parser.
        const kinds = await flooded();
        const before = memoryInUse();
        const delay = monitorEventLoopDelay({ resolution: 5 });
        delay.enable();
        const floods = Promise.all([flooded(), flooded(), flooded()]);
        for (let sent = 0; sent < 200; sent++) {
          const answered = await post(other.origin);
          expect(answered).toMatchObject({ type: 'responded', status: 200 });
          await sleep(10);
        }
        await floods;
        delay.disable();
        expect(memoryInUse() - before).toBeLessThan(10 * 1024 ** 2);
        expect(delay.percentile(50) / 1e6).toBeLessThan(50);
        expect(kinds).toEqual({
          'status line': 'response-too-large',
          'early hints': 'response-too-large',
          headers: 'response-too-large',
          // The status arrived before the endless part.
          'one-byte chunks': 'succeeded',
          trailers: 'succeeded',
        });
      } finally {
        child.kill();
      }
    });

    it('counts the size of each response separately on a reused connection', async () => {
      const target = await receiver((connection) => answerOk(connection, 'x'.repeat(50_000)));
      for (let sent = 0; sent < 10; sent++) {
        expect(await post(target.origin)).toMatchObject({ type: 'responded', truncated: false });
      }
      expect(target.accepted).toHaveLength(1);
    });

    it.each([
      [64 * 1024 - 1, false],
      [64 * 1024, false],
      [64 * 1024 + 1, true],
    ])('a body of %i bytes: truncated is %s', async (length, truncated) => {
      const target = await receiver(({ socket }) => {
        socket.write(`${HEAD}content-length: ${length}\r\n\r\n`);
        socket.write(Buffer.alloc(length, 'x'));
      });
      const result = await post(target.origin);
      expect(result).toMatchObject({ type: 'responded', truncated });
      expect(result.type === 'responded' && result.body).toHaveLength(Math.min(length, 64 * 1024));
    });
  });

  describe('breaks off:', () => {
    it('sends 5 of 10 announced bytes and closes', async () => {
      const result = await attempt(({ socket }) => socket.end(`${HEAD}content-length: 10\r\n\r\nhello`));
      expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true, body: Buffer.from('hello') });
    });

    it('sends 5 of 10 announced bytes and waits', async () => {
      const result = await slowAttempt(({ socket }) => socket.write(`${HEAD}content-length: 10\r\n\r\nhello`));
      expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true, body: Buffer.from('hello') });
    });

    it('refuses the connection', async () => {
      const server = createServer();
      const port = await listen(server);
      server.close();
      await once(server, 'close');
      expect(await post(`http://127.0.0.1:${port}/`)).toEqual({ type: 'unreachable', kind: 'ECONNREFUSED' });
    });

    it('resets the connection right after accepting it', async () => {
      const server = createServer((socket) => socket.resetAndDestroy());
      const port = await listen(server);
      const result = await post(`https://127.0.0.1:${port}/`);
      expect(result).toEqual({ type: 'unreachable', kind: 'ECONNRESET' });
      server.close();
    });

    it('resets the connection after the request', async () => {
      expect(await attempt(({ socket }) => socket.resetAndDestroy())).toEqual({
        type: 'unreachable',
        kind: 'ECONNRESET',
      });
    });

    it('closes the connection after the request', async () => {
      const result = await attempt(({ socket }) => socket.end());
      expect(result).toEqual({ type: 'unreachable', kind: 'connection-closed' });
    });

    it.each(['end', 'destroy'] as const)('closes a TLS connection after the request with %s()', async (how) => {
      const target = await receiver(({ socket }) => socket[how](), { tls: await ca.issue({ hosts: ['127.0.0.1'] }) });
      const result = await post(target.origin);
      expect(result).toEqual({ type: 'unreachable', kind: 'connection-closed' });
      await target.accepted[0]?.closed;
    });

    it('resets the connection within the headers', async () => {
      const result = await attempt(({ socket }) => socket.write(`${HEAD}x-a: b\r\n`, () => socket.resetAndDestroy()));
      // Depends on whether the reset overtakes the preceding bytes.
      expect(result).toEqual({ type: 'unreachable', kind: expect.stringMatching(/^(ECONNRESET|connection-closed)$/) });
    });

    it('resets the connection within the body', async () => {
      const result = await attempt(({ socket }) => {
        socket.write(`${HEAD}content-length: 10\r\n\r\nhello`, () => setTimeout(() => socket.resetAndDestroy(), 50));
      });
      expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true });
    });

    it.each([
      ['something other than HTTP', 'SSH-2.0-OpenSSH_9.6\r\n\r\n'],
      ['two content lengths', `${HEAD}content-length: 5\r\ncontent-length: 6\r\n\r\nhello!`],
      ['both a content length and chunks', `${HEAD}content-length: 5\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n`],
      ['a protocol switch', 'HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: upgrade\r\n\r\n'],
    ])('sends %s', async (_what, text) => {
      const result = await attempt(({ socket }) => socket.write(text));
      expect(result.type).toBe('unreachable');
      expect(outcomeOf(result).type).toBe('retry');
    });

    it('sends headers named like object members', async () => {
      const result = await attempt(({ socket }) =>
        socket.end(
          `${HEAD}__proto__: a\r\n__proto__: b\r\nconstructor: c\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`,
        ),
      );
      expect(result).toMatchObject({ type: 'responded', status: 200 });
      expect(Object.getPrototypeOf(result.type === 'responded' && result.headers)).toBe(Object.prototype);
    });
  });

  describe('has an invalid certificate:', () => {
    async function kindOf(
      tls: { certificate: string; key: string },
      url = (port: number) => `https://127.0.0.1:${port}/`,
    ) {
      const target = await receiver(() => undefined, { tls });
      const result = await post(url(target.port));
      // No request was sent.
      expect(target.accepted.map(({ received }) => received).join('')).toBe('');
      expect(outcomeOf(result).type).toBe('retry');
      return result;
    }

    it('from an unknown authority', async () => {
      const stranger = await createTestCa();
      const result = await kindOf(await stranger.issue({ hosts: ['127.0.0.1'] }));
      expect(result).toEqual({ type: 'unreachable', kind: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' });
    });

    it('that has expired', async () => {
      const yesterday = new Date(Date.now() - 24 * 3600_000);
      const result = await kindOf(await ca.issue({ hosts: ['127.0.0.1'], notAfter: yesterday, notBefore: yesterday }));
      expect(result).toEqual({ type: 'unreachable', kind: 'CERT_HAS_EXPIRED' });
    });

    it('for another host', async () => {
      const result = await kindOf(await ca.issue({ hosts: ['127.0.0.2', 'localhost'] }));
      expect(result).toEqual({ type: 'unreachable', kind: 'ERR_TLS_CERT_ALTNAME_INVALID' });
    });

    it('from an unknown authority, with NODE_TLS_REJECT_UNAUTHORIZED=0', async () => {
      const stranger = await createTestCa();
      const tls = await stranger.issue({ hosts: ['127.0.0.1'] });
      const result = await withEnvironment({ NODE_TLS_REJECT_UNAUTHORIZED: '0' }, async () => await kindOf(tls));
      expect(result).toEqual({ type: 'unreachable', kind: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' });
    });
  });

  it('removes its timers and its listener from the caller’s signal', async () => {
    const target = await receiver(({ socket }) => socket.end(`${HEAD}content-length: 0\r\n\r\n`));
    const controller = new AbortController();
    const listeners: string[] = [];
    const { signal } = controller;
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    jest.spyOn(signal, 'addEventListener').mockImplementation((...call: Parameters<typeof add>) => {
      listeners.push(`+${call[0]}`);
      add(...call);
    });
    jest.spyOn(signal, 'removeEventListener').mockImplementation((...call: Parameters<typeof remove>) => {
      listeners.push(`-${call[0]}`);
      remove(...call);
    });
    await http.post(target.origin, { signal });
    expect(listeners).toEqual(['+abort', '-abort']);
  });

  it('ends immediately when the caller aborts, before or during the request', async () => {
    const controller = new AbortController();
    const target = await receiver(() => controller.abort());
    const aborted = { type: 'unreachable', kind: 'aborted' };
    expect(await http.post(target.origin, { signal: controller.signal })).toEqual(aborted);
    await target.accepted[0]?.closed;
    expect(await http.post(target.origin, { signal: controller.signal })).toEqual(aborted);
    expect(target.accepted).toHaveLength(1);
  });

  it('with `ignoreBody`, discards the body, and reuses the connection unless the body was long', async () => {
    const responses = [
      'content-length: 0\r\n\r\n',
      'content-length: 2\r\n\r\nOK',
      'content-length: 99999\r\n\r\nnoise',
    ];
    const target = await receiver(({ socket }) => socket.write(`${HEAD}${responses.shift()}`));
    const options = { body: '{}', ignoreBody: true };
    const empty = { type: 'responded', status: 200, body: Buffer.alloc(0), truncated: false };
    expect(await http.post(target.origin, options)).toMatchObject(empty);
    expect(await http.post(target.origin, options)).toMatchObject(empty);
    expect(await http.post(target.origin, options)).toMatchObject({ ...empty, truncated: true });
    expect(target.accepted).toHaveLength(1);
    await target.accepted[0]?.closed;
  });

  it.each([
    ['never ends', 'content-length: 2\r\n\r\nO'],
    ['is endless', `transfer-encoding: chunked\r\n\r\n${'1\r\nx\r\n'.repeat(70_000)}`],
  ])('with `ignoreBody`, does not wait for a body that %s', async (_what, response) => {
    const target = await receiver(({ socket }) => socket.write(`${HEAD}${response}`));
    const result = await http.post(target.origin, { body: '{}', ignoreBody: true });
    expect(result).toMatchObject({ type: 'responded', status: 200, truncated: true });
    await target.accepted[0]?.closed;
  });
});
