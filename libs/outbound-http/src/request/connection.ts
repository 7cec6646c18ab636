// The client has its own connector instead of undici's with a `lookup` hook. The hook is never called for IP literals.
// It also leaves the choice of addresses to Node, which abandons each address but the last after 250 ms, so only the
// last address of a distant receiver would be reached. Our connector keeps trying all addresses in parallel.
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type SecureContext } from 'node:tls';
import type { Client } from 'undici';
import type { CheckedAddress } from '../resolve';
import { canonicalText, readAddress } from '../address-policy/address';
import type { Destination } from '../address-policy/read-destination';
import { withoutBaggage } from './baggage';
import type { Deadline } from './deadline';
import { revealPaths } from './hidden-path';
import { loadUndiciClient } from './load-undici';
import { ResponseHeadRepairer } from './response-head';
import type { TlsSessions } from './tls-sessions';

/**
 * How long to wait for a TCP connection before trying the next address in parallel (RFC 8305 section 5). The earlier
 * attempt continues, so distant receivers with two addresses are still reached.
 */
const nextAddressDelayMs = 250;

/** Receives the connected TCP socket, or the first error if no address accepted a connection. */
type DialCallback = (error: NodeJS.ErrnoException | undefined, socket?: Socket) => void;

/**
 * Opens a TCP connection to the first address that accepts one. Tries them in order: the next one after a failure, or
 * in parallel after 250 ms without an answer. Addresses are literals, so there is no further DNS lookup.
 *
 * @returns a function that cancels: it destroys all open and opening sockets, and `done` is no longer called
 */
function dial(addresses: readonly CheckedAddress[], port: number, done: DialCallback): () => void {
  const opening = new Set<Socket>();
  let nextIndex = 0;
  let firstError: NodeJS.ErrnoException | undefined;
  let nextAddressTimer: NodeJS.Timeout | undefined;
  let isFinished = false;

  const finish = (): void => {
    isFinished = true;
    clearTimeout(nextAddressTimer);
    for (const socket of opening) {
      socket.destroy();
    }
  };

  const tryNext = (): void => {
    clearTimeout(nextAddressTimer);
    const target = addresses[nextIndex++];
    if (!target) {
      return;
    }
    const socket = connect({ host: target.address, port, noDelay: true, keepAlive: true });
    opening.add(socket);
    socket.once('connect', () => {
      opening.delete(socket);
      socket.removeAllListeners('error');
      finish();
      done(undefined, socket);
    });
    socket.on('error', (error) => {
      opening.delete(socket);
      firstError ??= error;
      if (isFinished) {
        return;
      }
      if (nextIndex < addresses.length) {
        tryNext();
      } else if (opening.size === 0) {
        finish();
        done(firstError);
      }
    });
    if (nextIndex < addresses.length) {
      nextAddressTimer = setTimeout(tryNext, nextAddressDelayMs);
    }
  };

  tryNext();
  return finish;
}

/** What an attempt needs to connect: its destination, the addresses that it has checked, and its deadline. */
export interface Route {
  destination: Destination;
  addresses: readonly CheckedAddress[];
  deadline: Deadline;
  /** Is awaited once the socket is open, before the request is written. It never rejects. */
  beforeSend?: (() => Promise<void>) | undefined;
}

/** An open socket that is ready for HTTP, with its verified remote address. */
interface ConnectedSocket {
  socket: Socket;
  /** Canonical text of the address that the socket is connected to. */
  remote: string;
}

/** The socket is connected to an address that was not checked. */
export class UncheckedRemoteError extends Error {
  readonly code = 'UNCHECKED_REMOTE';
  constructor(readonly remote: string) {
    super('The connection leads to an address that was not checked.');
  }
}

/** The TLS state that all connections of a client share: the trusted certificates and the resumable sessions. */
export interface ConnectorContext {
  secureContext: SecureContext;
  sessions: TlsSessions;
}

/** Receives the socket once it is ready for HTTP, or the error of the TCP connection or TLS handshake. */
type ConnectCallback = (error: Error | undefined, connected?: ConnectedSocket) => void;

/**
 * Connects to one of a route's addresses. Checks the socket's remote address before sending any data, then starts TLS
 * with the host's name for SNI and certificate checks.
 *
 * @returns a function that cancels: it destroys the sockets, and `done` is no longer called
 */
