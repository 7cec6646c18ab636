import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startRawRelay } from '../../email/support/raw-relay';

export type Servers = Awaited<ReturnType<typeof startServers>>;

/**
 * A relay and a receiver. The shared test receiver would load undici's index, and so set the globals that this test
 * looks for.
 */
export async function startServers() {
  const relay = await startRawRelay();
  const receiver = createServer((request, response) => request.resume().on('end', () => response.writeHead(204).end()));
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  return {
    relayUrl: `smtp://127.0.0.1:${relay.port}`,
    receiverUrl: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`,
    close: () => relay.close().then(() => void receiver.close()),
  };
}
