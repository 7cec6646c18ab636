import { type Duration, milliseconds } from '../../../options/src';
import { allowsLatin1Headers, hourMs, latin1HeaderPattern } from '../../../utils/src';
import { InvalidRequestError } from '../errors';
import type { Profile } from '../address-policy/classify-address';
import type { Settings } from '../options';
import type { DeadlineOptions } from './deadline';

/**
 * Headers that callers can't set, since they determine the receiver or the framing. Another Host could select another
 * virtual host behind a checked address, and conflicting framing enables request smuggling.
 */
const reservedHeaders = new Set([
  'host',
  'content-length',
  'transfer-encoding',
  'connection',
  'keep-alive',
  'proxy-connection',
  'proxy-authorization',
  'upgrade',
  'http2-settings',
  'expect',
  'te',
  'trailer',
]);

/** Matches a valid HTTP header name, which is a token as in RFC 9110 section 5.6.2. */
const headerNamePattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/**
 * Matches a valid HTTP header value: visible ASCII, spaces and tabs. That is RFC 9110 section 5.5 without the obsolete
 * non-ASCII bytes.
 */
const headerValuePattern = /^[\t\x20-\x7e]*$/;

/**
 * Checks custom headers. Call it when headers are configured, to find mistakes before the first delivery. Errors name
 * the header, but never contain its value.
 *
 * @throws InvalidRequestError `FORBIDDEN_HEADER` or `INVALID_HEADER`
 */
export function checkHeaders(headers: Readonly<Record<string, string>>): void {
  readHeaders(headers, '');
}

/** Validates headers, and returns them as undici's flat list of names and values. Adds User-Agent unless it is set. */
function readHeaders(headers: Readonly<Record<string, string>>, userAgent: string, allowsLatin1 = false): string[] {
  const valuePattern = allowsLatin1 ? latin1HeaderPattern : headerValuePattern;
  const seen: string[] = [];
  const list: string[] = [];
  for (const name of Object.keys(headers)) {
    const value = headers[name];
    if (!headerNamePattern.test(name)) {
      throw new InvalidRequestError(
        'INVALID_HEADER',
        `header name ${JSON.stringify(name)} is not a valid HTTP token; rename it.`,
      );
    }
    const key = name.toLowerCase();
    if (reservedHeaders.has(key)) {
      throw new InvalidRequestError('FORBIDDEN_HEADER', `header ${name} is set by the client itself; leave it out.`);
    }
    if (seen.includes(key)) {
      throw new InvalidRequestError('INVALID_HEADER', `header ${name} is set twice, in different case; keep one.`);
    }
    seen.push(key);
    if (typeof value !== 'string' || !valuePattern.test(value)) {
      throw new InvalidRequestError(
        'INVALID_HEADER',
        `header ${name} must be a string of visible ASCII, spaces and tabs; encode other characters.`,
      );
    }
    list.push(name, value);
  }
  if (!seen.includes('user-agent')) list.push('user-agent', userAgent);
  return list;
}

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE'] as const;

/** An HTTP method that the client can send. */
export type Method = (typeof METHODS)[number];

/** The request to send. */
export interface OutboundRequest {
  method: Method;
  /** The client sets Host and Content-Length, and User-Agent unless it is given here. */
  headers?: Readonly<Record<string, string>> | undefined;
  body?: string | Uint8Array | undefined;
}

/** A valid request, in the form that undici takes. */
export interface CheckedRequest {
  method: Method;
  headers: string[];
  body: string | Uint8Array | null;
}

/**
 * Validates the method, headers and body of a request, and converts them for undici.
 *
 * @throws InvalidRequestError
 */
export function readRequest(method: Method, options: PostOptions, userAgent: string): CheckedRequest {
  const { headers = {}, body } = options;
  if (!METHODS.includes(method)) {
    throw new InvalidRequestError(
      'INVALID_METHOD',
      `method must be one of ${METHODS.join(', ')}; use one of these instead of ${JSON.stringify(method)}.`,
    );
  }
  if (body !== undefined && typeof body !== 'string' && !ArrayBuffer.isView(body)) {
    throw new InvalidRequestError('INVALID_BODY', 'body must be a string or bytes; serialize it first.');
  }
  return { method, headers: readHeaders(headers, userAgent, allowsLatin1Headers in options), body: body ?? null };
}

