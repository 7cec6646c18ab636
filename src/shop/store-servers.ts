import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../free-port';
import type { OrderEventType } from '../webhooks/event-types';
import { type StoreEndpoint, storeEndpoints, unavailable } from './stores';

/** The stores' server uses this port if it is free, because the URLs of endpoints are stored. */
const preferredPort = 4_200;

const endpointsByPath = new Map(storeEndpoints.map((endpoint) => [endpoint.path, endpoint]));

/** The servers of all stores: one HTTP server on this machine, with a path for each endpoint. */
export class StoreServers {
  private readonly down = new Set<string>();
  private readonly listeners: ((tenant: string, status: number) => void)[] = [];

  private constructor(private readonly server: Server) {}

  static async start(): Promise<StoreServers> {
    const server = createServer();
    const servers = new StoreServers(server);
    server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      // The sender may have stopped.
      response.on('error', () => undefined);
      servers.handle(request, response).catch(() => response.destroy());
    });
    server.listen(await freePort(preferredPort), '127.0.0.1');
    await once(server, 'listening');
    return servers;
  }

  urlOf({ path }: StoreEndpoint): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}${path}`;
  }

  isDown(tenant: string): boolean {
    return this.down.has(tenant);
  }

  /** A store that is down answers 503. */
  setDown(tenant: string, down: boolean): void {
    if (down) this.down.add(tenant);
    else this.down.delete(tenant);
  }

  /** Calls the listener for each answered request. */
  onAnswer(listener: (tenant: string, status: number) => void): void {
    this.listeners.push(listener);
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const endpoint = endpointsByPath.get(request.url ?? '');
    if (!endpoint) return void response.writeHead(404).end('No such store or endpoint');
    const { type } = (await json(request)) as { type: OrderEventType };
    const { status, delayMs, headers, body } = this.isDown(endpoint.tenant) ? unavailable() : endpoint.reply(type);
    await sleep(delayMs, undefined, { ref: false });
    for (const listener of this.listeners) listener(endpoint.tenant, status);
    response.writeHead(status, headers).end(body);
  }
}
