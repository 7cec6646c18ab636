// Only `idempotent` requests are repeated if a reused connection turns out to be closed. The receiver may already have
// processed the request. This is also why the default idle time is short: it ends before that of most servers.
//
// A client keeps up to 16 MiB of TLS sessions, and the DNS answers for up to 10,000 names, each for at most 30 seconds.
import { createSecureContext, rootCertificates, type SecureContext } from 'node:tls';
import { InvalidRequestError } from '../errors';
import type { Profile } from '../address-policy/classify-address';
import {
  type Destination,
  type DestinationRules,
  type DestinationVerdict,
  readDestination,
} from '../address-policy/read-destination';
import type { RefusalReason, Verdict } from '../address-policy/address-tables';
import { type OutboundHttpOptions, readOptions, type Settings } from '../options';
import { type Resolution, resolveDestination, resolveLiteral } from '../resolve';
import {
  type CheckedRequest,
  type Method,
  type PostOptions,
  readLimits,
  readProfile,
  readRequest,
  type RequestOptions,
} from './read-request';
import { ConnectionPool } from './connection-pool';
import { exchange } from './exchange';
import { Deadline, type DeadlineOptions, type Stopped } from './deadline';
import { loadUndiciClient, warnOfOutdatedUndici } from './load-undici';
import type { OutboundResult } from './outcome-of';
import type { Connection, Route } from './connection';
import { TlsSessions } from './tls-sessions';
import { DnsCache } from '../dns/dns-cache';

/** The maximum number of allowed URLs whose verdict is cached for each profile. A URL has at most 2 KB. */
const maxCachedDestinations = 10_000;

/** The TLS context that was created last for test mode, with the CA that it trusts. */
let lastTestContext: { ca: string; context: SecureContext } | undefined;

/**
 * Returns a TLS context that trusts a test CA as well as the public roots. The last one is cached, because parsing the
 * root certificates is slow, and a test suite creates many clients with the same CA.
 */
function secureContextTrusting(ca: string): SecureContext {
  if (lastTestContext?.ca !== ca) {
    lastTestContext = { ca, context: createSecureContext({ ca: [...rootCertificates, ca] }) };
  }
  return lastTestContext.context;
}

/**
 * Asks the caller's `beforeConnect` whether to continue, after the addresses have been checked.
 *
 * @returns the result that ends the attempt, or undefined to continue
 */
async function runBeforeConnect(
  beforeConnect: RequestOptions['beforeConnect'],
  deadline: Deadline,
): Promise<OutboundResult | undefined> {
  if (!beforeConnect) {
    return undefined;
  }
  deadline.pausePhaseTimer();
  const answer = await deadline.race(beforeConnect());
  if (typeof answer !== 'boolean') {
    return answer;
  }
  return answer ? undefined : { type: 'unreachable', kind: 'withdrawn' };
}

/** Wraps the caller's `beforeSend` hook so that it never throws or rejects. */
const ignoringErrors = (beforeSend: RequestOptions['beforeSend']): Route['beforeSend'] =>
  beforeSend &&
  (() =>
    Promise.resolve()
      .then(beforeSend)
      .catch(() => undefined));

/** The error kinds which mean that the receiver has closed the connection. */
const connectionClosedKinds = new Set(['connection-closed', 'ECONNRESET', 'EPIPE']);

/**
 * Whether the receiver closed an idle connection while the request was on its way. Some servers send a 408 before they
 * close.
 */
function wasConnectionStale({ isReused, hasReceived }: Connection, result: OutboundResult): boolean {
  if (!isReused) return false;
  if (result.type === 'responded') return result.status === 408;
  return result.type === 'unreachable' && connectionClosedKinds.has(result.kind) && !hasReceived;
}

/**
 * An HTTP client for URLs from third parties. Each attempt parses the URL, resolves the host once, checks every
 * address, connects only to those addresses, and reads a limited response.
 */
