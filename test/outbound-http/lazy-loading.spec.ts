import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { OutboundHttp } from 'nest-deliveries/outbound-http';
import 'nest-deliveries/webhooks';

const mockLoad = jest.fn();
jest.mock('undici/lib/dispatcher/client.js', () => {
  mockLoad();
  return jest.requireActual('undici/lib/dispatcher/client.js');
});

it('loads undici at the first request, before its time limits start', async () => {
  const server = createServer((_request, response) => response.writeHead(204).end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const http = new OutboundHttp({ testMode: true });
  const timers = jest.spyOn(globalThis, 'setTimeout');
  try {
    expect(http.checkDestination(url)).toEqual({ allowed: true });
    expect(mockLoad).not.toHaveBeenCalled();
    expect(await http.post(url, { timeout: '60s', connectTimeout: '60s' })).toMatchObject({ status: 204 });
    expect(mockLoad.mock.invocationCallOrder[0]).toBeLessThan(timers.mock.invocationCallOrder[0]!);
  } finally {
    timers.mockRestore();
    http.close();
    server.close();
  }
});
