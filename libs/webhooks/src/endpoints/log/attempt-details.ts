// Only failed attempts have details, sealed in their row of the log, so a success costs nothing more and clean-up needs
// no other table. The exact cause is a column that tenants never get. Response bodies may contain anything, so they
// need `endpoints.responses`, and outboxes never keep them.
import type { OutboundResult } from '../../../../outbound-http/src';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { isAccepted, toTlsProblem } from './attempt-reason';
import type { AttemptReason, RequestHeader, ResponseText, WebhookAttempt } from '../message/message-views';
import { maskSecrets, maxReadResponseBytes, responseText } from './response-text';

/** The headers of a webhook request as they were sent, from which the details of a failed attempt are made. */
export interface SentRequest {
  readonly headers: Readonly<Record<string, string>>;
  /** The subset of `headers` that the signature schemes made. The values of all other headers may be secrets. */
  readonly signed: Readonly<Record<string, string>>;
}

/** The sealed part of a failed attempt. */
interface FailureDetail {
  readonly headers: readonly (readonly [name: string, value?: string])[];
  readonly location?: string | undefined;
  readonly response?: ResponseText | undefined;
}

/** The options that decide which details of failed attempts are stored and shown. */
export interface DetailRules {
  readonly responses: boolean;
  readonly locations: boolean;
  readonly userAgent: string;
}

/** SQL for the {@link AttemptJson} of an attempt `a`. */
export const attemptJsonSql = `jsonb_build_object(
  'endpoint', a.endpoint_id, 'message', a.message_id, 'at', a.started_at, 'duration', a.duration,
  'status', a.status, 'error', a.error, 'manual', a.manual, 'cause', a.cause, 'detail', encode(a.detail, 'hex'))`;

/** A row of the attempt log, as SQL returns it in JSON. */
export interface AttemptJson {
  readonly endpoint: string;
  readonly message: string;
  readonly at: string;
  readonly duration: number | null;
  readonly status: number | null;
  readonly error: Exclude<AttemptReason, 'answered'> | null;
  readonly manual: boolean;
  readonly cause: string | null;
  /** The sealed details of a failure, in hexadecimal digits. */
  readonly detail: string | null;
}

/** A redirect's `Location` is cut to this many characters before it is stored. */
const maxLocationLength = 2_048;

/** Returns the encryption context of an attempt's details, which binds them to their endpoint and message. */
const detailEncryptionContext = (endpoint: string, message: string): string[] => ['attempt', endpoint, message];

/** Seals what helps a customer to find out why an attempt failed, and opens it again. */
export class AttemptDetails {
  /** How many bytes to read of a response that isn't 2xx. It is 0 if responses aren't stored. */
  readonly responseBytes: number;

  constructor(
    private readonly keyring: WebhookKeyring,
    private readonly rules: DetailRules,
  ) {
    this.responseBytes = rules.responses ? maxReadResponseBytes : 0;
  }

  /** Encrypts the request headers, redirect and response of a failed attempt, without secrets. Returns base64. */
  async seal(
    endpoint: string,
    message: string,
    { headers, signed }: SentRequest,
    result: OutboundResult,
  ): Promise<string> {
    const names = Object.keys(headers);
    const secrets = names.filter((name) => !Object.hasOwn(signed, name)).map((name) => String(headers[name]));
    const hasAgent = names.some((name) => name.toLowerCase() === 'user-agent');
    const answer = result.type === 'responded' ? result : undefined;
    const isRedirect = answer !== undefined && answer.status >= 300 && answer.status <= 399;
    const location = isRedirect && this.rules.locations ? [answer.headers.location].flat()[0] : undefined;
    const detail: FailureDetail = {
      headers: [
        ...names.map((name) => (Object.hasOwn(signed, name) ? ([name, signed[name]] as const) : ([name] as const))),
        ...(hasAgent ? [] : [['User-Agent', this.rules.userAgent] as const]),
      ],
      location:
        location &&
        maskSecrets(location, secrets)
          .slice(0, maxLocationLength)
          .replaceAll(/[\p{Cc}\p{Bidi_Control}]/gu, '\ufffd'),
      response: answer && (await responseText(answer, secrets)),
    };
    return this.keyring
      .sealBytes(detailEncryptionContext(endpoint, message), Buffer.from(JSON.stringify(detail)))
      .toString('base64');
  }

  /** Converts a row of the attempt log into the attempt that tenants see. */
  toAttemptView(row: AttemptJson): WebhookAttempt {
    const { headers, location, response } = this.tryOpenDetail(row) ?? {};
    const tls = row.error === 'certificate' ? toTlsProblem(row.cause ?? '') : undefined;
    return {
      at: new Date(row.at),
      duration: row.duration ?? undefined,
      status: row.status ?? undefined,
      reason: row.error ?? 'answered',
      accepted: isAccepted(row.status),
      manual: row.manual,
      ...(tls && { tls }),
      // Turning the options off also hides what was kept before.
      ...(location && this.rules.locations && { location }),
      ...(response && this.rules.responses && { response }),
      ...(headers && { requestHeaders: headers.map(([name, value]): RequestHeader => ({ name, value })) }),
    };
  }

  /** Decrypts an attempt's details. Returns undefined if it has none, or the keyring can't open them. */
  private tryOpenDetail({ endpoint, message, detail }: AttemptJson): FailureDetail | undefined {
    if (detail === null) return undefined;
    try {
      return JSON.parse(
        this.keyring.openBytes(detailEncryptionContext(endpoint, message), Buffer.from(detail, 'hex')).toString('utf8'),
      ) as FailureDetail;
    } catch (error) {
      if (error instanceof SealBrokenError) return undefined;
      throw error;
    }
  }
}
