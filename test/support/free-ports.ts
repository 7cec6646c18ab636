// The bench copies this file beside other releases: import nothing of Jest or of `src`.
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';

/**
 * Finds a port for a program that listens later, or again after a restart. A port from `listen(0)` won't do, because
 * the system may meanwhile give it to another test. The range ends where that of the tests' PostgreSQL begins.
 */
export async function freePort(): Promise<number> {
  const port = randomInt(14_000, 20_000);
  const server = createServer().listen(port, '127.0.0.1');
  try {
    await once(server, 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    return await freePort();
  }
  await once(server.close(), 'close');
  return port;
}

/** Finds several different ports, as {@link freePort} does. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await freePort());
  return [...ports];
}
