import { propertyOf } from '../../core/thrown/thrown';
import type { Obstacle } from './obstacles';

/** The ways in which TLS to PostgreSQL can fail, each with the setting that corrects it. */
export const tlsProblems = {
  required: {
    problem: 'PostgreSQL refuses this connection without TLS.',
    action: 'Add ?sslmode=verify-full to the URL, or set ssl in the DataSource or the option connection.',
  },
  untrusted: {
    problem: 'The certificate of PostgreSQL is signed by an unknown authority.',
    action:
      "Download your provider's CA certificate. Add ?sslmode=verify-full&sslrootcert=<its path> to the URL, or set ssl: { ca } in the DataSource or the option connection.",
  },
  otherName: {
    problem: 'The certificate of PostgreSQL is for another host name.',
    action: 'Set the host to the name in the certificate, not to an alias or an IP address.',
  },
  expired: {
    problem: 'The certificate of PostgreSQL or of its authority has expired, or is not valid yet.',
    action: 'Renew it, update the file of sslrootcert or ssl.ca, and check the clock of this machine.',
  },
  unsupported: {
    problem: 'PostgreSQL does not offer TLS.',
    action: 'Turn on ssl on the server, or add ?sslmode=disable to the URL.',
  },
  unreadableFile: {
    problem: 'A certificate or key file of the connection to PostgreSQL cannot be read.',
    action: 'Correct the path in sslrootcert, sslcert or sslkey, or the permissions of the file.',
  },
  notPem: {
    problem: 'A certificate or key of the connection to PostgreSQL is not in the PEM format.',
    action:
      'The files of sslrootcert, sslcert and sslkey, and the texts in ssl, must have a line that starts with -----BEGIN. Convert a binary certificate with openssl x509 -inform der.',
  },
} as const satisfies Record<string, Obstacle>;

/** The errors with which `pg` has failed to read a file that a URL names. */
const fileErrors = new WeakSet<Error>();

/** Remembers an error that the constructor of a client has thrown, if it is about a file. */
export function noteUnusableOptions(error: unknown): void {
  if (propertyOf(error, 'syscall') !== undefined) fileErrors.add(error as Error);
}

/** The errors of connections that have failed because of a certificate or key that is not PEM. */
const formatErrors = new WeakSet<Error>();

/** Whether the value of `ca`, `cert` or `key` is given, but not PEM. */
const isNotPem = (value: unknown): boolean =>
  (typeof value === 'string' || Buffer.isBuffer(value)) &&
  value.length > 0 &&
  !/-----BEGIN [^\n\\]+-----\s*\n/.test(String(value));

/**
 * Remembers the error of a connection if its own certificate or key has caused it. Node.js ignores an authority that is
 * not PEM, so the error would blame the server.
 */
export function noteUnusableCertificates(error: unknown, ssl: unknown): void {
  const isOfOpenSsl = String(propertyOf(error, 'code')).startsWith('ERR_OSSL_');
  if (!isOfOpenSsl && tlsProblemOf(error) !== tlsProblems.untrusted) return;
  const names = isOfOpenSsl ? ['cert', 'key'] : ['ca'];
  if (names.flatMap((name) => propertyOf(ssl, name)).some(isNotPem)) formatErrors.add(error as Error);
}

/** Returns the entry of {@link tlsProblems} that explains a connection error, or undefined if TLS is not the cause. */
export function tlsProblemOf(error: unknown): Obstacle | undefined {
  if (fileErrors.has(error as Error)) return tlsProblems.unreadableFile;
  if (formatErrors.has(error as Error)) return tlsProblems.notPem;
  const code = String(propertyOf(error, 'code'));
  const message = String(propertyOf(error, 'message'));
  if (/SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/.test(code)) return tlsProblems.untrusted;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return tlsProblems.otherName;
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') return tlsProblems.expired;
  if (message.includes('does not support SSL')) return tlsProblems.unsupported;
  // PostgreSQL has no separate code for this. Poolers and proxies use their own words.
  const asksForTls = /no encryption|SSL off|SSL (connection is )?required|connection is insecure/.test(message);
  return asksForTls && /^(28|08|XX)/.test(code) ? tlsProblems.required : undefined;
}
