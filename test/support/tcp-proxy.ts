import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';

/** The sender of a chunk. */
export type Direction = 'client' | 'server';

/** A proxy whose connections can be cut, refused, frozen and delayed. */
export interface TcpProxy {
  /** Port on 127.0.0.1. */
  readonly port: number;
  /** Resets all current connections on both sides. */
  cut(): void;
  /** Resets new connections at once; current ones continue. */
  refuse(): void;
  /** Accepts new connections again. */
  accept(): void;
  /**
   * Simulates a black hole: no data passes in either direction and nothing is closed. New connections are accepted and
   * frozen too.
   */
  freeze(): void;
  /** Makes the current connections a black hole for good. New ones work. */
  silence(): void;
  /** Sends everything that was held back, in order, and continues. */
  thaw(): void;
  /** Delay of every chunk in each direction in ms. Default 0. */
  setLatency(milliseconds: number): void;
  /**
   * Freezes as soon as a chunk matches, which is held back too, and then resolves. The chunks of a connection arrive in
   * order but can be split anywhere, so match a short text. Only one call at a time.
   */
  freezeAfter(predicate: (chunk: Buffer, direction: Direction) => boolean): Promise<void>;
  /** Number of open client connections. */
  connections(): number;
  /** Resets all connections and stops listening. */
  close(): Promise<void>;
}

interface Gate {
  predicate: (chunk: Buffer, direction: Direction) => boolean;
  reached: () => void;
}

/** One direction of a connection. Steps run in order, when they are due and the proxy isn't frozen. */
interface Lane {
  push(step: () => void): void;
  drain(): void;
  isSilent?: boolean;
}

/** Starts a proxy on a free port of 127.0.0.1. */
export async function startTcpProxy(target: { host: string; port: number }): Promise<TcpProxy> {
  const sockets = new Set<Socket>();
  const clients = new Set<Socket>();
  const lanes = new Set<Lane>();
  let refusing = false;
  let frozen = false;
  let latency = 0;
  let gate: Gate | undefined;

  const lane = (): Lane => {
    const steps: { due: number; step: () => void }[] = [];
    const mayPass = () => !frozen && steps[0] !== undefined && steps[0].due <= performance.now();
    const drain = () => {
      while (mayPass()) steps.shift()?.step();
    };
    return {
      drain,
      push: (step) => {
        steps.push({ due: performance.now() + latency, step });
        // Timers may fire up to 1 ms early compared to `performance.now()`, so wait one more.
        if (latency > 0) setTimeout(drain, latency + 1);
        else drain();
      },
    };
  };

  const relay = (from: Socket, to: Socket, direction: Direction) => {
    const open = lane();
    const way: Lane = { ...open, push: (step) => void (way.isSilent || open.push(step)) };
    lanes.add(way);
    sockets.add(from);
    from.on('data', (chunk: Buffer) => {
      if (gate?.predicate(chunk, direction)) {
        frozen = true;
        gate.reached();
        gate = undefined;
      }
      way.push(() => void (to.destroyed || to.write(chunk)));
    });
    from.on('end', () => way.push(() => void (to.destroyed || to.end())));
    from.on('error', () => way.push(() => reset(to)));
    from.on('close', () => {
      sockets.delete(from);
      way.push(() => void lanes.delete(way));
    });
  };

  const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    if (refusing) {
      client.on('error', () => {});
      reset(client);
      return;
    }
    clients.add(client);
    client.on('close', () => void clients.delete(client));
    const upstream = connect({ ...target, allowHalfOpen: true, noDelay: true });
    relay(client, upstream, 'client');
    relay(upstream, client, 'server');
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');

  const cut = () => {
    for (const socket of sockets) reset(socket);
    lanes.clear();
  };
  const address = server.address();
  return {
    port: typeof address === 'object' && address ? address.port : 0,
    cut,
    refuse: () => void (refusing = true),
    accept: () => void (refusing = false),
    freeze: () => void (frozen = true),
    silence: () => lanes.forEach((way) => (way.isSilent = true)),
    thaw: () => {
      frozen = false;
      for (const way of lanes) way.drain();
    },
    setLatency: (milliseconds) => void (latency = milliseconds),
    freezeAfter: (predicate) => new Promise((reached) => void (gate = { predicate, reached })),
    connections: () => clients.size,
    close: async () => {
      cut();
      server.close();
      await once(server, 'close');
    },
  };
}

/**
 * Sends RST instead of FIN, like a crashed machine or a firewall. Sockets that are still connecting, or whose end was
 * already sent, can only be destroyed: libuv fails to reset the latter (EINVAL), and Node 20 would then wait for the
 * handle forever on exit, in a loop that uses a whole core.
 */
function reset(socket: Socket): void {
  if (socket.connecting || socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}