export function openConnection(route: Route, context: ConnectorContext, done: ConnectCallback): () => void {
  const { destination, addresses } = route;
  let cancel = dial(addresses, destination.port, (error, socket) => {
    if (!socket) {
      done(error);
      return;
    }
    const remote = canonicalRemoteAddress(socket);
    if (!addresses.some(({ canonical }) => canonical === remote)) {
      socket.on('error', () => undefined).destroy();
      done(new UncheckedRemoteError(remote));
      return;
    }
    if (destination.protocol === 'http:') {
      done(undefined, { socket, remote });
      return;
    }
    cancel = startTls(socket, destination, context, (failure, secured) => {
      done(failure, secured && { socket: secured, remote });
    });
  });
  return () => cancel();
}

/**
 * Performs the TLS handshake on a TCP socket, and resumes a cached session if there is one.
 *
 * @returns a function that cancels: it destroys the socket, and `done` is no longer called
 */
function startTls(
  tcp: Socket,
  { hostname, literal, origin }: Destination,
  { secureContext, sessions }: ConnectorContext,
  done: (error: Error | undefined, socket?: Socket) => void,
): () => void {
  // The TLS socket reports errors of the TCP socket.
  tcp.on('error', () => undefined);
  const socket = connectTls({
    socket: tcp,
    host: hostname,
    // RFC 6066 section 3: no SNI for literals. The certificate is still checked against `host`.
    servername: literal ? '' : hostname,
    secureContext,
    session: sessions.get(origin),
    ALPNProtocols: ['http/1.1'],
    // Set explicitly, since NODE_TLS_REJECT_UNAUTHORIZED=0 would change the default.
    rejectUnauthorized: true,
  });
  const onHandshakeError = (error: Error): void => {
    sessions.forget(origin);
    done(error);
  };
  socket.on('session', (session) => sessions.keep(origin, session, socket.isSessionReused()));
  socket.on('error', onHandshakeError);
  socket.once('secureConnect', () => {
    socket.removeListener('error', onHandshakeError);
    done(undefined, socket);
  });
  return () => {
    socket.removeListener('error', onHandshakeError);
    socket.on('error', () => undefined).destroy();
  };
}

/** Returns the canonical text of the address that a socket is connected to, or `unknown`. */
function canonicalRemoteAddress(socket: Socket): string {
  const address = readAddress(socket.remoteAddress ?? '');
  return address ? canonicalText(address) : 'unknown';
}

/**
 * Maximum number of bytes parsed per response: 64 KiB of body, and 32 KiB for headers and framing. Without it, an
 * endless status line, early hints, chunk extensions or trailers could fill the memory or block the event loop.
 */
const maxResponseBytes = 96 * 1024;

/**
 * A connection to one origin: an undici client with a single socket that serves one attempt at a time. When undici
 * opens a socket, initially or because an idle one was closed, it uses the route of the current attempt. So a socket
 * only ever connects to addresses that this attempt has checked.
 */
export class Connection {
  /** The undici client that writes requests to this connection's socket and parses the responses. */
  readonly client: Client;
  /** Canonical text of the open socket's remote address; undefined without a socket. */
  remote: string | undefined;
  /** When the socket was opened, in ms of the monotonic clock. */
  openedAt = 0;
  /** The pool's callback for when the socket of an idle connection closes. */
  onClosed: (() => void) | undefined;
  /** Whether the attempt uses a socket that an earlier attempt opened. */
  isReused = false;
  /** Whether the receiver has sent anything during this attempt. */
  hasReceived = false;
  /** Whether the caller has set the header `baggage` of this attempt's request. */
  hasOwnBaggage = false;
  /** The socket that undici got last. It is undefined until the first one has connected. */
  #socket: Socket | undefined;
  /** The response is cut off when the socket's `bytesRead` exceeds this. */
  #readLimit = 0;
  /** Repairs malformed response headers on the current socket, before undici parses them. */
  #headRepairer: ResponseHeadRepairer | undefined;
  /** The route of the attempt that uses the connection. It is undefined while the connection is idle. */
  #route: Route | undefined;
  /** Sets the real URL path that the socket writes into the next request, instead of the placeholder. */
  #setNextPath: ((path: string) => void) | undefined;
  /** Destroys the socket that is still connecting, or waiting for `beforeSend`. */
  #cancelConnect: (() => void) | undefined;

