import type { PoolLimits } from '../options';
import { Connection, type ConnectorContext, type Route } from './connection';

/**
 * Idle connections by origin. Connections in use are not included; the callers' concurrency limits them.
 *
 * undici's `Agent` would reuse a connection without comparing its address with those that were checked for this
 * attempt.
 */
export class ConnectionPool {
  readonly #byOrigin = new Map<string, Connection[]>();
  /** Oldest first. */
  readonly #idle = new Set<Connection>();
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

  /** Returns a new connection. */
  open(route: Route): Connection {
    const connection = new Connection(route.destination.origin, this.context, this.limits.idleTimeout);
    connection.hold(route);
    return connection;
  }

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

  #tooOld(connection: Connection): boolean {
    return performance.now() - connection.openedAt > this.limits.maxAge;
  }

  #discard(connection: Connection): void {
    this.#remove(connection);
    connection.destroy();
  }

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
