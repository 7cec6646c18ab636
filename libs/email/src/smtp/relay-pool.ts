// `url` is nodemailer's pool, with `maxRequeues: 0`. The pool would otherwise send a message again if its connection
// breaks. It doesn't get the attempt's signal, because aborting a relay that confirms slowly causes a second copy.
import { EmailOptionsError } from '../errors';
import { signedHeaders } from './dkim';
import { loadNodemailer } from './load-nodemailer';
import { oauth2Auth, type OAuth2Login } from './oauth2';
import type { RelayAddress } from './relay-url';

/** The shortest time limit for DNS, TCP, greeting and TLS together. */
const minConnectTimeoutMs = 5_000;
/** How long an idle connection stays open. Some relays close it after 10 s, which could cost an email an attempt. */
const idleTimeoutMs = 5_000;
/**
 * A reply may take this many times the option `timeout`. Giving up earlier on the reply to a whole message would cause
 * a second copy.
 */
export const replyTimeoutFactor = 6;
/** The first version of nodemailer whose pool obeys `maxRequeues: 0`. Older ones send a second copy by themselves. */
const oldestNodemailer = '6.4.6';

/** The options of `EmailModule` that the pool uses. Durations are in ms. */
interface RelaySettings {
  readonly ehloName: string;
  readonly requireTls: boolean;
  readonly ca: string | undefined;
  readonly oauth2: OAuth2Login | undefined;
  readonly dkim: object | undefined;
  readonly timeout: number;
  readonly connections: number;
  readonly channels: readonly string[];
}

/** The members of nodemailer's transporter that the module uses. */
export interface RelayPool {
  sendMail(mail: object): Promise<unknown>;
  /** Opens a connection, logs in, and quits. */
  verify(): Promise<unknown>;
  /** @param options with `force`, newer versions also drop the connections that are sending */
  close(options: { readonly force: true }): void;
}

/**
 * Creates nodemailer's pool of connections to the relay in the option `url`.
 *
 * @throws EmailOptionsError if nodemailer is missing or too old
 */
export function createRelayPool({ host, port, secure, auth }: RelayAddress, settings: RelaySettings): RelayPool {
  const { ehloName, requireTls, ca, oauth2, dkim, timeout, connections, channels } = settings;
  const pool = loadNodemailer().createTransport({
    pool: true,
    // Only the queue retries. The relay may already have a message whose connection breaks.
    maxRequeues: 0,
    // Each channel has its own `connections`, including that of the email handlers.
    maxConnections: connections * (channels.length + 1),
    idleTimeout: idleTimeoutMs,
    host,
    port,
    secure,
    name: ehloName,
    auth: oauth2 ? oauth2Auth(oauth2) : auth,
    requireTLS: requireTls,
    // Relays on loopback often offer STARTTLS with a self-signed certificate.
    ignoreTLS: !requireTls,
    // Set explicitly, since NODE_TLS_REJECT_UNAUTHORIZED could change the default.
    tls: { rejectUnauthorized: true, minVersion: 'TLSv1.2', ...(ca !== undefined && { ca }) },
    // Postfix's postscreen greets a new client after six seconds.
    connectionTimeout: Math.max(minConnectTimeoutMs, timeout),
    greetingTimeout: Math.max(minConnectTimeoutMs, timeout),
    dnsTimeout: minConnectTimeoutMs,
    socketTimeout: replyTimeoutFactor * timeout,
    // A closed connection must not go on to write the rest of a message that will be retried.
    socketCloseTimeout: 0,
    ...(dkim && { dkim: { ...dkim, headerFieldNames: signedHeaders } }),
    // nodemailer's log would contain addresses and replies of the relay.
    logger: false,
  } as never);

  const [version = ''] = pool.transporter.version.split('[');
  if (version.localeCompare(oldestNodemailer, 'en', { numeric: true }) < 0) {
    throw new EmailOptionsError(
      `EmailModule: url needs nodemailer ${oldestNodemailer} or newer, but ${version} is installed. Run npm install nodemailer@latest.`,
    );
  }
  return pool;
}
