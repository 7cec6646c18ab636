// Runs PGlite in a separate process, since its statements block the event loop. It ends with its parent, even after
// SIGKILL.
import { type Extension, PGlite } from '@electric-sql/pglite';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { lockFolder } from './folder-lock';
import { SingleBackendPooler } from './single-backend-pooler';
import { urlOf } from './start-postgres';

export type PgliteMessage = { readonly url: string; readonly version: string } | { readonly error: string };

/** PGlite has no autovacuum. In ms. */
const vacuumInterval = 300_000;

/**
 * PostgreSQL's timeouts can only fire between statements here, where they end the session. PGlite has no other session,
 * and then loops until its memory is full. So they get no timer, and the pooler drops idle clients instead.
 */
const withoutTimeouts: Extension = {
  name: 'without timeouts',
  setup: async (_, options) => ({
    emscriptenOpts: {
      ...options,
      instantiateWasm(imports: { env: Record<string, unknown> }, done: unknown): unknown {
        imports.env['_setitimer_js'] = (): number => 0;
        return options.instantiateWasm(imports, done);
      },
    },
  }),
};

const create = (dataDir = 'memory://'): Promise<PGlite> => PGlite.create({ dataDir, extensions: { withoutTimeouts } });

/** @param folder for persistent data. Without it, the data is in memory */
async function main(folder: string | undefined): Promise<void> {
  const parentEnded = once(process, 'disconnect');
  // "nest start --watch" sends it to every descendant, while the parent still needs the database.
  process.on('SIGTERM', () => undefined);
  const lock = folder === undefined ? undefined : lockFolder(folder);
  const database = folder === undefined ? await create() : await open(folder);
  const { rows } = await database.query<{ server_version: string }>('SHOW server_version');
  const version = rows[0]!.server_version;
  const pooler = new SingleBackendPooler(async (sent) => Buffer.from(await database.execProtocolRaw(sent)), version);
  await once(pooler.server.listen(0, '127.0.0.1'), 'listening');
  const url = urlOf((pooler.server.address() as AddressInfo).port);
  lock?.announce(url);
  setInterval(() => void pooler.run('VACUUM ANALYZE'), vacuumInterval);
  tell({ url, version });

  await parentEnded;
  await pooler.close();
  await database.close();
}

/** A start that was killed while it created the database leaves `incomplete` behind. */
async function open(folder: string): Promise<PGlite> {
  const [data, incomplete] = [join(folder, 'data'), join(folder, 'incomplete')];
  if (existsSync(incomplete)) rmSync(data, { recursive: true, force: true });
  if (!existsSync(data)) writeFileSync(incomplete, '');
  mkdirSync(data, { recursive: true, mode: 0o700 });
  const database = await create(data).catch((error: unknown) => {
    throw new Error(
      `PGlite can't open ${folder} (${messageOf(error)}). To start with a new database, move that folder away.`,
    );
  });
  rmSync(incomplete, { force: true });
  return database;
}

const messageOf = (error: unknown): string => String(Object(error).message ?? error);

function tell(message: PgliteMessage, then: () => void = () => undefined): void {
  process.send!(message, then);
}

main(process.argv[2]).then(
  () => process.exit(0),
  (error: unknown) => tell({ error: messageOf(error) }, () => process.exit(1)),
);
