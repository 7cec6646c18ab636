import { Socket } from 'node:net';
import { Client } from 'pg';
import { startPostgres } from '../../../../scripts/postgres/start-postgres';
import { folderInMemory } from '../../../../scripts/test-server/folder-in-memory';
import { putProgramsOnPath } from '../../../../scripts/test-server/test-server';
import { renamedTimeouts } from './server-timeouts';
import { epochMs } from './world';

/** The replaced SQL functions report to the driver in notices with these codes. */
export const noticeCodes = { notify: 'SIM01', sleep: 'SIM02' } as const;

const replaceFunction = (name: string, parameters: string, definition: string): string => `
  ALTER FUNCTION pg_catalog.${name}(${parameters}) RENAME TO real_${name};
  CREATE FUNCTION pg_catalog.${name}(${parameters}) RETURNS ${definition};`;

const replaceClock = (name: string, setting: string, volatility: string): string =>
  replaceFunction(name, '', `timestamptz LANGUAGE sql ${volatility} RETURN current_setting('${setting}')::timestamptz`);

/**
 * Makes a database follow virtual time. Run it before the migrations, because a column's default keeps the function
 * that it finds.
 */
export const virtualTimeSql = `
  CREATE SEQUENCE public.random_numbers;
  CREATE SEQUENCE public.sleeps;
  CREATE SEQUENCE public.ended_sleep;
  ${replaceClock('now', 'sim.began', 'STABLE')}
  ${replaceClock('statement_timestamp', 'sim.now', 'STABLE')}
  ${replaceClock('clock_timestamp', 'sim.now', 'VOLATILE')}
  ${replaceFunction('gen_random_uuid', '', `uuid LANGUAGE sql RETURN md5(nextval('public.random_numbers')::text)::uuid`)}
  ${replaceFunction('random', '', `float8 LANGUAGE sql RETURN (hashint8(nextval('public.random_numbers')) & 65535) / 65536.0`)}
  ${replaceFunction(
    'pg_notify',
    'text, text',
    `void LANGUAGE plpgsql AS $$ BEGIN RAISE INFO USING ERRCODE = '${noticeCodes.notify}', MESSAGE = $1, DETAIL = $2; END $$`,
  )}
  ${replaceFunction(
    'pg_sleep',
    'float8',
    `void LANGUAGE plpgsql AS $$
    DECLARE id bigint := nextval('public.sleeps');
    BEGIN
      RAISE INFO USING ERRCODE = '${noticeCodes.sleep}', MESSAGE = id, DETAIL = $1;
      WHILE pg_sequence_last_value('public.ended_sleep') IS DISTINCT FROM id LOOP PERFORM real_pg_sleep(0.001); END LOOP;
      PERFORM set_config('sim.now', (clock_timestamp() + $1 * interval '1 s')::text, false);
    END $$`,
  )}`;

/** A PostgreSQL server that only the simulation uses. It stops when this process ends. */
export class Server {
  private constructor(readonly address: { readonly host: string; readonly port: number; readonly user: string }) {}

  static async start(): Promise<Server> {
    await putProgramsOnPath();
    const epoch = new Date(epochMs).toISOString();
    // Nothing may happen by the real clock. A vacuum or a pinned page moves rows, which reorders equal due times.
    const settings = {
      autovacuum: 'off',
      bgwriter_lru_maxpages: '0',
      checkpoint_timeout: '1d',
      deadlock_timeout: '1h',
      ...renamedTimeouts,
      'sim.now': epoch,
      'sim.began': epoch,
    };
    const url = new URL((await startPostgres({ settings, temporaryRoot: folderInMemory(), keepsMemory: true })).url);
    return new Server({ host: url.hostname, port: Number(url.port), user: url.username });
  }

  /** Opens a connection that works in real time. */
  async connect(database: string): Promise<Client> {
    const client = new Client({ ...this.address, database, stream: () => new Socket() });
    await client.connect();
    return client;
  }
}
