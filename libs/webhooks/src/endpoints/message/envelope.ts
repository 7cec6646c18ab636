/*
 * A message that is published as `data` is stored in its envelope, and one that is published as `body` as those bytes.
 * Formats must tell the two apart, and the tables have no column for that, so the start of the text decides. If the
 * application's own body starts like an envelope, its id gets a mark instead.
 */

/** Matches a JSON envelope up to the start of its `data`. */
const envelopeStartPattern = /^\{"type":"[^"]+","timestamp":"[^"]{24}",("test":true,)?"data":/;

/** How many bytes of a body are enough to recognize the start of an envelope. */
const maxStartBytes = 256;

/** The end of the id of a message whose raw body looks like an envelope. It replaces 32 random bits. */
const rawBodyIdSuffix = 'b0d1b0d1';

/**
 * Builds the standard body of a webhook: JSON with `type`, `timestamp` and `data`.
 *
 * @param time in ms since 1970
 * @param json the data as JSON
 */
export const buildEnvelope = (type: string, time: number, test: true | undefined, json: string): string =>
  `${JSON.stringify({ type, timestamp: new Date(time), test }).slice(0, -1)},"data":${json}}`;

/** Whether a body that the application published could be taken for an envelope. */
export const startsLikeEnvelope = (body: Buffer): boolean =>
  envelopeStartPattern.test(body.toString('latin1', 0, maxStartBytes));

/** Marks the UUID of a message whose own body starts like an envelope. */
export const markAsRawBody = (uuid: string): string => uuid.slice(0, -rawBodyIdSuffix.length) + rawBodyIdSuffix;

/** What a stored body contains. */
export interface StoredContent {
  /** False if the message was published as `body`. */
  readonly isEnvelope: boolean;
  readonly isTest: boolean;
  /** The `data` of an envelope, or the whole body. */
  readonly dataJson: string;
}

/**
 * Extracts the data from a message's decrypted body, and tells whether that is an envelope.
 *
 * @param uuid the message's id, which may mark the body as raw
 */
export function readStoredContent(uuid: string, body: string): StoredContent {
  const start = uuid.endsWith(rawBodyIdSuffix) ? null : envelopeStartPattern.exec(body);
  if (!start) return { isEnvelope: false, isTest: false, dataJson: body };
  return { isEnvelope: true, isTest: start[1] !== undefined, dataJson: body.slice(start[0].length, -1) };
}
