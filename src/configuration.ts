import { randomBytes } from 'node:crypto';
import type { DeliveriesOptions } from 'nest-deliveries';
import type { EmailOptions, Sender } from 'nest-deliveries/email';
import type { OutboundHttpOptions } from 'nest-deliveries/outbound-http';
import { readSecrets, type Secrets } from './secrets';
import type { ShopReceivers } from './shop/shop-receivers';

/** The settings of the application. */
export interface Configuration {
  readonly databaseUrl: string;
  /** Whether this process started the database, so that it only contains the data of `npm start`. Default: false. */
  readonly ownsDatabase?: boolean;
  /** Whether the database supports `LISTEN`, which PGlite doesn't. Default: true. */
  readonly canListen?: boolean;
  /** Identifies this process among the replicas. */
  readonly replica: string;
  /** The token for operators. Without it, the operators' routes are not served. */
  readonly operatorToken?: string | undefined;
  /** The public URL that emails link to, without a trailing slash. Default: port 3000 on this machine. */
  readonly publicUrl?: string;
  /**
   * The keys for links, OpenID tokens and webhooks. Default: new random ones, which invalidate links and tokens of
   * earlier starts.
   */
  readonly secrets?: Secrets;
  /** Whether anyone can sign in as any user. Rejected in production. Default: false. */
  readonly testLogin?: boolean;
  /** The address to listen on. Default: 127.0.0.1 with the test login, otherwise all interfaces. */
  readonly host?: string | undefined;
  /** The relay and the sender of emails. Without a `url`, every email is cancelled. */
  readonly email?: Partial<Pick<EmailOptions, 'url' | 'from' | 'ca' | 'timeout' | 'connections'>>;
  /** The simulated stores and customers. Default: none, and no shop. */
  readonly shop?: ShopReceivers | undefined;
  /** Receives a progress message before each slow step of setting up the shop. */
  readonly onProgress?: (line: string) => void;
  /** Overrides options of `DeliveriesModule`. */
  readonly deliveries?: DeliveriesOptions;
  /** Options for requests to partners, OpenID clients and webhook endpoints. */
  readonly outboundHttp?: OutboundHttpOptions;
}

/** The name of this process among the replicas. */
export class ReplicaName {
  constructor(readonly name: string) {}
}

/**
 * The settings from the environment variables `DATABASE_URL`, `HOST`, `PORT`, `REPLICA`, `OPERATOR_TOKEN`,
 * `PUBLIC_URL`, `SECRETS`, `SMTP_URL`, `MAIL_FROM`, `TEST_LOGIN` and `SHOP`.
 */
export interface Environment {
  /** The URL of PostgreSQL. If it is undefined, the application starts its own server. */
  readonly databaseUrl: string | undefined;
  readonly host: string | undefined;
  readonly port: number;
  readonly replica: string;
  /**
   * The token for operators. Default: a new random one, but undefined in production, which disables the operators'
   * routes.
   */
  readonly operatorToken: string | undefined;
  readonly publicUrl: string;
  /** The content of `SECRETS`, which production requires. Without it, the secrets stored on this machine are used. */
  readonly secrets: Secrets | undefined;
  readonly testLogin: boolean;
  /** Whether to simulate stores and customers, if the application starts its own database. */
  readonly wantsShop: boolean;
  readonly email: { readonly url: string | undefined; readonly from: Sender };
}

/**
 * Reads and validates the environment variables.
 *
 * @throws RangeError that names the variable, the rule and the given value
 */
export function readEnvironment(env: NodeJS.ProcessEnv): Environment {
  const { DATABASE_URL: databaseUrl, PORT: port = '3000', REPLICA: replica = '1' } = env;
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535) {
    throw new RangeError(`PORT must be a number from 0 to 65535; got ${JSON.stringify(port)}.`);
  }
  if (!/^[\w.-]{1,40}$/.test(replica)) {
    throw new RangeError(`REPLICA must be 1 to 40 letters, digits, _ . or -; got ${JSON.stringify(replica)}.`);
  }
  return {
    databaseUrl: databaseUrl || undefined,
    host: host(env),
    port: Number(port),
    replica,
    operatorToken: operatorToken(env),
    publicUrl: publicUrl(env, port),
    secrets: secrets(env),
    testLogin: testLogin(env),
    wantsShop: wantsShop(env),
    email: { url: env.SMTP_URL || undefined, from: sender(env) },
  };
}

