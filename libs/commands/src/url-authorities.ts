import { readFileSync } from 'node:fs';
import * as tls from 'node:tls';
import type { PoolConfig } from 'pg';
import { queryParameters, resolveWithPg } from '../../queue/src';
import { printNote } from './output';

/**
 * Lets the connection to a URL trust the authority in `PGSSLROOTCERT`, which `pg` doesn't read. The shell's variables
 * may be meant for another database, so they never make a connection fail that works without them.
 */
export function withAuthorityFromEnv(url: string, env: NodeJS.ProcessEnv): string | PoolConfig {
  if (!env.PGSSLROOTCERT && !env.PGSSLCERT) return url;
  const parameters = queryParameters(url);
  const ssl = resolveWithPg({ connectionString: url })?.ssl;
  if (ssl && env.PGSSLCERT && !parameters.has('sslcert')) {
    printNote('PGSSLCERT and PGSSLKEY are ignored beside a URL. To use them, add sslcert and sslkey to the URL.');
  }
  if (!env.PGSSLROOTCERT || parameters.has('sslrootcert')) return url;
  if (!ssl && !parameters.has('sslmode') && !env.PGSSLMODE) {
    printNote('PGSSLROOTCERT is ignored, because the URL does not ask for TLS. To use it, add ?sslmode=verify-full.');
  }
  const verifies = typeof ssl === 'object' ? ssl.rejectUnauthorized !== false : ssl;
  if (!verifies || env.PGSSLROOTCERT === 'system') return url;
  if (usesOpenSslStore(env)) {
    printNote(
      "PGSSLROOTCERT is ignored, because it would replace OpenSSL's authorities. To use it, add sslrootcert to the URL.",
    );
    return url;
  }
  const authority = tryReadFile(env.PGSSLROOTCERT);
  if (authority) return { connectionString: url, ssl: { ca: [authority, ...defaultAuthorities(env)] } };
  printNote('PGSSLROOTCERT is ignored, because its file is empty or cannot be read.');
  return url;
}

/** Whether Node.js trusts the authorities of OpenSSL, which it can't list. Some distributions build it that way. */
function usesOpenSslStore(env: NodeJS.ProcessEnv): boolean {
  const flags = [...process.execArgv, env.NODE_OPTIONS].join(' ').replaceAll('_', '-');
  const isDefault = process.config.target_defaults?.defines?.includes('NODE_OPENSSL_CERT_STORE');
  return flags.includes('--use-openssl-ca') || (isDefault && !flags.includes('--use-bundled-ca'));
}

/** Lists the authorities that Node.js trusts, which the option `ca` would replace. */
function defaultAuthorities(env: NodeJS.ProcessEnv): string[] {
  // Node.js has this function since 22.15. Its result includes the authorities of `--use-system-ca`.
  const { getCACertificates } = tls as { getCACertificates?: () => string[] };
  const extra = env.NODE_EXTRA_CA_CERTS && tryReadFile(env.NODE_EXTRA_CA_CERTS);
  return [...new Set([...tls.rootCertificates, ...(getCACertificates?.() ?? []), ...(extra ? [extra] : [])])];
}

function tryReadFile(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}