  constructor(
    readonly origin: string,
    context: ConnectorContext,
    idleTimeout: number,
  ) {
    this.client = new (loadUndiciClient())(origin, {
      pipelining: 1,
      keepAliveTimeout: idleTimeout,
      // Receivers may shorten the idle time, but not extend it.
      keepAliveMaxTimeout: idleTimeout,
      // The attempt's deadline covers headers and body, so undici's coarse timers would only add overhead.
      headersTimeout: 0,
      bodyTimeout: 0,
      // Higher than the read limit. undici creates an error for each header beyond its own limit, which can block for
      // seconds.
      maxHeaderSize: 10 * maxResponseBytes,
      connect: (_options, callback) => {
        const route = this.#route;
        if (!route) {
          callback(new Error('A connection was requested outside an attempt.'), null);
          return;
        }
        this.isReused = false;
        route.deadline.enter('connect');
        this.#cancelConnect = openConnection(route, context, (error, connected) => {
          this.#cancelConnect = undefined;
          if (!connected) {
            callback(error ?? new Error('The connection failed.'), null);
            return;
          }
          this.openedAt = performance.now();
          route.deadline.enter('response');
          this.#afterBeforeSend(route, connected.socket, () => {
            if (connected.socket.destroyed) {
              callback(Object.assign(new Error('The receiver closed the connection.'), { code: 'ECONNRESET' }), null);
              return;
            }
            this.remote = connected.remote;
            this.#limitReading(connected.socket);
            this.#repairHeads(connected.socket);
            this.#setNextPath = revealPaths(connected.socket, (head) =>
              this.hasOwnBaggage ? head : withoutBaggage(head),
            );
            this.#setNextPath(route.destination.path);
            callback(null, connected.socket);
          });
        });
      },
    });
    this.client.on('disconnect', () => {
      this.remote = undefined;
      this.onClosed?.();
    });
  }

  /** Assigns the connection to an attempt. */
  assign(route: Route): void {
    this.#route = route;
    this.#setNextPath?.(route.destination.path);
    this.#readLimit = (this.#socket?.bytesRead ?? 0) + maxResponseBytes;
    this.#headRepairer?.expectNextResponse();
    this.isReused = this.remote !== undefined;
    this.hasReceived = false;
    if (this.isReused) {
      route.deadline.enter('response');
    }
  }

  /** Releases the connection from the attempt. It can't open new sockets until it is assigned again. */
  release(): void {
    this.#route = undefined;
  }

  /** Whether another attempt can use the socket. */
  get reusable(): boolean {
    if (this.remote === undefined || !this.#socket || !this.#headRepairer) return false;
    return !this.#socket.destroyed && !this.#headRepairer.wasRepaired;
  }

  /** Closes the connection, including a socket that is still connecting. */
  destroy(): void {
    this.release();
    this.#cancelConnect?.();
    this.#cancelConnect = undefined;
    void this.client.destroy();
  }

  /**
   * Waits for the route's `beforeSend`, if any, and then hands the socket to undici. The wait must come first, because
   * undici writes the request as soon as it has the socket.
   */
  #afterBeforeSend({ beforeSend }: Route, socket: Socket, handOver: () => void): void {
    if (!beforeSend) {
      handOver();
      return;
    }
    socket.on('error', () => undefined);
    this.#cancelConnect = () => socket.destroy();
    void beforeSend().finally(() => {
      this.#cancelConnect = undefined;
      handOver();
    });
  }

  /**
   * Wraps the socket's `read()`, from which undici gets all data, to repair response heads. Node also calls `read()`
   * with 0 to refill the buffer.
   */
  #repairHeads(socket: Socket): void {
    const heads = new ResponseHeadRepairer();
    this.#headRepairer = heads;
    const read = socket.read.bind(socket);
    socket.read = (size?: number): Buffer | null => {
      const chunk = read(size) as Buffer | null;
      this.hasReceived ||= chunk !== null;
      return chunk && heads.repairChunk(chunk);
    };
  }

  /**
   * Destroys the socket when a response exceeds the size limit. Call it before undici adds its listeners, so that the
   * check runs before each parse.
   */
  #limitReading(socket: Socket): void {
    let parsedBytes = socket.bytesRead;
    this.#socket = socket;
    this.#readLimit = parsedBytes + maxResponseBytes;
    socket.on('readable', () => {
      if (parsedBytes <= this.#readLimit) {
        parsedBytes = socket.bytesRead;
        return;
      }
      socket.destroy(Object.assign(new Error('The response is too large.'), { code: 'response-too-large' }));
      // Discard buffered data, which undici would still parse.
      socket.read();
    });
  }
}