const isProduction = ({ NODE_ENV }: NodeJS.ProcessEnv): boolean => NODE_ENV === 'production';

function publicUrl(env: NodeJS.ProcessEnv, port: string): string {
  const value = env.PUBLIC_URL;
  if (!value && !isProduction(env)) return `http://localhost:${port}`;
  if (value && URL.canParse(value)) {
    const { protocol, search, hash, username } = new URL(value);
    const isAllowedProtocol = protocol === 'https:' || (protocol === 'http:' && !isProduction(env));
    if (isAllowedProtocol && !search && !hash && !username) return value.replace(/\/+$/, '');
  }
  throw new RangeError(
    `PUBLIC_URL must be an https URL without query; got ${JSON.stringify(value)}. Links in emails begin with it.`,
  );
}

function secrets(env: NodeJS.ProcessEnv): Secrets | undefined {
  if (env.SECRETS) return readSecrets(env.SECRETS);
  if (!isProduction(env)) return undefined;
  throw new RangeError(
    'SECRETS must be set in production, to the same value in all replicas. Links and logout tokens are signed with it.',
  );
}

function testLogin(env: NodeJS.ProcessEnv): boolean {
  const value = env.TEST_LOGIN ?? (isProduction(env) ? 'off' : 'on');
  if (value === 'off') return false;
  if (value === 'on' && !isProduction(env)) return true;
  throw new RangeError(`TEST_LOGIN must be on or off, and off in production; got ${JSON.stringify(value)}.`);
}

/**
 * Whether to simulate the shop. It requires the test login, because without that the application listens on all
 * interfaces, as in production.
 */
function wantsShop(env: NodeJS.ProcessEnv): boolean {
  if (env.SHOP && env.SHOP !== 'off') {
    throw new RangeError(`SHOP must be off or unset; got ${JSON.stringify(env.SHOP)}.`);
  }
  return !env.SHOP && testLogin(env);
}

/**
 * Returns the address to listen on, if `HOST` is set.
 *
 * @throws RangeError if the test login is only on by default and would be reachable from other machines
 */
function host(env: NodeJS.ProcessEnv): string | undefined {
  const value = env.HOST;
  if (!value) return undefined;
  const isLoopback = /^(localhost|127\.[\d.]+|::1)$/.test(value);
  if (env.TEST_LOGIN || !testLogin(env) || isLoopback) return value;
  throw new RangeError(
    `HOST=${value} lets other machines sign in as any account through POST /test-login. Set TEST_LOGIN=off, or allow it with TEST_LOGIN=on.`,
  );
}

/** Parses `MAIL_FROM`, which has the form `Name <local@domain>`. */
function sender(env: NodeJS.ProcessEnv): Sender {
  const value = env.MAIL_FROM ?? 'Reference application <accounts@localhost>';
  const [, name, address] = /^([^<>]{1,80}?) ?<([^<>]+)>$/.exec(value) ?? [];
  if (name && address) return { name, address };
  throw new RangeError(`MAIL_FROM must be like Name <local@domain>; got ${JSON.stringify(value)}.`);
}

function operatorToken({ OPERATOR_TOKEN: token, NODE_ENV }: NodeJS.ProcessEnv): string | undefined {
  if (!token) return NODE_ENV === 'production' ? undefined : randomBytes(12).toString('base64url');
  if (/^[\w.~+/=-]{16,200}$/.test(token)) return token;
  // Don't include the token: error messages end up in logs.
  throw new RangeError(
    'OPERATOR_TOKEN must be 16 to 200 letters, digits, _ . ~ + / = or -, because it protects the admin routes.',
  );
}
