// The pool keeps one undici `Client` per connection instead of a `Pool` per origin. An attempt may only reuse a
// connection to an address that it has checked. One pool per set of addresses would start over whenever a name server
// rotates its answers.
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
  readonly #idleByOrigin = new Map<string, Connection[]>();
  /** All idle connections, in the order in which they became idle. */
  readonly #idle = new Set<Connection>();
  /** Whether the pool was closed, after which it destroys released connections instead of keeping them. */
  #closed = false;

  constructor(
    private readonly context: ConnectorContext,
    private readonly limits: PoolLimits,
  ) {}

  /** Returns the most recently used idle connection to one of the attempt's checked addresses, or a new one. */
  acquire(route: Route): Connection {
    const idle = this.#takeIdle(route);
    idle?.assign(route);
    return idle ?? this.open(route);
  }

  /** Creates a connection for the attempt, without looking for an idle one. */
  open(route: Route): Connection {
    const connection = new Connection(route.destination.origin, this.context, this.limits.idleTimeout);
    connection.assign(route);
    return connection;
  }

  /** Removes and returns an idle connection that the route allows. It destroys unusable ones that it passes. */
  #takeIdle({ destination, addresses }: Route): Connection | undefined {
    const sameOrigin = this.#idleByOrigin.get(destination.origin) ?? [];
    for (let index = sameOrigin.length - 1; index >= 0; index--) {
      const connection = sameOrigin[index];
      if (!connection) {
        continue;
      }
      if (!connection.reusable || this.#isTooOld(connection)) {
        this.#discard(connection);
      } else if (addresses.some(({ canonical }) => canonical === connection.remote)) {
        this.#remove(connection);
        return connection;
      }
    }
    return undefined;
  }

  /** Returns a connection to the pool after its response was read completely. */
  release(connection: Connection): void {
    connection.release();
    if (this.#closed || this.limits.maxIdle === 0 || !connection.reusable || this.#isTooOld(connection)) {
      connection.destroy();
      return;
    }
    const sameOrigin = this.#idleByOrigin.get(connection.origin);
    if (sameOrigin) {
      sameOrigin.push(connection);
    } else {
      this.#idleByOrigin.set(connection.origin, [connection]);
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
  #isTooOld(connection: Connection): boolean {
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
    const sameOrigin = this.#idleByOrigin.get(connection.origin);
    const index = sameOrigin?.lastIndexOf(connection) ?? -1;
    if (sameOrigin && index >= 0) {
      sameOrigin.splice(index, 1);
      if (sameOrigin.length === 0) {
        this.#idleByOrigin.delete(connection.origin);
      }
    }
  }
}