export class OutboundHttp {
  /** The client's validated options, with their defaults. */
  readonly #settings: Settings;
  /** The idle connections that later attempts can reuse. */
  readonly #pool: ConnectionPool;
  readonly #dns: DnsCache;
  /** The parsed URLs that each profile has allowed, so that repeated requests skip the check. */
  readonly #allowedUrlCache: Readonly<Record<Profile, Map<string, DestinationVerdict>>> = {
    registry: new Map(),
    strict: new Map(),
  };
  /** Logs a warning for operators about a refused address or an invalid request. */
  readonly #warn: (message: string) => void;

  /**
   * Creates a client with its own address rules, connection pool and DNS cache.
   *
   * @param warn logs refused addresses for operators; callers never see them
   * @throws InvalidOptionsError
   */
  constructor(options: OutboundHttpOptions = {}, warn: (message: string) => void = () => undefined) {
    this.#settings = readOptions(options);
    this.#warn = warn;
    warnOfOutdatedUndici();
    const { testCa, keepAlive } = this.#settings;
    const secureContext = testCa === undefined ? createSecureContext() : secureContextTrusting(testCa);
    this.#pool = new ConnectionPool({ secureContext, sessions: new TlsSessions() }, keepAlive);
    this.#dns = new DnsCache(this.#settings.resolver);
  }

  /** The `User-Agent` of requests that don't set one. */
  get userAgent(): string {
    return this.#settings.userAgent;
  }

  /** Sends a POST request. See {@link request}. */
  post(url: string, options: PostOptions = {}): Promise<OutboundResult> {
    return this.#attempt('POST', url, options);
  }

  /** Sends an HTTP request in one attempt. Errors are returned as results, even for an invalid request. */
  async request(url: string, options: RequestOptions): Promise<OutboundResult> {
    return this.#attempt(options.method, url, options);
  }

  /** Validates the request and its URL, and then sends it within its time limits. */
  async #attempt(method: Method, url: string, options: PostOptions): Promise<OutboundResult> {
    let request: CheckedRequest;
    let rules: DestinationRules;
    let limits: DeadlineOptions;
    try {
      request = readRequest(method, options, this.#settings.userAgent);
      rules = this.#rulesForProfile(options.profile);
      limits = readLimits(options, this.#settings);
    } catch (error) {
      if (!(error instanceof InvalidRequestError)) throw error;
      this.#warn(error.message);
      return { type: 'invalid', code: error.code, message: error.message };
    }
    const verdict = this.#readDestination(url, rules);
    if (!verdict.allowed) {
      return this.#refuse(verdict.reason, verdict.address);
    }
    const { destination } = verdict;
    // Load undici before the deadline starts, so that the loading time doesn't count against the receiver.
    loadUndiciClient();
    const deadline = new Deadline(limits);
    try {
      const result = await this.#resolveAndSend(destination, rules, deadline, request, options);
      // The receiver may have moved, or its owner may be correcting the records.
      if (result.type !== 'responded') this.#dns.forget(destination.hostname);
      return result;
    } finally {
      deadline.release();
    }
  }

  /** Resolves the host, checks its addresses, and sends the request if all of them are allowed. */
  async #resolveAndSend(
    destination: Destination,
    rules: DestinationRules,
    deadline: Deadline,
    request: CheckedRequest,
    options: PostOptions,
  ): Promise<OutboundResult> {
    // Skip the DNS lookup if the caller's signal has already aborted.
    const resolved =
      deadline.stopped ??
      (destination.literal ? resolveLiteral(destination) : await this.#resolve(destination, rules, deadline, options));
    switch (resolved.type) {
      case 'resolved': {
        const route = {
          destination,
          addresses: resolved.addresses,
          deadline,
          beforeSend: ignoringErrors(options.beforeSend),
        };
        return (await runBeforeConnect(options.beforeConnect, deadline)) ?? (await this.#send(route, request, options));
      }
      case 'refused':
        return this.#refuse(resolved.reason, resolved.address);
      case 'unresolved':
        return { type: 'unreachable', kind: resolved.kind };
      default:
        return resolved;
    }
  }

  /**
   * Checks whether this client's ranges and test mode allow a URL, without a DNS lookup. Otherwise it works like the
   * function `checkDestination`.
   */
  checkDestination(url: string, options: { profile?: Profile } = {}): Verdict {
    const verdict = readDestination(url, this.#rulesForProfile(options.profile));
    return verdict.allowed ? { allowed: true } : { allowed: false, reason: verdict.reason };
  }

  /** Closes idle connections and stops keeping new ones. Running attempts are not affected. */
  close(): void {
    this.#pool.close();
  }

  /**
   * Parses and checks a URL, and caches the verdict if it is allowed. The verdict depends only on the URL and the
   * rules, of which only the profile varies.
   */
  #readDestination(url: string, rules: DestinationRules): DestinationVerdict {
    const cache = this.#allowedUrlCache[rules.profile];
    const cached = cache.get(url);
    if (cached) {
      return cached;
    }
    const verdict = readDestination(url, rules);
    if (verdict.allowed) {
      if (cache.size >= maxCachedDestinations) {
        cache.clear();
      }
      cache.set(url, verdict);
    }
    return verdict;
  }

  /** Looks up the destination's host name within the deadline, and checks its addresses. */
  async #resolve(
    destination: Destination,
    rules: DestinationRules,
    deadline: Deadline,
    { cacheDns, ignoreDns64 }: PostOptions,
  ): Promise<Resolution | Stopped> {
    const resolver = cacheDns ? this.#dns.resolve : this.#settings.resolver;
    deadline.enter('resolve');
    const lookupAbort = new AbortController();
    try {
      return await deadline.race(resolveDestination(destination, rules, resolver, lookupAbort.signal, ignoreDns64));
    } finally {
      // Abort only if the resolver is still running, since an abort creates an error with a stack trace.
      if (deadline.stopped) lookupAbort.abort();
    }
  }

  /**
   * Sends the request, and then releases or closes the connection. An idempotent request is repeated on a new
   * connection if the receiver had closed the reused one.
   */
  async #send(
    route: Route,
    request: CheckedRequest,
    options: PostOptions,
    connection = this.#pool.acquire(route),
  ): Promise<OutboundResult> {
    const { deadline, beforeSend } = route;
    // A new connection awaits `beforeSend` itself, once its socket is open.
    if (beforeSend && connection.isReused) {
      const stopped = await deadline.race(beforeSend());
      if (stopped) {
        this.#pool.release(connection);
        return stopped;
      }
    }
    const { result, complete } = await exchange(connection, request, deadline, options);
    const shouldResend = options.idempotent && !deadline.stopped && wasConnectionStale(connection, result);
    if (complete && !shouldResend) {
      this.#pool.release(connection);
    } else {
      connection.destroy();
    }
    return shouldResend ? this.#send(route, request, options, this.#pool.open(route)) : result;
  }

  /** Returns a `refused` result, and logs the address for operators, since callers must not see it. */
  #refuse(reason: RefusalReason, address: string | undefined): OutboundResult {
    if (address !== undefined) {
      this.#warn(`Refused to connect to ${address}: ${reason}.`);
    }
    return { type: 'refused', reason };
  }

  /** Returns the destination rules for a request's profile, or for the client's if the request sets none. */
  #rulesForProfile(profile: Profile | undefined): DestinationRules {
    const { deny, allow, testMode } = this.#settings;
    return { profile: readProfile(profile, this.#settings), deny, allow, testMode };
  }
}
