import { HttpException } from '@nestjs/common';
import { codeOf } from '../../../queue/src';
import { WebhookConfigurationError } from '../errors';
import { Refusal } from './refusal';

/** A request that is not verified yet. */
export interface UnverifiedRequest {
  /** By lower-case name. Several lines of a header are joined with a comma. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** Decompressed, if the request has a `Content-Encoding`. */
  readonly body: Buffer;
}

/** What the option `verify` gets. */
export interface RoutedRequest extends UnverifiedRequest {
  /** In upper case. */
  readonly method: string;
  /** Path and query as they arrived, with the global prefix, and without scheme and host. */
  readonly url: string;
  /** The parameters of the route's path, such as `tenant` in `hooks/:tenant`. */
  readonly params: Readonly<Record<string, string | undefined>>;
}

/** What a function for a scheme returns for a valid request. */
export interface VerifiedRequest {
  /**
   * The same on every attempt of the sender, 1 to 255 characters. If each tenant has its own secret, include the
   * tenant.
   */
  readonly id: string;
  /** What handlers select by. Default: the field `type` of a JSON body. */
  readonly kind?: string | undefined;
  /** The signed time, in seconds since 1970. The request is refused unless it is within `tolerance`. */
  readonly signedAt?: number | undefined;
  /** Values that handlers get as `message.headers`, under any names. They are stored encrypted. */
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
  /**
   * What the module's route answers with its 200, for senders that expect a challenge or XML. `type` is the content
   * type.
   */
  readonly reply?: { readonly type: string; readonly body: string } | undefined;
}

/**
 * Verifies the requests of any scheme. For an invalid one, it returns nothing or throws. To make the sender try again,
 * it throws Nest's `ServiceUnavailableException`.
 */
export type VerifyRequest<Request = UnverifiedRequest> = (
  request: Request,
) => VerifiedRequest | false | null | undefined | Promise<VerifiedRequest | false | null | undefined>;

/** Codes of sockets, DNS and `fetch`, and the SQLSTATE classes of a database that is down or overloaded. */
const outageCodes =
  /^(E(CONN\w+|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN|HOSTUNREACH|NETUNREACH)|UND_ERR_(\w+_TIMEOUT|SOCKET)|(08|53|57)[0-9P]\d\d)$/;

/** The libraries of most vendors throw for an invalid signature, so other errors count as one. */
function isOutage(error: unknown): boolean {
  if (error instanceof HttpException) return error.getStatus() >= 500;
  const { cause, name } = Object(error) as Partial<Error>;
  return name === 'TimeoutError' || [error, cause].some((each) => outageCodes.test(codeOf(each)));
}

/**
 * Calls the application's function for a sender.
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

export function joinedHeaders(rawHeaders: readonly string[]): Record<string, string> {
  const headers = Object.create(null) as Record<string, string>;
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index]!.toLowerCase();
    headers[name] = name in headers ? `${headers[name]}, ${rawHeaders[index + 1]}` : rawHeaders[index + 1]!;
  }
  return headers;
}
