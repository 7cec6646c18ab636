import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { EnvHttpProxyAgent, getGlobalDispatcher, request, setGlobalDispatcher } from 'undici';
import {
  checkHeaders,
  InvalidRequestError,
  OutboundHttp,
  outcomeOf,
  type RequestOptions,
} from 'nest-deliveries/outbound-http';
import { version } from '../../package.json';
import { withEnvironment } from '../support/with-environment';
import { listen } from '../support/servers/listen';
import { answerOk, startReceiver, type Receiver } from '../support/servers/raw-receiver';

describe('sends requests only to the destination', () => {
  let http: OutboundHttp;
  let canary: Server;
  let canaryPort: number;
  let strays = 0;
  let target: Receiver | undefined;

  beforeAll(async () => {
    http = new OutboundHttp({ testMode: true, timeout: 10_000 });
    canary = createServer((socket) => {
      strays++;
      socket.destroy();
    });
    canaryPort = await listen(canary);
  });

  afterEach(() => {
    target?.close();
    target = undefined;
  });

  afterAll(() => {
    http.close();
    canary.close();
  });

  describe.each([301, 302, 303, 307, 308])('with a %i redirect', (status) => {
    it.each([
      ['to a loopback address', () => `http://127.0.0.1:${canaryPort}/`],
      ['to a loopback address, with credentials', () => `https://user:secret@127.0.0.1:${canaryPort}/`],
      ['to a loopback address without a scheme', () => `//127.0.0.1:${canaryPort}/`],
      ['to another host', () => 'https://other.example.test/'],
      ['to itself', (port: number) => `http://127.0.0.1:${port}/`],
      ['to a path', () => '/elsewhere'],
    ])('%s', async (_where, location) => {
      const { port, accepted } = (target = await startReceiver(({ socket }) => {
        const headers = [`location: ${location(port)}`, `refresh: 0;url=${location(port)}`, 'content-length: 0'];
        socket.write(`HTTP/1.1 ${status} Moved\r\n${headers.join('\r\n')}\r\n\r\n`);
      }));
      const result = await http.post(`http://127.0.0.1:${port}/hook`, {
        headers: { authorization: 'Bearer secret' },
        body: '{}',
      });
      expect(result).toMatchObject({ type: 'responded', status });
      // Only the status, because the receiver wrote the location.
      expect(outcomeOf(result)).toEqual({ type: 'failed', kind: String(status) });
      expect(strays).toBe(0);
      expect(accepted).toHaveLength(1);
      expect(accepted[0]?.received.match(/POST/g)).toHaveLength(1);
    });
  });

  it('with proxies in the environment', async () => {
    let caught = 0;
    const trap = createServer((socket) => {
      caught++;
      socket.destroy();
    });
    const proxy = `http://127.0.0.1:${await listen(trap)}`;
    const names = ['HTTP_PROXY', 'HTTPS_PROXY', 'http_proxy', 'https_proxy', 'ALL_PROXY'];
    const variables = Object.fromEntries(names.map((name) => [name, proxy]));
    target = await startReceiver(answerOk);
    const url = `${target.origin}/hook`;
    await withEnvironment(
      { ...variables, NODE_USE_ENV_PROXY: '1', NO_PROXY: undefined, no_proxy: undefined },
      async () => {
        const dispatcher = getGlobalDispatcher();
        // Newer versions of Node do this on startup if NODE_USE_ENV_PROXY is set.
        const agent = new EnvHttpProxyAgent();
        setGlobalDispatcher(agent);
        const fresh = new OutboundHttp({ testMode: true, timeout: 10_000 });
        try {
          expect(await fresh.post(url)).toMatchObject({ type: 'responded', status: 200 });
          expect((await fresh.post('https://127.0.0.1:1/')).type).toBe('unreachable');
          expect(caught).toBe(0);
          // Check that the trap works: a plain request uses the proxy.
          request(url).catch(() => undefined);
          await once(trap, 'connection');
        } finally {
          fresh.close();
          setGlobalDispatcher(dispatcher);
          void agent.destroy();
          trap.close();
        }
      },
    );
    expect(target.accepted[0]?.received).toMatch(/^POST \/hook HTTP/);
    expect(target.accepted).toHaveLength(1);
  });
});

