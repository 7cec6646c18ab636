import { isIPv4 } from 'node:net';
import { serverUrlIn } from '../../../options/src';
import { EmailOptionsError } from '../errors';

/** The address and login of a relay. */
export interface RelayAddress {
  readonly host: string;
  readonly port: number;
  /** TLS from the start (`smtps:`); otherwise STARTTLS. */
  readonly secure: boolean;
  readonly auth: { readonly user: string; readonly pass: string } | undefined;
  /** The relay runs on this machine, so the connection doesn't leave it. */
  readonly loopback: boolean;
}

/**
 * Parses `smtp://user:password@host:587` (STARTTLS) or `smtps://user:password@host:465` (implicit TLS). Rejects query
 * parameters, which other programs use to turn off settings such as certificate checks.
 *
 * @throws EmailOptionsError that never quotes the URL, which may contain a password
 */
export function readRelayUrl(given: string): RelayAddress {
  const refuse = (rule: string): never => {
    throw new EmailOptionsError(`EmailModule: url ${rule}. ${example}.`);
  };
  const text = typeof given === 'string' ? serverUrlIn(given) : '';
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
  return {
    host,
    port: url.port === '' ? (secure ? 465 : 587) : Number(url.port),
    secure,
    auth:
      url.username === '' ? undefined : { user: decoded(url.username, refuse), pass: decoded(url.password, refuse) },
    loopback: isLoopback(host),
  };
}

const example = "Write, for example, 'smtp://user:password@smtp.example.com:587'";

/** Only literals and `localhost`, which RFC 6761 reserves. Other names may resolve to any address. */
const isLoopback = (host: string): boolean =>
  host === '::1' || host === 'localhost' || (isIPv4(host) && host.startsWith('127.'));

function decoded(text: string, refuse: (rule: string) => never): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return refuse('must have the special characters of user and password percent-encoded, including % as %25');
  }
}