/** Settings of one request that override those of the client. */
export interface AttemptOptions {
  profile?: Profile | undefined;
  /** Time limit for the whole attempt. */
  timeout?: Duration | undefined;
  /** Time limit for DNS, TCP and TLS. */
  connectTimeout?: Duration | undefined;
  /**
   * Time limit for DNS. `connectTimeout` then only covers TCP and TLS. Default: they share `connectTimeout`.
   *
   * @internal
   */
  resolveTimeout?: Duration | undefined;
  /**
   * Called after the addresses have been checked and before connecting. Return false to end the attempt as
   * `unreachable` with kind `withdrawn`. If it throws, `request` throws the same error.
   *
   * @internal
   */
  beforeConnect?: (() => Promise<boolean>) | undefined;
  /**
   * Awaited when the connection is open, just before the request is written, and again if it needs another connection.
   * Use it to keep to a rate limit however long connecting takes. The wait counts towards `timeout`. An error is
   * ignored.
   *
   * @internal
   */
  beforeSend?: (() => Promise<void>) | undefined;
  /**
   * Discard the response's body; `body` is then empty. Default false.
   *
   * @internal
   */
  ignoreBody?: boolean | undefined;
  /**
   * Bytes of a non-2xx response to keep despite `ignoreBody`, as far as they arrive within a second. Default 0.
   *
   * @internal
   */
  keepOfFailure?: number | undefined;
  /**
   * The receiver may get the request twice. If it closes a reused connection without a response, or with a 408, the
   * request is sent once more on a new connection. Default false.
   */
  idempotent?: boolean | undefined;
  /** Reuse a DNS answer for its TTL, at most 30 seconds. Its addresses are still checked. Default false. */
  cacheDns?: boolean | undefined;
  /** Skip NAT64 addresses that DNS64 made from allowed IPv4 addresses, instead of refusing the host. Default false. */
  ignoreDns64?: boolean | undefined;
  /** Ends the attempt as `unreachable` with kind `aborted`. */
  signal?: AbortSignal | undefined;
}

/** The options of `OutboundHttp.post`: headers, body and the settings of the attempt. */
export type PostOptions = Omit<OutboundRequest, 'method'> & AttemptOptions;
/** The options of `OutboundHttp.request`: method, headers, body and the settings of the attempt. */
export type RequestOptions = OutboundRequest & AttemptOptions;

/** Validates and returns the request's address profile, or the client's if the request sets none. */
export function readProfile(given: Profile | undefined, settings: Settings): Profile {
  if (given !== undefined && given !== 'registry' && given !== 'strict') {
    throw new InvalidRequestError('INVALID_PROFILE', `profile must be 'registry' or 'strict'; got ${String(given)}.`);
  }
  return given ?? settings.profile;
}

/** Validates and returns the request's time limits. The client's limits apply where the request sets none. */
export function readLimits(options: AttemptOptions, settings: Settings): DeadlineOptions {
  return {
    timeout: readTimeoutMs('timeout', options.timeout) ?? settings.timeout,
    connectTimeout: readTimeoutMs('connectTimeout', options.connectTimeout) ?? settings.connectTimeout,
    resolveTimeout: readTimeoutMs('resolveTimeout', options.resolveTimeout),
    signal: options.signal,
  };
}

/**
 * Converts a time limit of a request to milliseconds.
 *
 * @throws InvalidRequestError unless it is above 0 and at most an hour
 */
function readTimeoutMs(name: string, given: Duration | undefined): number | undefined {
  if (given === undefined) {
    return undefined;
  }
  const value = milliseconds(given);
  if (value === undefined || value <= 0 || value > hourMs) {
    throw new InvalidRequestError('INVALID_TIMEOUT', `${name} must be above 0 and at most 1 h; got ${String(given)}.`);
  }
  return value;
}
