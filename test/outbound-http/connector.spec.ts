import { createServer, type Server } from 'node:net';
import { createSecureContext } from 'node:tls';
import type { Destination } from '../../libs/outbound-http/src/address-policy/read-destination';
import {
  Connection,
  type ConnectorContext,
  openConnection,
  type Route,
  UncheckedRemoteError,
} from '../../libs/outbound-http/src/request/connection';
import { TlsSessions } from '../../libs/outbound-http/src/request/tls-sessions';
import { exchange } from '../../libs/outbound-http/src/request/exchange';
import { Deadline } from '../../libs/outbound-http/src/request/deadline';

describe('the second check of the remote address', () => {
  let server: Server;
  let port = 0;
  let received = 0;
  const context: ConnectorContext = { secureContext: createSecureContext(), sessions: new TlsSessions() };

  beforeAll(async () => {
    server = createServer((socket) => {
      socket.on('data', (data) => {
        received += data.length;
      });
      socket.on('error', () => undefined);
    });
    await new Promise<void>((resolve) => {
      server.listen(0, '127.0.0.1', resolve);
    });
    const address = server.address();
    port = typeof address === 'object' && address ? address.port : 0;
  });

  afterAll(() => server.close());

  // Linux and macOS connect 0.0.0.0 to loopback, so the socket's remote address differs from the dialled one.
  function route(deadline: Deadline): Route {
    const destination: Destination = {
      protocol: 'http:',
      origin: `http://0.0.0.0:${port}`,
      hostname: '0.0.0.0',
      port,
      path: '/',
      literal: true,
    };
    return { destination, addresses: [{ address: '0.0.0.0', canonical: '0.0.0.0' }], deadline };
  }

  it('closes a socket that reached an unchecked address', async () => {
    const deadline = new Deadline({ timeout: 3_600_000, connectTimeout: 3_600_000 });
    const error = await new Promise((resolve) => {
      openConnection(route(deadline), context, resolve);
    });
    deadline.release();
    expect(error).toBeInstanceOf(UncheckedRemoteError);
    expect(error).toMatchObject({ remote: '127.0.0.1' });
  });

  it('refuses the attempt and sends nothing', async () => {
    const deadline = new Deadline({ timeout: 3_600_000, connectTimeout: 3_600_000 });
    const connection = new Connection(`http://0.0.0.0:${port}`, context, 1000);
    connection.assign(route(deadline));
    const { result } = await exchange(connection, { method: 'POST', headers: [], body: 'secret' }, deadline, {});
    deadline.release();
    connection.destroy();
    expect(result).toEqual({ type: 'refused', reason: 'unchecked-remote-address' });
    expect(received).toBe(0);
  });

  it('doesn’t open connections outside an attempt', async () => {
    const connection = new Connection(`http://127.0.0.1:${port}`, context, 1000);
    const error = await new Promise((resolve) =>
      connection.client.dispatch(
        { path: '/', method: 'GET' },
        { onRequestStart() {}, onResponseError: (_, each) => resolve(each) },
      ),
    );
    expect(error).toMatchObject({ message: expect.stringContaining('outside an attempt') });
    connection.destroy();
  });
});
