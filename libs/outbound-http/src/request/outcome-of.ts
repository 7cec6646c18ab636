import type { RefusalReason } from '../address-policy/address-tables';
import type { InvalidRequestCode } from '../errors';

/** Whether to retry after a result. Plain data that a channel maps to its own outcome. */
export type OutboundOutcome =
  | { type: 'succeeded' }
  /** `retryAfter` is the unparsed header; an array if it occurred more than once. */
  | { type: 'retry'; kind: string; retryAfter?: string | string[] }
  | { type: 'failed'; kind: string };

/**
 * Maps a result to an outcome. 2xx succeeds. 408, 429, 5xx, time-outs and missing responses are retried. Everything
 * else fails: other statuses including redirects, refused destinations and invalid requests.
 *
 * `kind` is the status code (`503`), `refused:<reason>`, `timeout:<phase>`, the code of an invalid request such as
 * `INVALID_HEADER`, or the kind of an unreachable result.
 */
export function outcomeOf(result: OutboundResult): OutboundOutcome {
  switch (result.type) {
    case 'responded':
      return statusToOutcome(result.status, result.headers['retry-after']);
    case 'refused':
      return { type: 'failed', kind: `refused:${result.reason}` };
    case 'invalid':
      return { type: 'failed', kind: result.code };
    case 'timedOut':
      return { type: 'retry', kind: `timeout:${result.phase}` };
    default:
      return { type: 'retry', kind: result.kind };
  }
}

/** Maps an HTTP status to an outcome: 2xx succeeds, 408, 429 and 5xx are retried, and all others fail. */
function statusToOutcome(status: number, retryAfter: string | string[] | undefined): OutboundOutcome {
  if (status >= 200 && status <= 299) {
    return { type: 'succeeded' };
  }
  const kind = String(status);
  if (status === 408 || status === 429 || (status >= 500 && status <= 599)) {
    return retryAfter === undefined ? { type: 'retry', kind } : { type: 'retry', kind, retryAfter };
  }
  return { type: 'failed', kind };
}

/** The headers of a response, by lower-case name. Repeated headers are arrays, in the received order. */
export type ResponseHeaders = Readonly<Record<string, string | string[] | undefined>>;

/** The phase in which an attempt timed out. */
export type Phase = 'resolve' | 'connect' | 'response';

/** The result of one HTTP attempt: a response, or the reason why none came. Receivers can't cause exceptions. */
export type OutboundResult =
  | {
      type: 'responded';
      status: number;
      headers: ResponseHeaders;
      /** The first 64 KiB of the body at most. It is not decompressed. */
      body: Buffer;
      /** The body is incomplete: too long, cut off, or out of time. */
      truncated: boolean;
    }
  /** The rules forbid the destination, so retrying doesn't help unless its addresses change. */
  | { type: 'refused'; reason: RefusalReason }
  /** The request is invalid and was not sent. Retrying doesn't help. */
  | { type: 'invalid'; code: InvalidRequestCode; message: string }
  /** No response in time. */
  | { type: 'timedOut'; phase: Phase }
  /**
   * No response. `kind` is the platform's code (`ECONNREFUSED`, `CERT_HAS_EXPIRED` …), `dns:` and the resolver's code,
   * `connection-closed` if the connection ended before a response, `response-too-large` if too much data arrived before
   * the status, `aborted` by the caller's signal, or `withdrawn` by `beforeConnect`.
   */
  | { type: 'unreachable'; kind: string };

/** The format of error kinds that are safe to store; see `OutboundResult`. */
const safeKindPattern = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}$/;

/** undici's code for a socket that closed before a response. */
const socketClosedCode = 'UND_ERR_SOCKET';

/** A name for an error that is safe to store: the platform's code or the error's class, but never the message. */
export function failureKind(error: unknown): string {
  if (typeof error !== 'object' || error === null) {
    return 'unknown';
  }
  const code = 'code' in error ? error.code : undefined;
  if (code === socketClosedCode) {
    return 'connection-closed';
  }
  const errorName = error instanceof Error ? error.name : '';
  const kind = typeof code === 'string' ? code : errorName;
  return safeKindPattern.test(kind) ? kind : 'unknown';
}
