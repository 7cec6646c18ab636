import type { PoolLimits } from '../options';
import { Connection, type ConnectorContext, type Route } from './connection';

/**
 * Keeps idle HTTP connections for reuse. It doesn't track connections in use, which the callers' concurrency limits.
 *
 * undici's `Agent` is no alternative: it would reuse a connection without comparing its address with those that were
 * checked for this attempt.
 */
export class ConnectionPool {
  /** The idle connections to each origin, most recently used last. */
  readonly #byOrigin = new Map<string, Connection[]>();
  /** All idle connections, in the order in which they became idle. */
  readonly #idle = new Set<Connection>();
  /** Whether the pool was closed, after which it destroys released connections instead of keeping them. */
  #closed = false;

  constructor(
    private readonly context: ConnectorContext,
    private readonly limits: PoolLimits,
  ) {}

  /** Returns the most recently used idle connection to one of the attempt's checked addresses, or a new one. */
  take(route: Route): Connection {
    const idle = this.#takeIdle(route);
    idle?.hold(route);
    return idle ?? this.open(route);
  }

  /** Creates a connection for the attempt, without looking for an idle one. */
  open(route: Route): Connection {
    const connection = new Connection(route.destination.origin, this.context, this.limits.idleTimeout);
    connection.hold(route);
    return connection;
  }

  /** Removes and returns an idle connection that the route allows. It destroys unusable ones that it passes. */
  #takeIdle({ destination, addresses }: Route): Connection | undefined {
    const siblings = this.#byOrigin.get(destination.origin) ?? [];
    for (let index = siblings.length - 1; index >= 0; index--) {
      const connection = siblings[index];
      if (!connection) {
        continue;
      }
      if (!connection.reusable || this.#tooOld(connection)) {
        this.#discard(connection);
      } else if (addresses.some(({ canonical }) => canonical === connection.remote)) {
        this.#remove(connection);
        return connection;
      }
    }
    return undefined;
  }

  /** Returns a connection to the pool after its response was read completely. */
  give(connection: Connection): void {
    connection.release();
    if (this.#closed || this.limits.maxIdle === 0 || !connection.reusable || this.#tooOld(connection)) {
      connection.destroy();
      return;
    }
    const siblings = this.#byOrigin.get(connection.origin);
    if (siblings) {
      siblings.push(connection);
    } else {
      this.#byOrigin.set(connection.origin, [connection]);
    }
    this.#idle.add(connection);
    connection.onClosed = () => this.#discard(connection);
    if (this.#idle.size > this.limits.maxIdle) {
      const [oldest] = this.#idle;
      if (oldest) {
        this.#discard(oldest);
      }
    }
  }

  /** Closes idle connections and stops keeping new ones. Running attempts are not affected. */
  close(): void {
    this.#closed = true;
    for (const connection of this.#idle) {
      this.#discard(connection);
    }
  }

  /** Whether the connection has been open for longer than `keepAlive.maxAge`. */
  #tooOld(connection: Connection): boolean {
    return performance.now() - connection.openedAt > this.limits.maxAge;
  }

  /** Removes a connection from the pool and closes it. */
  #discard(connection: Connection): void {
    this.#remove(connection);
    connection.destroy();
  }

  /** Removes a connection from the pool without closing it. */
  #remove(connection: Connection): void {
    connection.onClosed = undefined;
    this.#idle.delete(connection);
    const siblings = this.#byOrigin.get(connection.origin);
    const index = siblings?.lastIndexOf(connection) ?? -1;
    if (siblings && index >= 0) {
      siblings.splice(index, 1);
      if (siblings.length === 0) {
        this.#byOrigin.delete(connection.origin);
      }
    }
  }
}
