// `npm run db`: keeps a server running for tests, which saves each run the time to start one.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { keptServer, putProgramsOnPath, startTestServer } from './test-server';

async function main(): Promise<void> {
  await putProgramsOnPath();
  const { url } = await startTestServer();
  mkdirSync(dirname(keptServer), { recursive: true });
  writeFileSync(keptServer, url);
  console.log(`PostgreSQL for tests: ${url}\nTests in this checkout use it until you press Ctrl-C.`);
  // The server stops with this process.
  setInterval(() => undefined, 60_000);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit());
  process.once('exit', () => rmSync(keptServer, { force: true }));
}

void main();
