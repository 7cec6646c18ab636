import './global-setup';

/** Stops the servers that the run has started. */
export default async function globalTeardown(): Promise<void> {
  await Promise.all(globalThis.testServers.map((server) => server.stop()));
}
