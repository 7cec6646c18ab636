import type { OpenedEndpoint } from './opened-endpoints';
import { callApplication, errorIfPromise, FormatError, type FormatErrorLog } from '../format/format-error';
import type { Formats, IdentifiedMessage } from '../format/formats';
import { mergeHeaders } from '../format/merge-headers';
import type { SentRequest } from '../log/attempt-details';
import type { SignedHeaders } from '../../core/sign/signing-key';
import { messageIdOf } from '../../core/sign/values';
import { signedHeaders } from '../../core/send/post-webhook';

/** The request that the application's `legacyHeaders` function signs. */
export interface LegacySignature {
  /** `msg_…` */
  readonly id: string;
  readonly type: string;
  /** The exact bytes of the body. */
  readonly body: Buffer;
  /** Seconds since 1970, as in the header `webhook-timestamp`. */
  readonly timestamp: number;
  /** The bytes of the valid secrets, newest first. There are several during a rotation. */
  readonly secrets: readonly Buffer[];
  /** The headers of the endpoint's schemes, such as `webhook-signature`. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Returns headers in the format that the application used before, beside the standard ones. */
export type LegacyHeaders = (message: LegacySignature) => Readonly<Record<string, string>>;

/** A signed request to an endpoint, ready to be sent. */
export interface EndpointRequest extends SentRequest {
  readonly url: string;
  readonly body: Buffer;
}

/** The inputs of a request that differ between the attempts of a message. */
interface AttemptFacts {
  /** The number of the attempt, from 1. */
  readonly number: number;
  /** Whether an ordered endpoint gets the message outside the order of its subject. */
  readonly isOutOfOrder: boolean;
}

/** Builds the body and the headers of requests to endpoints. */
export class EndpointRequests {
  constructor(
    private readonly formats: Formats,
    private readonly legacyHeaders: LegacyHeaders | undefined,
    private readonly errorLog: FormatErrorLog,
  ) {}

  /**
   * Renders a message for an endpoint, and signs it with the endpoint's schemes or its format's `headers`.
   *
   * @throws FormatError
   */
  build(endpoint: OpenedEndpoint, message: IdentifiedMessage, attempt: AttemptFacts): EndpointRequest {
    const { url, keys, format } = endpoint;
    const formatted = this.formats.apply(endpoint, message);
    const text = formatted?.body();
    const body = text === undefined ? message.body : Buffer.from(text);
    const id = messageIdOf(message.uuid);
    const now = Date.now();
    const signed = {
      ...signedHeaders(keys, { id, kind: message.kind, body }, now),
      ...(attempt.isOutOfOrder && { 'webhook-out-of-order': 'true' }),
    };

    if (formatted && text !== undefined) {
      const option = formatted.optionPath('headers');
      const formatHeaders = formatted.headers({ body: text, secret: keys.secretText, attempt: attempt.number });
      if (formatHeaders) {
        const headers = mergeHeaders(option, endpoint.headers, signed, formatHeaders);
        return { url, body, headers, signed: keptSignatureHeaders(signed, headers) };
      }
      if (endpoint.schemes.length === 0) {
        throw new FormatError(
          option,
          `is missing, but an endpoint with the format ${format?.name} has no other signature`,
        );
      }
    }

    if (!this.legacyHeaders) return { url, body, signed, headers: { ...endpoint.headers, ...signed } };
    const timestamp = Math.floor(now / 1_000);
    const legacy = this.callLegacyHeaders(endpoint, {
      id,
      type: message.kind,
      body,
      timestamp,
      secrets: keys.secrets,
      headers: signed,
    });
    return { url, body, signed, headers: mergeHeaders('legacyHeaders', endpoint.headers, legacy, signed) };
  }

  private callLegacyHeaders(endpoint: OpenedEndpoint, signature: LegacySignature): object | undefined {
    const headers = callApplication('legacyHeaders', () => this.legacyHeaders?.(signature));
    const error = errorIfPromise('legacyHeaders', headers);
    if (!error) return headers;
    // Receivers that verify the standard signature accept such requests, so holding them back would stop an application
    // that works.
    this.errorLog.add(
      error,
      { type: signature.type, endpointId: endpoint.id },
      'The request is sent without its headers.',
    );
    return undefined;
  }
}

/** Returns the signature headers that no format has overridden. Only their values may be shown to customers. */
const keptSignatureHeaders = (signatureHeaders: SignedHeaders, sent: SignedHeaders): SignedHeaders =>
  Object.fromEntries(Object.entries(signatureHeaders).filter(([name, value]) => sent[name] === value));
