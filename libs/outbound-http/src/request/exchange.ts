import type { Dispatcher } from 'undici';
import { type Connection, UncheckedRemoteError } from './connection';
import { failureKind, type OutboundResult, type ResponseHeaders } from './outcome-of';
import type { AttemptOptions, CheckedRequest } from './read-request';
import { hasBaggage } from './baggage';
import { Deadline } from './deadline';
import { hiddenPath } from './hidden-path';

/** The maximum number of bytes that are read from the body of a response. */
const maxBodyBytes = 64 * 1024;
/**
 * How long to wait for the end of a response body that the caller ignores. The connection can only be reused if the
 * body is read to its end.
 */
const ignoredBodyTimeoutMs = 1_000;
const emptyBody = Buffer.alloc(0);

/** The options of a request that decide how much of the response body is kept. */
type BodyOptions = Pick<AttemptOptions, 'ignoreBody' | 'keepOfFailure'>;

/** The result of an exchange, and whether the response was read completely, so that the connection can be reused. */
interface ExchangeResult {
  result: OutboundResult;
  complete: boolean;
}

/**
 * Reads a response until it ends, breaks off, or exceeds the limit. As a handler for `client.dispatch`, it avoids the
 * stream that `client.request` creates for each response.
 */
class ResponseReader implements Dispatcher.DispatchHandler {
  /** The status and headers of the final response. It is undefined until they arrive. */
  #head: { status: number; headers: ResponseHeaders } | undefined;
  /** The parts of the response body that are kept for the caller. */
  readonly #chunks: Buffer[] = [];
  /** How many more body bytes may be read before the response is cut off. */
  #bytesLeftToRead = maxBodyBytes;
  /** How many more body bytes are kept for the caller. It is negative once bytes have been dropped. */
  #bytesLeftToKeep = maxBodyBytes;
  /** The timer that ends the wait for the rest of an ignored body. */
  #ignoredBodyTimer: NodeJS.Timeout | undefined;
  /** Whether the result has been reported. More data can arrive until the connection is closed, and is ignored. */
  #isFinished = false;

  /** @param done receives the result, exactly once */
  constructor(
    private readonly options: BodyOptions,
    private readonly done: (exchanged: ExchangeResult) => void,
  ) {}

  /** Does nothing. undici checks for this method to tell which of its two handler interfaces the class implements. */
  onRequestStart(): void {}

  /** Stores the status and headers. If the caller ignores the body, it also limits the wait for the body's end. */
  onResponseStart(_controller: unknown, status: number, headers: ResponseHeaders): void {
    // Below 200 are interim responses, such as 103.
    if (this.#isFinished || status < 200) {
      return;
    }
    this.#head = { status, headers };
    const length = Number(headers['content-length'] ?? (status === 204 ? 0 : NaN));
    if (!this.options.ignoreBody) {
      return;
    }
    this.#bytesLeftToKeep = status > 299 ? Math.min(maxBodyBytes, this.options.keepOfFailure ?? 0) : 0;
    if (length !== 0) {
      // Waiting is pointless if the body is too long to reach its end, and none of it is kept.
      const waitMs = length > maxBodyBytes && this.#bytesLeftToKeep === 0 ? 0 : ignoredBodyTimeoutMs;
      this.#ignoredBodyTimer = setTimeout(() => this.#finishWithResponse(false), waitMs);
    }
  }

  /** Keeps as much of a body chunk as the caller wants, and cuts the response off at the size limit. */
  onResponseData(_controller: unknown, chunk: Buffer): void {
    if (this.#isFinished) {
      return;
    }
    if (this.#bytesLeftToKeep > 0) {
      // Copy, so that a small part doesn't keep a larger chunk in memory.
      this.#chunks.push(
        chunk.length > this.#bytesLeftToKeep ? Buffer.from(chunk.subarray(0, this.#bytesLeftToKeep)) : chunk,
      );
    }
    this.#bytesLeftToKeep -= chunk.length;
    this.#bytesLeftToRead -= chunk.length;
    if (this.#bytesLeftToRead < 0) {
      this.#finishWithResponse(false);
    }
  }

  onResponseEnd(): void {
    this.#finishWithResponse(true);
  }

  onResponseError(_controller: unknown, error: Error): void {
    this.stop(toFailureResult(error));
  }

  /** Stops reading. It reports the response as far as it was received, or `otherwise` if no status has arrived. */
  stop(otherwise: OutboundResult): void {
    if (this.#head) {
      this.#finishWithResponse(false);
    } else {
      this.#finish(otherwise, false);
    }
  }

  /** Reports the response with the body that has been kept so far. */
  #finishWithResponse(complete: boolean): void {
    if (this.#isFinished) {
      return;
    }
    const { status, headers } = this.#head!;
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks) : (this.#chunks[0] ?? emptyBody);
    const truncated = !complete || (body.length > 0 && this.#bytesLeftToKeep < 0);
    this.#finish({ type: 'responded', status, headers, body, truncated }, complete);
  }

  /** Passes the result to the caller, and ignores all further data. */
  #finish(result: OutboundResult, complete: boolean): void {
    this.#isFinished = true;
    clearTimeout(this.#ignoredBodyTimer);
    this.done({ result, complete });
  }
}

/** Sends the request on the connection, and reads the response until it ends or the deadline stops the attempt. */
export function exchange(
  connection: Connection,
  { method, headers, body }: CheckedRequest,
  deadline: Deadline,
  options: BodyOptions,
): Promise<ExchangeResult> {
  return new Promise((resolve) => {
    const reader = new ResponseReader(options, resolve);
    deadline.onStop((stopped) => reader.stop(stopped));
    connection.hasOwnBaggage = hasBaggage(headers);
    connection.client.dispatch({ path: hiddenPath, method, headers, body }, reader);
  });
}

/** Converts an error that came before any response to a `refused` or `unreachable` result. */
function toFailureResult(error: unknown): OutboundResult {
  return error instanceof UncheckedRemoteError
    ? { type: 'refused', reason: 'unchecked-remote-address' }
    : { type: 'unreachable', kind: failureKind(error) };
}
