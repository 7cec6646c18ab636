import type { Pool } from 'pg';
import type { DataSource } from 'typeorm';

/**
 * Adds a permanent error listener to every connection of a pool.
 *
 * When pg-pool hands out a connection, it removes its own listener, and the caller adds the next one a moment later. If
 * PostgreSQL closes the connection in between, the error has no listener and ends the process. This happened with
 * `pg_terminate_backend` on connections that were being opened. The next statement on the connection still reports the
 * error.
 */
export function guardConnections(pool: Pick<Pool, 'on'>): void {
  pool.on('connect', (client) => client.on('error', () => undefined));
}

/** Adds a permanent error listener to the connections of the application's pool; see {@link guardConnections}. */
export function guardHostConnections(dataSource: DataSource): void {
  const driver = dataSource.driver as { master?: Partial<Pool> } | undefined;
  if (typeof driver?.master?.on === 'function') guardConnections(driver.master as Pool);
}