describe('a request', () => {
  let target: Receiver;
  let http: OutboundHttp;

  beforeAll(async () => {
    target = await startReceiver(answerOk);
    http = new OutboundHttp({ testMode: true });
  });

  afterAll(() => {
    http.close();
    target.close();
  });

  it.each([
    [{ Host: 'internal.example.test' }, 'FORBIDDEN_HEADER'],
    [{ host: 'x' }, 'FORBIDDEN_HEADER'],
    [{ 'Content-Length': '0' }, 'FORBIDDEN_HEADER'],
    [{ 'transfer-encoding': 'chunked' }, 'FORBIDDEN_HEADER'],
    [{ connection: 'close' }, 'FORBIDDEN_HEADER'],
    [{ 'Proxy-Authorization': 'Basic eDp5' }, 'FORBIDDEN_HEADER'],
    [{ 'Keep-Alive': 'x' }, 'FORBIDDEN_HEADER'],
    [{ 'Proxy-Connection': 'x' }, 'FORBIDDEN_HEADER'],
    [{ Upgrade: 'x' }, 'FORBIDDEN_HEADER'],
    [{ 'HTTP2-Settings': 'x' }, 'FORBIDDEN_HEADER'],
    [{ TE: 'x' }, 'FORBIDDEN_HEADER'],
    [{ Trailer: 'x' }, 'FORBIDDEN_HEADER'],
    [{ Expect: '100-continue' }, 'FORBIDDEN_HEADER'],
    [{ 'x-a': 'b\r\nx-injected: c' }, 'INVALID_HEADER'],
    [{ 'x-a': 'b\x7f' }, 'INVALID_HEADER'],
    [{ 'x-a': 'b\n' }, 'INVALID_HEADER'],
    [{ 'x-a': 'b\0' }, 'INVALID_HEADER'],
    [{ 'x-a': 'grün' }, 'INVALID_HEADER'],
    [{ 'x-a\r\nx-b': 'c' }, 'INVALID_HEADER'],
    [{ 'x a': 'c' }, 'INVALID_HEADER'],
    [{ '': 'c' }, 'INVALID_HEADER'],
    [{ ':path': '/' }, 'INVALID_HEADER'],
    [{ 'X-A': 'b', 'x-a': 'c' }, 'INVALID_HEADER'],
  ])('with an invalid header fails immediately with an error code and is not sent: %j', async (headers, code) => {
    const result = await http.post(target.origin, { headers, body: '{}' });
    expect(result).toEqual({ type: 'invalid', code, message: expect.stringMatching(/^Cannot send: .*; .+\.$/) });
    expect(outcomeOf(result)).toEqual({ type: 'failed', kind: code });
    expect(() => checkHeaders(headers)).toThrow(InvalidRequestError);
    expect(target.accepted).toHaveLength(0);
  });

  it('never has header values in its errors, because they could be secrets', async () => {
    const result = await http.post(target.origin, { headers: { authorization: 'Bearer sësame' } });
    expect(JSON.stringify(result)).not.toContain('same');
  });

  it.each([
    ['INVALID_METHOD', { method: 'CONNECT' }],
    ['INVALID_BODY', { method: 'POST', body: { a: 1 } }],
    ['INVALID_PROFILE', { method: 'POST', profile: 'lax' }],
    ['INVALID_TIMEOUT', { method: 'POST', timeout: 0 }],
    ['INVALID_TIMEOUT', { method: 'POST', connectTimeout: '2h' }],
    ['INVALID_TIMEOUT', { method: 'POST', resolveTimeout: 3_600_001 }],
    ['INVALID_METHOD', { method: 'OPTIONS' }],
  ])('with an invalid option fails immediately with %s: %j', async (code, options) => {
    expect(await http.request(target.origin, options as RequestOptions)).toMatchObject({ type: 'invalid', code });
    expect(target.accepted).toHaveLength(0);
  });

  it('is sent unchanged if it is valid', async () => {
    const headers = { 'Webhook-Signature': 'v1,abc=', 'x-tab': 'a\tb', 'content-type': 'application/json' };
    expect(await http.post(`${target.origin}/a?b=c`, { headers, body: Buffer.from('{"ü":1}') })).toMatchObject({
      status: 200,
    });
    const received = target.accepted[0]?.received ?? '';
    expect(received).toContain('Webhook-Signature: v1,abc=\r\n');
    expect(received).toContain('x-tab: a\tb\r\n');
    expect(received).toContain('content-length: 8\r\n');
    expect(received).not.toMatch(/accept-encoding/i);
    expect(received).toMatch(/\r\n\r\n\{"Ã¼":1\}$/);
  });

  it.each(['GET', 'HEAD', 'PUT', 'PATCH', 'DELETE'] as const)('can have the method %s', async (method) => {
    const result = await http.request(target.origin, { method, timeout: '1h', headers: { "!#$%&'*+.^_`|~": '' } });
    expect(result).toMatchObject({ status: 200 });
  });

  it('has the User-Agent of the request, or else of the client, or else of the package', async () => {
    const own = new OutboundHttp({
      testMode: true,
      userAgent: 'shop/2.0 (+https://shop.example)',
      keepAlive: { maxIdle: 0 },
    });
    const before = target.accepted.length;
    await new OutboundHttp({ testMode: true, keepAlive: { maxIdle: 0 } }).post(target.origin);
    await own.post(target.origin);
    await own.post(target.origin, { headers: { 'User-Agent': 'one/1' } });
    const sent = target.accepted.slice(before).map(({ received }) => received.match(/^user-agent: .*$/gim));
    expect(sent).toEqual([
      [`user-agent: nest-deliveries/${version}`],
      ['user-agent: shop/2.0 (+https://shop.example)'],
      ['User-Agent: one/1'],
    ]);
  });
});
