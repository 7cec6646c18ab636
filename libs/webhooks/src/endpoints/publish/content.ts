import { isDeepStrictEqual } from 'node:util';
import { applyClassRules, getterNamesOf, hasToJson, strictJson } from '../../../../queue/src';
import { WebhookInputError } from '../../core/errors';
import { isJson } from '../../core/sign/values';
import { buildEnvelope, startsLikeEnvelope } from '../message/envelope';

/** What the application publishes: data for the usual envelope, or a whole body. */
export interface Content {
  readonly type: string;
  readonly data?: unknown;
  readonly body?: Uint8Array | undefined;
  /** Marks the envelope, so that receivers can tell it from a real event. */
  readonly test?: true;
}

/** Content that has been checked and copied, so that the caller may change its objects. */
export interface CheckedContent {
  readonly type: string;
  /** The size of the body, in bytes. */
  readonly size: number;
  /** Whether it is the application's own body, and could be taken for an envelope. */
  readonly mimicsEnvelope: boolean;
  /**
   * Returns the bytes that every endpoint without a format gets, in every attempt.
   *
   * @param time the envelope's timestamp, in ms since 1970
   */
  bodyAt(time: number): Buffer;
  /** Whether another body has the same content. The envelopes of equal data differ in their timestamp. */
  isSameAs(other: Buffer): boolean;
}

/**
 * Validates and serializes the `data` or `body` of a message.
 *
 * @param limit the maximum size of the body, in bytes
 * @param path the prefix of field names in errors, such as `messages[2].`
 * @throws WebhookInputError
 */
export function checkContent(content: Content, limit: number, path = ''): CheckedContent {
  const { type, data, body, test } = content;
  const field = body === undefined ? 'data' : 'body';
  const refuse = (at: string, rule: string): never => {
    throw new WebhookInputError(at, rule, field);
  };
  const tooLarge = (): never =>
    refuse(path + field, `small enough for a body of ${limit} bytes (the option endpoints.maxMessageSize)`);
  if (body !== undefined) {
    if (body instanceof Uint8Array && body.length > limit) tooLarge();
    if (!(body instanceof Uint8Array && isJson(body))) {
      refuse(`${path}body`, 'the bytes of one valid JSON text in UTF-8');
    }
    const bytes = Buffer.from(body);
    return {
      type,
      size: bytes.length,
      mimicsEnvelope: startsLikeEnvelope(bytes),
      bodyAt: () => bytes,
      isSameAs: (other) => other.equals(bytes),
    };
  }
  if (data === undefined) refuse(`${path}data`, 'given; use null for no data');
  const envelope = (time: number, json: string): string => buildEnvelope(type, time, test, json);
  const envelopeBytes = envelope(0, '').length;
  const replaceInstance = (instance: object, at: string): unknown => {
    const shown = applyClassRules(instance, (rule) => refuse(at, rule));
    if (shown !== instance || !losesAllData(instance)) return shown;
    return refuse(at, 'must have fields or a toJSON method, because private fields and getters are not sent');
  };
  const rules = { limit: limit - envelopeBytes, refuse, tooLarge, mayLeaveOut: true, isJsonb: false, replaceInstance };
  const json = replaceLoneSurrogates(strictJson(data, `${path}data`, rules));
  return {
    type,
    size: envelopeBytes + Buffer.byteLength(json),
    mimicsEnvelope: false,
    bodyAt: (time) => Buffer.from(envelope(time, json)),
    isSameAs: (other) =>
      isDeepStrictEqual(JSON.parse(json), Object(JSON.parse(replaceLoneSurrogates(other.toString('utf8')))).data),
  };
}

/**
 * Whether an instance would be sent as `{}` although it has data. One without getters may just have no optional field
 * set.
 */
const losesAllData = (instance: object): boolean =>
  !hasToJson(instance) && Object.keys(instance).length === 0 && getterNamesOf(instance).length > 0;

/**
 * Replaces unpaired surrogates in JSON, which strict parsers refuse, by U+FFFD. `JSON.stringify` escapes only the
 * unpaired ones.
 */
const replaceLoneSurrogates = (json: string): string =>
  json.replaceAll(/\\(?:\\|ud[89a-f][0-9a-f]{2})/g, (escape) => (escape === '\\\\' ? escape : '\ufffd'));
