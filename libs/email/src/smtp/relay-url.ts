import { isIPv4 } from 'node:net';
import { cleanServerUrl } from '../../../options/src';
import { EmailOptionsError } from '../errors';

/** The address and login of a relay. */
export interface RelayAddress {
  readonly host: string;
  readonly port: number;
  /** Whether the connection uses TLS from the start (`smtps:`) instead of STARTTLS. */
  readonly secure: boolean;
  readonly auth: { readonly user: string; readonly pass: string } | undefined;
  /** Whether the relay runs on this machine, so that the connection doesn't leave it. */
  readonly loopback: boolean;
}

/**
 * Parses `smtp://user:password@host:587` (STARTTLS) or `smtps://user:password@host:465` (implicit TLS). Rejects query
 * parameters, which other programs use to turn off settings such as certificate checks.
 *
 * @throws EmailOptionsError that never quotes the URL, which may contain a password
 */
export function readRelayUrl(rawUrl: string): RelayAddress {
  const refuse = (rule: string): never => {
    throw new EmailOptionsError(`EmailModule: url ${rule}. ${urlAdvice}.`);
  };
  const text = typeof rawUrl === 'string' ? cleanServerUrl(rawUrl) : '';
  if (!URL.canParse(text)) return refuse('must be the URL of an SMTP relay');
  const url = new URL(text);
  const secure = url.protocol === 'smtps:';
  if (!secure && url.protocol !== 'smtp:') return refuse('must begin with smtp:// or smtps://');
  if (url.hostname === '') return refuse('must name a host');
  if (url.search !== '' || url.hash !== '' || !['', '/'].includes(url.pathname)) {
    return refuse('must have nothing after the port: settings are options of the module');
  }
  if ((url.username === '') !== (url.password === '')) {
    return refuse('must have both a user and a password, or neither');
  }
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const defaultPort = secure ? 465 : 587;
  return {
    host,
    port: url.port === '' ? defaultPort : Number(url.port),
    secure,
    auth:
      url.username === ''
        ? undefined
        : { user: decodeCredential(url.username, refuse), pass: decodeCredential(url.password, refuse) },
    loopback: isLoopback(host),
  };
}

/** The advice that ends each error about the option `url`. */
const urlAdvice = "Write, for example, 'smtp://user:password@smtp.example.com:587'";

/**
 * Whether a host is this machine. Only IP literals and `localhost` (RFC 6761) count, since other names may resolve to
 * any address.
 */
const isLoopback = (host: string): boolean =>
  host === '::1' || host === 'localhost' || (isIPv4(host) && host.startsWith('127.'));

/** Percent-decodes the user or the password of the relay's URL. */
function decodeCredential(text: string, refuse: (rule: string) => never): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return refuse('must have the special characters of user and password percent-encoded, including % as %25');
  }
}
