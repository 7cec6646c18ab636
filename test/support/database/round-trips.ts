import { connect, createServer, type Socket } from 'node:net';
import { listen } from '../servers/listen';

/** What has passed the proxy while some work ran, and the result of that work. */
interface Traffic<T> {
  readonly count: number;
  readonly result: T;
  readonly sent: string;
  readonly receivedBytes: number;
}

/** A proxy in front of PostgreSQL that counts how often clients wait for an answer. */
export interface RoundTrips {
  readonly url: string;
  of<T>(work: () => Promise<T>): Promise<Traffic<T>>;
  close(): void;
}

export async function countRoundTrips(databaseUrl: string): Promise<RoundTrips> {
  const url = new URL(databaseUrl);
  const target = { host: url.hostname, port: Number(url.port) };
  const sockets: Socket[] = [];
  let count = 0;
  let sent = '';
  let receivedBytes = 0;
  const server = createServer((client) => {
    const database = connect(target);
    let isWaiting = false;
    client.on('data', (chunk: Buffer) => {
      isWaiting = true;
      sent += chunk.toString('latin1');
    });
    database.on('data', (chunk: Buffer) => {
      receivedBytes += chunk.length;
      if (isWaiting) count += 1;
      isWaiting = false;
    });
    for (const socket of [client, database]) sockets.push(socket.setNoDelay().on('error', () => undefined));
    client.pipe(database).pipe(client);
  });
  url.host = `127.0.0.1:${await listen(server)}`;
  return {
    url: url.toString(),
    async of(work) {
      const before = count;
      sent = '';
      receivedBytes = 0;
      const result = await work();
      return { count: count - before, result, sent, receivedBytes };
    },
    close() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}
