import { HttpException } from '@nestjs/common';
import { codeOf } from '../../../../queue/src';
import { WebhookConfigurationError } from '../../core/errors';
import { Refusal } from './refusal';

/** A request that is not verified yet. */
export interface UnverifiedRequest {
  /** The headers by lower-case name. Several lines of a header are joined with a comma. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** The body, decompressed if the request has a `Content-Encoding`. */
  readonly body: Buffer;
}

/** The request that is passed to the option `verify`, with its method, URL and route parameters. */
export interface RoutedRequest extends UnverifiedRequest {
  /** The HTTP method, in upper case. */
  readonly method: string;
  /** Path and query as they arrived, with the global prefix, and without scheme and host. */
  readonly url: string;
  /** The parameters of the route's path, such as `tenant` in `hooks/:tenant`. */
  readonly params: Readonly<Record<string, string | undefined>>;
}

/** The result that the option `verify` returns for a valid request. */
export interface VerifiedRequest {
  /**
   * An id of 1 to 255 characters that is the same on every attempt. If each tenant has its own secret, include the
   * tenant.
   */
  readonly id: string;
  /** The kind by which handlers select the message. Default: the field `type` of a JSON body. */
  readonly kind?: string | undefined;
  /** The signed time, in seconds since 1970. The request is refused unless it is within `tolerance`. */
  readonly signedAt?: number | undefined;
  /** Values that handlers get as `message.headers`, under any names. They are stored encrypted. */
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
  /** The body and content type of the route's 200 response, for senders that expect a challenge or XML. */
  readonly reply?: { readonly type: string; readonly body: string } | undefined;
}

/**
 * Verifies the requests of any scheme. For an invalid one, it returns nothing or throws. To make the sender try again,
 * it throws Nest's `ServiceUnavailableException`.
 */
export type VerifyRequest<Request = UnverifiedRequest> = (
  request: Request,
) => VerifiedRequest | false | null | undefined | Promise<VerifiedRequest | false | null | undefined>;

/** Matches the error codes of sockets, DNS and `fetch`, and the SQLSTATE of a database that is down or overloaded. */
const outageCodePattern =
  /^(E(CONN\w+|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN|HOSTUNREACH|NETUNREACH)|UND_ERR_(\w+_TIMEOUT|SOCKET)|(08|53|57)[0-9P]\d\d)$/;

/**
 * Whether an error from the option `verify` is a temporary outage. Any other error counts as an invalid signature,
 * because the libraries of most vendors throw for one.
 */
function isOutage(error: unknown): boolean {
  if (error instanceof HttpException) return error.getStatus() >= 500;
  const { cause, name } = Object(error) as Partial<Error>;
  return name === 'TimeoutError' || [error, cause].some((candidate) => outageCodePattern.test(codeOf(candidate)));
}

/**
 * Verifies a request with the application's function, the sender's option `verify`.
 *
 * @throws Refusal; WebhookConfigurationError if the function returns no id
 */
export async function verifyCustom(
  source: string,
  verify: VerifyRequest<RoutedRequest>,
  request: RoutedRequest,
): Promise<VerifiedRequest> {
  let result: Awaited<ReturnType<VerifyRequest>>;
  try {
    result = await verify(request);
  } catch (error) {
    const detail = `verify threw ${codeOf(error)}.`;
    throw isOutage(error) ? Refusal.unavailable(detail) : Refusal.unauthorized('signature', detail);
  }
  if (!result) throw Refusal.unauthorized('signature');
  const { id, kind } = result;
  if (typeof id === 'string' && id !== '' && (kind === undefined || typeof kind === 'string')) return result;
  throw new WebhookConfigurationError(
    `Receiver "${source}": verify must return { id, kind } for a valid request, both as text, or nothing for an invalid one.`,
  );
}

/** Converts Node's `rawHeaders` to an object with lower-case names. Repeated headers are joined with a comma. */
export function joinedHeaders(rawHeaders: readonly string[]): Record<string, string> {
  const headers = Object.create(null) as Record<string, string>;
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index]!.toLowerCase();
    const value = rawHeaders[index + 1]!;
    headers[name] = name in headers ? `${headers[name]}, ${value}` : value;
  }
  return headers;
}
