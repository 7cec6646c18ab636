// `production` and `requireProduction` are separate options. Internal receivers can be legitimate in production,
// loopback receivers are not. `requireProduction` forbids both.
import { X509Certificate } from 'node:crypto';
import {
  byDefault,
  count,
  duration,
  either,
  flag,
  type Given,
  group,
  libraryVersion,
  like,
  oneOf,
  OptionPath,
  type Resolved,
  type Rule,
  secretLike,
  text,
} from '../../options/src';
import { neverAllowedRanges, rangesOverlap, type Range, readRange } from './address-policy/address';
import type { Profile } from './address-policy/classify-address';
import { InvalidOptionsError } from './errors';
import { dnsResolver } from './dns/dns-resolver';
import type { Resolver } from './resolve';

/** Validates and parses an option that is a list of CIDR ranges. */
const cidrRangesRule: Rule<readonly string[], readonly Range[]> = {
  read(value, at) {
    if (!Array.isArray(value)) return at.refuse(value, 'must be a list of CIDR ranges', "Write ['10.1.2.3/32']");
    return value.map((entry: unknown) => {
      const range = typeof entry === 'string' ? readRange(entry) : undefined;
      return range ?? at.refuse(entry, 'must contain CIDR ranges without host bits', "Write '10.1.2.0/24'");
    });
  },
};

/** Validates the option `allow`: CIDR ranges that overlap no range that is always refused, such as cloud metadata. */
const allowedRangesRule: typeof cidrRangesRule = {
  read(value, at) {
    const allow = cidrRangesRule.read(value, at);
    for (const [index, range] of allow.entries()) {
      const forbidden = neverAllowedRanges.find((never) => rangesOverlap(never.range, range));
      if (forbidden === undefined) continue;
      at.refuse((value as unknown[])[index], `must not overlap with ${forbidden.what}`, 'Use a narrower range');
    }
    return allow;
  },
};

/** Validates a time limit of the client: a duration from 1 ms to 1 hour. */
const timeLimitRule = duration(1, '1h');

/** The rules and defaults for the option `keepAlive`, which limits the reuse of connections. */
const keepAlive = {
  /** Maximum number of idle connections in total; 0 disables keep-alive. */
  maxIdle: byDefault(256, count(0, 10_000)),
  /** How long a connection may stay idle. A shorter time in the receiver's Keep-Alive header applies. */
  idleTimeout: byDefault('4s', timeLimitRule),
  /** Maximum age of a reused connection. */
  maxAge: byDefault('1m', timeLimitRule),
};

/** The rules for the object form of the option `testMode`. */
const testMode = {
  ca: secretLike<string>(isCertificate, 'must be a certificate in PEM', 'Read the file and pass its text'),
};

/** The rules and defaults for all options of `OutboundHttp`. */
export const outboundHttpOptions = {
  /** Which addresses are allowed, unless a request sets its own profile. */
  profile: byDefault<Profile, Profile>('registry', oneOf('registry', 'strict')),
  /** Time limit for a whole attempt, including the body. */
  timeout: byDefault('10s', timeLimitRule),
  /** Time limit for DNS, TCP and TLS together; at most `timeout`. Default: `'5s'`, or `timeout` if shorter. */
  connectTimeout: timeLimitRule,
  /** CIDR ranges to refuse in addition to the profile. */
  deny: byDefault([], cidrRangesRule),
  /** CIDR ranges of internal receivers to allow despite the profile. Refused with `requireProduction`. */
  allow: byDefault([], allowedRangesRule),
  /**
   * `true` or `{ ca }`: allows literal loopback addresses, over HTTPS or HTTP. `ca` (PEM) is trusted in addition to the
   * public roots. Refused in production.
   */
  testMode: byDefault(false, either(true, either(false, group(testMode)))),
  /** Refuses test mode. Default: `true` if `NODE_ENV` is `production`. */
  production: flag,
  /** Implies `production` and also refuses `allow`, so that internal addresses are never reachable. */
  requireProduction: byDefault(false, flag),
  /** Resolves host names. Default: the system's name servers. */
  resolver: like<Resolver>(
    (value) => typeof value === 'function',
    'must be a function from a host name to its addresses',
    'Pass a function',
  ),
  /** Limits for reused connections: their number, how long they stay idle, and their age. */
  keepAlive: group(keepAlive),
  /** The `User-Agent` of requests that don't set one. Default: `nest-deliveries/` and its version. */
  userAgent: text(/^[\x21-\x7e][\x20-\x7e]*$/, 'must be visible ASCII', "Write, for example, 'example-shop/1.0'"),
};

