import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import type { PoolConfig } from 'pg';
import { read } from '../../operations/src';
import { parseDatabaseUrl, wakeUpTimeMsOf } from '../../queue/src';
import { chosenDatabaseNote, selectingVariables, unexpandedVariableNote, withOrigin } from './database-notes';
import { printNote } from './output';
import { adviceForSeparateVariables } from './url-advice';
import { withAuthorityFromEnv } from './url-authorities';

/**
 * Returns the connection for `npx nest-deliveries`, from `--url`, `DATABASE_URL` or the variables of psql. Without any
 * of them, the error is only thrown on connecting, because some commands need no database.
 *
 * @param fromFile the variables that came from `.env`
 */
export async function findDatabase(
  url: string | undefined,
  env: NodeJS.ProcessEnv,
  fromFile: ReadonlySet<string>,
): Promise<string | PoolConfig> {
  if (url !== undefined) {
    // A script's missing variable must not lead to another database.
    if (!url.includes('://')) read.refuse('--url', 'must be a URL, such as postgres://user@host/database');
    return withAuthorityFromEnv(checkedUrl(url, '--url'), env);
  }
  if (env.DATABASE_URL) {
    const found = checkedUrl(env.DATABASE_URL, withOrigin('DATABASE_URL', fromFile));
    for (const note of [chosenDatabaseNote(found, env, fromFile), unexpandedVariableNote(found, env, fromFile)]) {
      if (note) printNote(note);
    }
    return withAuthorityFromEnv(found, env);
  }
  if (Object.keys(selectingVariables).some((name) => env[name])) {
    const ssl = await readTlsOptions(env);
    const note = chosenDatabaseNote(undefined, env, fromFile);
    if (note) printNote(note);
    // `pg` reads the other variables and ~/.pgpass itself.
    return { ssl };
  }
  return {
    stream: (): never => {
      const advice =
        adviceForSeparateVariables(env) ??
        'Set it in the environment or in .env, add --url postgres://user@host/database, or set PGHOST, PGUSER and PGDATABASE as for psql.';
      throw new Error(`DATABASE_URL is ${env.DATABASE_URL === '' ? 'empty' : 'not set'}. ${advice}`);
    },
  };
}

/**
 * Validates a database URL, with errors that name its `source`. The module checks it too, but would blame its option
 * `connection`, which the user hasn't written.
 */
const checkedUrl = (url: string, source: string): string =>
  parseDatabaseUrl(url, {
    refuseSecret(problem, advice): never {
      throw new Error(`${source} ${problem}. ${advice}.`);
    },
  });

/** Validates `PGPORT`, and returns it or the default 5432. */
function readPort({ PGPORT }: NodeJS.ProcessEnv): number {
  const port = Number(PGPORT || 5432);
  if (Number.isInteger(port) && port >= 0 && port < 65_536) return port;
  throw new Error('PGPORT must be a port number, such as 5432.');
}

/** The accepted values of `PGSSLMODE`: those of libpq, and `no-verify` of `pg`. */
const tlsModes = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'] as const;

/**
 * Returns the TLS options for `pg` that match `PGSSLMODE` and the certificate variables of psql. `pg` itself treats
 * most modes as `verify-full`, and reads no variables for certificates.
 */
async function readTlsOptions(env: NodeJS.ProcessEnv): Promise<PoolConfig['ssl']> {
  const trustsSystem = env.PGSSLROOTCERT === 'system';
  const mode = read.choice(env.PGSSLMODE || (trustsSystem ? 'verify-full' : 'prefer'), 'PGSSLMODE', tlsModes);
  const host = env.PGHOST || 'localhost';
  if (mode === 'disable' || host.startsWith('/')) return false;
  if (['allow', 'prefer'].includes(mode) && (await lacksTls(host, readPort(env)))) return false;
  const paths = [trustsSystem ? undefined : env.PGSSLROOTCERT, env.PGSSLCERT, env.PGSSLKEY];
  const [ca, cert, key] = paths.map((path) => (path ? readFileSync(path, 'utf8') : undefined));
  // Anyone can get a certificate from the system's authorities, so with them the name must match.
  if (mode === 'verify-full' || trustsSystem || (mode === 'verify-ca' && !ca)) return { ca, cert, key, host };
  return { ca, cert, key, rejectUnauthorized: ca !== undefined, checkServerIdentity: () => undefined };
}

/** The message `SSLRequest` of PostgreSQL's protocol. */
const tlsRequest = Buffer.from('0000000804d2162f', 'hex');
/** How long to wait for the server to say whether it supports TLS. */
const tlsCheckTimeoutMs = 2_000;

/**
 * Asks the server whether it supports TLS, and returns true if it says no. If it doesn't respond, the result is false,
 * and the command's own connection reports the problem.
 */
async function lacksTls(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  socket.setTimeout(tlsCheckTimeoutMs + wakeUpTimeMsOf({}));
  for (const end of ['timeout', 'end']) socket.once(end, () => socket.destroy(new Error('No answer')));
  try {
    socket.write(tlsRequest);
    const [answer] = (await once(socket, 'data')) as [Buffer];
    return answer.toString() === 'N';
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
