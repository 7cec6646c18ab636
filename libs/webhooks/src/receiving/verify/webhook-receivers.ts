import type { IncomingMessage } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { WebhookConfigurationError } from '../../core/errors';
import { findCopy } from './copied-bodies';
import { joinedHeaders } from './custom-scheme';
import { earlyBodies } from './early-bodies';
import { findBody, getRawHeaders } from './host-request';
import { Refusal } from './refusal';
import { SenderLog } from './sender-log';
import { type Verification, WebhookVerifier, type WebhookVerifierOptions } from './webhook-verifier';

/** The parts of an HTTP adapter's request that are used here. */
export interface PlatformRequest extends IncomingMessage {
  readonly originalUrl?: string;
  readonly params?: Record<string, string>;
  /** Set by Nest's `rawBody` option, and by some hosting platforms. */
  readonly rawBody?: Buffer;
  /** Fastify wraps Node's request. */
  readonly raw?: IncomingMessage;
}

/**
 * The size above which bodies are verified one per turn of the event loop. Parsing a burst of them at once would keep
 * the process from reading PostgreSQL's responses until they time out.
 */
const largeBodyBytes = 65_536;

/** The verifiers of an application, by sender name. */
export class WebhookReceivers {
  /**
   * The counts and log lines of each sender's results.
   *
   * @internal
   */
  readonly log: SenderLog;
  /** The inbox's metric. @internal */
  readonly counts: SenderLog['metric'];
  /**
   * The senders that have handlers, with the names of those. Their messages count as accepted only when they are
   * stored.
   *
   * @internal
   */
  readonly inInbox = new Map<string, readonly string[]>();
  private readonly bySource: ReadonlyMap<string, WebhookVerifier>;
  /** Resolves in the turn of the event loop that was given to the last large body. */
  private lastLargeBodyTurn: Promise<void> = Promise.resolve();

  /** @throws WebhookConfigurationError */
  constructor(options: Readonly<Record<string, WebhookVerifierOptions>> = {}) {
    this.bySource = new Map(
      Object.entries(options).map(([source, keys]) => [source, new WebhookVerifier(source, keys)]),
    );
    this.log = new SenderLog([...this.bySource.keys()]);
    this.counts = this.log.metric;
  }

  /**
   * Returns a sender's verifier.
   *
   * @param usedBy the code that names the sender, for the error's message
   * @throws WebhookConfigurationError for an unknown sender
   */
  get(source: string, usedBy = `@VerifyWebhook("${source}")`): WebhookVerifier {
    const verifier = this.bySource.get(source);
    if (verifier) return verifier;
    const known = [...this.bySource.keys()].join(', ') || 'none';
    throw new WebhookConfigurationError(
      `${usedBy} names an unknown sender; known senders: ${known}. Add it to the option receive.`,
    );
  }

  /**
   * Returns the verifiers of all senders.
   *
   * @internal
   */
  all(): WebhookVerifier[] {
    return [...this.bySource.values()];
  }

  /**
   * Reads and verifies a sender's HTTP request, and records a refusal.
   *
   * @throws HttpException, WebhookConfigurationError
   * @internal
   */
  async verify(source: string, request: PlatformRequest): Promise<Verification> {
    const verifier = this.get(source);
    const { method, url } = request.raw ?? request;
    const rawHeaders = getRawHeaders(request.raw ?? request);
    try {
      const body = await readRawBody(request, verifier.limit);
      if (body.length > largeBodyBytes) {
        this.lastLargeBodyTurn = this.lastLargeBodyTurn.then(() => setImmediate());
        await this.lastLargeBodyTurn;
      }
      const headers = joinedHeaders(rawHeaders);
      const verification = await verifier.verifyAny(rawHeaders, {
        body,
        headers,
        method: method!,
        url: request.originalUrl ?? url!,
        params: { ...request.params },
      });
      if (!this.inInbox.has(source)) this.log.record(source, 'verified', { kind: verification.message.kind });
      const contentType = headers['content-type'];
      return contentType ? { ...verification, message: { ...verification.message, contentType } } : verification;
    } catch (error) {
      if (error instanceof Refusal) throw this.refuse(source, error);
      this.log.record(source, 'invalid', {
        cause: error instanceof WebhookConfigurationError ? error.message : undefined,
      });
      throw error;
    }
  }

  /**
   * Counts and logs a refused request, and returns the HTTP error for its sender.
   *
   * @internal
   */
  refuse(source: string, { reason, detail, answer }: Refusal): Error {
    this.log.record(source, reason, { cause: detail });
    return answer;
  }
}

/**
 * Returns the raw body of a request: the one that was read early, `rawBody`, the stream's content, or a copy of what a
 * parser read.
 *
 * @throws Refusal, WebhookConfigurationError
 */
async function readRawBody(request: PlatformRequest, limit: number): Promise<Buffer> {
  const incoming = request.raw ?? request;
  const earlyBody = earlyBodies.get(incoming);
  // If the bytes were gone, a middleware may have fetched them from a place that only the application knows.
  const hasRawBody = Buffer.isBuffer(request.rawBody) && request.rawBody.length > 0;
  const known =
    hasRawBody && (!earlyBody || earlyBody instanceof WebhookConfigurationError) ? request.rawBody : earlyBody;
  const left = known ?? (await findBody(incoming, limit, request.rawBody).finally(() => incoming.resume()));
  // What the application has left of the bytes comes before the copy, because a middleware may have decoded them.
  const found = left instanceof WebhookConfigurationError ? ((await findCopy(incoming)) ?? left) : left;
  if (found instanceof Error) throw found;
  const body = 'bytes' in found ? found.bytes : found;
  if (body.length > limit) throw Refusal.tooLarge(limit);
  return body;
}
