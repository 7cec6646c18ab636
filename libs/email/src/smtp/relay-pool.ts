// `url` is nodemailer's pool. It doesn't get the attempt's signal, because aborting a relay that confirms slowly causes
// a second copy.
import { minuteMs } from '../../../utils/src';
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
 * How long a reply may take, which is what RFC 5321 (section 4.5.3.2.6) gives a relay to confirm a message. Giving up
 * earlier would cause a second copy.
 */
const replyTimeoutMs = 10 * minuteMs;
/**
 * How often the pool hands an email to another connection. It does so only before it has sent any of the message, as
 * after a 421 on a reused connection, whose reply nodemailer 10 and 11 would otherwise replace with `ECONNECTION`.
 */
const maxRequeues = 5;
/** The first version of nodemailer whose pool obeys `maxRequeues`. Older ones try without end. */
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
  const { ehloName, requireTls, ca, oauth2, dkim, timeout, connections } = settings;
  const pool = loadNodemailer().createTransport({
    pool: true,
    maxRequeues,
    // The dispatcher has as many slots, so no email waits in the pool.
    maxConnections: connections,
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
    socketTimeout: replyTimeoutMs,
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
