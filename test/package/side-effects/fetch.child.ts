import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { OutboundHttp } from 'nest-deliveries/outbound-http';

// Sends a webhook before the process has used `fetch`, and prints what the application's own request does afterwards.

const dispatchers = () =>
  Object.getOwnPropertySymbols(globalThis)
    .filter(({ description }) => description?.startsWith('undici.globalDispatcher'))
    .map((key) => Reflect.get(globalThis, key));

async function main() {
  const server = createServer((request, response) => request.resume().on('end', () => response.writeHead(204).end()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  if (process.argv[2] === 'own dispatcher') {
    const undici = require('undici');
    undici.setGlobalDispatcher(new undici.Agent());
  }
  const before = dispatchers();
  const http = new OutboundHttp({ testMode: true });
  const webhook = await http.post(url, { body: '{}' });
  const after = dispatchers();
  const isUnchanged = after.length === before.length && after.every((each, index) => each === before[index]);
  const headers = before.length > 0 ? undefined : { 'Content-Length': '2' };
  const own = await fetch(url, { method: 'POST', headers, body: '{}' }).then(
    ({ status }) => status,
    (error) => error.cause?.message,
  );
  process.stdout.write(JSON.stringify({ webhook: webhook.type, own, isUnchanged }), () => process.exit());
}

void main();