/** The options that must be known when the Nest module is defined, before any factory runs. */
const early = {
  /** Makes `OutboundHttp` available in every module without an import. */
  isGlobal: byDefault(false, flag),
};

export interface KeepAliveOptions extends Given<typeof keepAlive> {}
export interface OutboundHttpOptions extends Given<typeof outboundHttpOptions> {}
export interface OutboundHttpModuleOptions extends OutboundHttpOptions, Given<typeof early> {}

/** The names of all options of `OutboundHttp`, in the order of the documentation. */
export const optionNames = Object.keys(outboundHttpOptions) as (keyof OutboundHttpOptions)[];

/** Reads the client's options, and throws an `InvalidOptionsError` that names the invalid one. */
const optionsPath = new OptionPath('OutboundHttp cannot start', InvalidOptionsError);

/**
 * Validates and returns the option `isGlobal`, which must be known when the module is defined.
 *
 * @throws InvalidOptionsError
 */
export const readIsGlobal = (given: OutboundHttpModuleOptions): boolean =>
  optionsPath.read(early, given, undefined, optionNames).isGlobal;

/**
 * Checks the options and fills in the defaults.
 *
 * @throws InvalidOptionsError that names the option, the rule and the given value, and says what to do
 */
export function readOptions(given: OutboundHttpOptions): Settings {
  // Tried with Bun 1.3: it accepts the certificate of another host, and doesn't count the bytes that a socket has read.
  if (process.versions.bun !== undefined) {
    throw new InvalidOptionsError(
      "OutboundHttp cannot start: Bun doesn't enforce its checks of certificates and response sizes, which webhooks and logout tokens " +
        'rely on. Run the application with Node.js.',
    );
  }
  const options = optionsPath.read(outboundHttpOptions, given);
  const { timeout, connectTimeout = Math.min(5_000, timeout), allow, requireProduction } = options;
  if (connectTimeout > timeout) {
    optionsPath
      .at('connectTimeout')
      .refuse(given.connectTimeout, `must be at most timeout (${timeout} ms)`, 'Lower it');
  }
  if (requireProduction && options.production === false) {
    optionsPath.at('production').refuse(false, 'must not be off under requireProduction', 'Remove one of the two');
  }
  if (requireProduction && allow.length > 0) {
    optionsPath.at('allow').refuse(given.allow, 'must be empty under requireProduction', 'Remove one of the two');
  }
  const production = requireProduction || (options.production ?? process.env.NODE_ENV === 'production');
  if (production && options.testMode !== false) {
    optionsPath
      .at('testMode')
      .refuse(given.testMode, 'must be off in production', 'Remove it, or set production to false');
  }
  return {
    profile: options.profile,
    timeout,
    connectTimeout,
    deny: options.deny,
    allow,
    testMode: options.testMode !== false,
    testCa: typeof options.testMode === 'object' ? options.testMode.ca : undefined,
    resolver: options.resolver ?? dnsResolver(),
    keepAlive: options.keepAlive,
    // Many firewalls answer 403 to requests without one.
    userAgent: options.userAgent ?? `nest-deliveries/${libraryVersion}`,
  };
}

/** Whether the value is the text of an X.509 certificate that has a subject. */
function isCertificate(value: unknown): boolean {
  try {
    return typeof value === 'string' && new X509Certificate(value).subject !== '';
  } catch {
    return false;
  }
}

/** The parsed options with all defaults. Durations are in ms. */
export interface Settings {
  profile: Profile;
  timeout: number;
  connectTimeout: number;
  deny: readonly Range[];
  allow: readonly Range[];
  testMode: boolean;
  testCa: string | undefined;
  resolver: Resolver;
  keepAlive: PoolLimits;
  userAgent: string;
}

/** The parsed option `keepAlive`: how many idle connections are kept, and for how many milliseconds. */
export interface PoolLimits extends Resolved<typeof keepAlive> {}
