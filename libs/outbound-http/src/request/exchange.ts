import type { Dispatcher } from 'undici';
import { type Connection, UncheckedRemoteError } from './connection';
import { failureKind, type OutboundResult, type ResponseHeaders } from './outcome-of';
import type { AttemptOptions, CheckedRequest } from './read-request';
import { Deadline } from './deadline';
import { hiddenPath } from './hidden-path';

/** Maximum number of body bytes to read. */
const MAX_BODY = 64 * 1024;
/** How long to wait for the end of a body that the caller ignores, in ms. Otherwise the connection can't be reused. */
const PATIENCE = 1_000;
const NO_BODY = Buffer.alloc(0);

type BodyOptions = Pick<AttemptOptions, 'ignoreBody' | 'keepOfFailure'>;

/** The result of an exchange, and whether the response was read completely, so that the connection can be reused. */
interface Exchanged {
  result: OutboundResult;
  complete: boolean;
}

/**
 * Reads a response until it ends, breaks off, or exceeds the limit. As a handler for `client.dispatch`, it avoids the
 * stream that `client.request` creates for each response.
 */
class ResponseReader implements Dispatcher.DispatchHandler {
  #head: { status: number; headers: ResponseHeaders } | undefined;
  readonly #chunks: Buffer[] = [];
  #room = MAX_BODY;
  /** Bytes that are still to be kept. */
  #wanted = MAX_BODY;
  #impatience: NodeJS.Timeout | undefined;
  /** More data can arrive until the connection is closed. */
  #over = false;

  /** @param done called once */
  constructor(
    private readonly options: BodyOptions,
    private readonly done: (exchanged: Exchanged) => void,
  ) {}

  /** Tells undici which of its two interfaces this is. */
  onRequestStart(): void {}

  onResponseStart(_controller: unknown, status: number, headers: ResponseHeaders): void {
    // Below 200 are interim responses, such as 103.
    if (this.#over || status < 200) {
      return;
    }
    this.#head = { status, headers };
    const length = Number(headers['content-length'] ?? (status === 204 ? 0 : NaN));
    if (!this.options.ignoreBody) {
      return;
    }
    this.#wanted = status > 299 ? Math.min(MAX_BODY, this.options.keepOfFailure ?? 0) : 0;
    if (length !== 0) {
      this.#impatience = setTimeout(() => this.#end(false), length > MAX_BODY && this.#wanted === 0 ? 0 : PATIENCE);
    }
  }

  onResponseData(_controller: unknown, chunk: Buffer): void {
    if (this.#over) {
      return;
    }
    if (this.#wanted > 0) {
      // Copy, so that a small part doesn't keep a larger chunk in memory.
      this.#chunks.push(chunk.length > this.#wanted ? Buffer.from(chunk.subarray(0, this.#wanted)) : chunk);
    }
    this.#wanted -= chunk.length;
    this.#room -= chunk.length;
    if (this.#room < 0) {
      this.#end(false);
    }
  }

  onResponseEnd(): void {
    this.#end(true);
  }

  onResponseError(_controller: unknown, error: Error): void {
    this.stop(failure(error));
  }

  /** Ends with the response as far as it was received, or with `otherwise`. */
  stop(otherwise: OutboundResult): void {
    if (this.#head) {
      this.#end(false);
    } else {
      this.#finish(otherwise, false);
    }
  }

  #end(complete: boolean): void {
    if (this.#over) {
      return;
    }
    const { status, headers } = this.#head!;
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks) : (this.#chunks[0] ?? NO_BODY);
    const truncated = !complete || (body.length > 0 && this.#wanted < 0);
    this.#finish({ type: 'responded', status, headers, body, truncated }, complete);
  }

  #finish(result: OutboundResult, complete: boolean): void {
    this.#over = true;
    clearTimeout(this.#impatience);
    this.done({ result, complete });
  }
}

/** Sends the request to the destination that holds the connection, and reads the response, until the deadline. */
export function exchange(
  connection: Connection,
  { method, headers, body }: CheckedRequest,
  deadline: Deadline,
  options: BodyOptions,
): Promise<Exchanged> {
  return new Promise((resolve) => {
    const reader = new ResponseReader(options, resolve);
    deadline.onStop((stopped) => reader.stop(stopped));
    connection.client.dispatch({ path: hiddenPath, method, headers, body }, reader);
  });
}

function failure(error: unknown): OutboundResult {
  return error instanceof UncheckedRemoteError
    ? { type: 'refused', reason: 'unchecked-remote-address' }
    : { type: 'unreachable', kind: failureKind(error) };
}
