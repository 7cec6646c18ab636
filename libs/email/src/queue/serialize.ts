import { promisify, types } from 'node:util';
import { constants, deflateRaw, deflateRawSync, inflateRaw, inflateRawSync } from 'node:zlib';
import { InvalidEmailError } from '../errors';
import type { MailerOptions } from '../transport';
import { namesLocalFile, withFileContent } from './local-files';

/*
 * The stored form of the options of `sendMail`, which every later release must read:
 *
 *   deflate(version: 1 byte, length of the JSON: 4 bytes, the JSON, the bytes of all buffers)
 *
 * In the JSON, every array is `[tag, …]` and there are no objects, so no data of the application can be mistaken for a
 * tag. The format of `v8.serialize` wouldn't do, because an older Node can't read that of a newer one.
 */
type Encoded =
  | string
  | number
  | boolean
  | null
  | readonly ['undefined']
  | readonly ['number' | 'bigint' | 'date', string]
  | readonly ['bytes', start: number, length: number]
  | readonly ['list', readonly Encoded[]]
  | readonly ['object', readonly (readonly [string, Encoded])[]];

const formatVersion = 1;
const headerBytes = 5;

/** The size limit of everything in an email except its attachments. */
const maxOtherBytes = 2 * 1_024 * 1_024;
/** What each value counts towards that limit besides its text, so that the limit also bounds the number of values. */
const bytesPerValue = 4;
/** The deepest nesting of objects and arrays. */
const maxDepth = 200;
/** Up to this size, compressing blocks the event loop for about a millisecond, and isn't worth a thread. */
const maxSyncCompressionBytes = 64 * 1_024;
/** The same limit for the result of unpacking, which is faster. */
const maxSyncUnpackedBytes = 256 * 1_024;

/** Matches the paths of the options that hold the data of an attachment. `path` and `href` can be `data:` URLs. */
const attachmentDataPattern = /^attachments(?:\[\d+\])?\.(?:content|raw|path|href)$/;

/** What `EmailQueue` accepts in an email. */
export interface EmailLimits {
  /** The option `attachmentLimit`. */
  readonly attachmentBytes: number;
  /** False if nodemailer would refuse to read files for this email. */
  readonly mayReadFiles: boolean;
}

/**
 * Copies the options of `sendMail`, and the files that they name, into bytes for {@link compress}.
 *
 * @throws InvalidEmailError
 */
export function serialize(mail: MailerOptions, limits: EmailLimits): Buffer {
  const encoder = new Encoder(limits);
  const json = JSON.stringify(encoder.encode(mail, ''));
  const head = Buffer.allocUnsafe(headerBytes + Buffer.byteLength(json));
  head.writeUInt8(formatVersion, 0);
  head.writeUInt32BE(head.length - headerBytes, 1);
  head.write(json, headerBytes);
  return encoder.buffers.length === 0 ? head : Buffer.concat([head, ...encoder.buffers]);
}

/** Compresses a result of {@link serialize}. It is tuned for speed, because the caller's transaction waits. */
export async function compress(serialized: Buffer): Promise<Buffer> {
  const options = { level: constants.Z_BEST_SPEED };
  if (serialized.length <= maxSyncCompressionBytes) return deflateRawSync(serialized, options);
  return await promisify(deflateRaw)(serialized, { ...options, chunkSize: 1_024 * 1_024 });
}

/**
 * Restores the options of `sendMail` from a result of {@link compress}.
 *
 * @throws a RangeError with the code `ERR_BUFFER_TOO_LARGE` if they have more than `maxOutputLength` bytes
 */
export async function deserialize(compressed: Buffer, maxOutputLength?: number): Promise<MailerOptions> {
  const bytes = await unpack(compressed, maxOutputLength);
  if (bytes[0] !== formatVersion) throw new RangeError('A newer release has queued this email, in a newer format.');
  const jsonEnd = headerBytes + bytes.readUInt32BE(1);
  const encoded = JSON.parse(bytes.toString('utf8', headerBytes, jsonEnd)) as Encoded;
  return decode(encoded, bytes.subarray(jsonEnd)) as MailerOptions;
}

/** Unpacks a small email at once, and a large one in a thread. Only trying tells them apart. */
async function unpack(compressed: Buffer, maxOutputLength: number | undefined): Promise<Buffer> {
  if (compressed.length <= maxSyncCompressionBytes) {
    try {
      return inflateRawSync(compressed, {
        // Most emails then fit into one chunk, which saves joining several.
        chunkSize: maxSyncCompressionBytes,
        maxOutputLength: Math.min(maxSyncUnpackedBytes, maxOutputLength ?? Infinity),
      });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE') throw error;
    }
  }
  const chunkSize = Math.max(constants.Z_DEFAULT_CHUNK, compressed.length);
  return await promisify(inflateRaw)(compressed, { chunkSize, ...(maxOutputLength && { maxOutputLength }) });
}

/** Restores one value. */
function decode(encoded: Encoded, buffers: Buffer): unknown {
  if (typeof encoded !== 'object' || encoded === null) return encoded;
  switch (encoded[0]) {
    case 'number':
      return Number(encoded[1]);
    case 'bigint':
      return BigInt(encoded[1]);
    case 'date':
      return new Date(Number(encoded[1]));
    case 'bytes':
      return buffers.subarray(encoded[1], encoded[1] + encoded[2]);
    case 'list':
      return encoded[1].map((item) => decode(item, buffers));
    case 'object':
      return Object.fromEntries(encoded[1].map(([key, item]) => [key, decode(item, buffers)]));
    default:
      return undefined;
  }
}

/** Encodes one email, and counts its size on the way, so that an oversized one is refused early. */
class Encoder {
  /** The buffers of the email, in the order in which they are stored. */
  readonly buffers: Uint8Array[] = [];
  private bufferBytes = 0;
  private attachmentBytes = 0;
  private otherBytes = 0;
  /** The objects and arrays that contain the current value. */
  private readonly ancestors = new Set<object>();

  constructor(private readonly limits: EmailLimits) {}

  /**
   * Encodes the value at a path such as `context.user`.
   *
   * @param encoding the option `encoding` next to the value
   */
  encode(value: unknown, path: string, encoding?: unknown): Encoded {
    this.otherBytes += bytesPerValue;
    this.checkSize(0, path, false);
    switch (typeof value) {
      case 'string':
        this.count(byteLengthOf(value, path, encoding), path);
        return value;
      case 'boolean':
        return value;
      case 'number':
        if (Object.is(value, -0)) return ['number', '-0'];
        return Number.isFinite(value) ? value : ['number', String(value)];
      case 'bigint':
        return ['bigint', String(value)];
      case 'undefined':
        return ['undefined'];
      case 'object':
        return value === null ? null : this.encodeObject(value, path);
      default:
        return refuse(path, `is a ${typeof value}, which cannot be stored. Pass text or data instead`);
    }
  }

  private encodeObject(value: object, path: string): Encoded {
    if (types.isDate(value)) return ['date', String(value.getTime())];
    if (types.isUint8Array(value)) return this.encodeBytes(value, path);
    if (types.isAnyArrayBuffer(value)) return this.encodeBytes(Buffer.from(value), path);
    const text = textOfInstance(value);
    if (text !== undefined) return this.encode(text, path);
    if (this.ancestors.has(value)) refuse(path, 'contains itself. Pass only the fields that the template needs');
    if (this.ancestors.size >= maxDepth) {
      refuse(
        path.split(/[.[]/, 1)[0]!,
        `has more than ${maxDepth} levels. Pass only the fields that the template needs`,
      );
    }
    this.ancestors.add(value);
    const encoded: Encoded = Array.isArray(value)
      ? ['list', Array.from(value, (item, index) => this.encode(item, `${path}[${index}]`))]
      : this.encodeFields(requirePlain(value, path), path);
    this.ancestors.delete(value);
    return encoded;
  }

  private encodeFields(original: Readonly<Record<string, unknown>>, path: string): Encoded {
    const fields = namesLocalFile(original, path) ? this.readFile(original, path) : original;
    if (types.isUint8Array(fields)) return this.encodeBytes(fields, path);
    const entries = Object.entries(fields).map(([key, item]) => {
      this.otherBytes += key.length;
      return [key, this.encode(item, path ? `${path}.${key}` : key, fields['encoding'])] as const;
    });
    return ['object', entries];
  }

  private encodeBytes(bytes: Uint8Array, path: string): Encoded {
    this.count(bytes.length, path);
    const start = this.bufferBytes;
    this.buffers.push(bytes);
    this.bufferBytes += bytes.length;
    return ['bytes', start, bytes.length];
  }

  private readFile(part: Readonly<Record<string, unknown>>, path: string): ReturnType<typeof withFileContent> {
    if (!this.limits.mayReadFiles) refuse(`${path}.path`, 'names a file, but disableFileAccess is set. Pass content');
    return withFileContent(part, path, (bytes) => this.checkSize(bytes, path, path.startsWith('attachments')));
  }

  /** Adds the size of a text or buffer to the limit that applies at its path. */
  private count(bytes: number, path: string): void {
    const isAttachment = attachmentDataPattern.test(path);
    this.checkSize(bytes, path, isAttachment);
    if (isAttachment) this.attachmentBytes += bytes;
    else this.otherBytes += bytes;
  }

  /** Throws if the email would exceed a limit with this many further bytes. */
  private checkSize(bytes: number, path: string, isAttachment: boolean): void {
    const limit = this.limits.attachmentBytes;
    if (isAttachment && this.attachmentBytes + bytes > limit) {
      refuse(path, `makes the attachments larger than ${limit} bytes. Raise attachmentLimit, or attach a URL as href`);
    }
    if (!isAttachment && this.otherBytes + bytes > maxOtherBytes) {
      refuse(
        path,
        'makes the email larger than 2 MiB without its attachments. Move images and files to attachments, and pass only the fields that the template needs',
      );
    }
  }
}

/** Returns the size of a text. For an attachment that is given encoded, that is the size of the file. */
function byteLengthOf(text: string, path: string, encoding: unknown): number {
  if (!attachmentDataPattern.test(path)) return Buffer.byteLength(text);
  if (/\.(?:path|href)$/.test(path)) {
    return /^data:[^,]*;base64,/i.test(text) ? Buffer.byteLength(text, 'base64') : text.length;
  }
  return Buffer.byteLength(text, typeof encoding === 'string' && Buffer.isEncoding(encoding) ? encoding : 'utf8');
}

/** Whether an object is plain. Jest gives each test file its own `Object.prototype`, so that isn't compared. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns what a template shows for an instance that stands for one value, such as a `Decimal` or a `URL`. */
function textOfInstance(value: object): string | undefined {
  const { toJSON, toString } = value as { readonly toJSON?: unknown; readonly toString?: unknown };
  if (isPlain(value) || typeof toJSON !== 'function' || typeof toString !== 'function') return undefined;
  const text = String(toString.call(value));
  return typeof toJSON.call(value) === 'string' && !text.startsWith('[object ') ? text : undefined;
}

/** Returns an object whose fields are all that it has, and throws for any other. */
function requirePlain(value: object, path: string): Readonly<Record<string, unknown>> {
  const fields = value as Readonly<Record<string, unknown>>;
  if (fields['$$typeof']) refuse(path, 'is a React element, which cannot be stored. Render it, and pass html');
  if (typeof fields['pipe'] === 'function' || typeof fields['getReader'] === 'function') {
    refuse(path, 'is a stream, which cannot be stored. Read it into a Buffer, or pass the path of its file');
  }
  if (types.isPromise(value)) refuse(path, 'is a promise. Await it');
  if (value instanceof Blob) refuse(path, 'is a Blob, which cannot be stored. Pass await blob.arrayBuffer()');
  if (!isPlain(value)) {
    const className = (value.constructor as Function | undefined)?.name || 'a class';
    refuse(
      path,
      `is an instance of ${className}, whose methods cannot be stored. Pass text, or a plain object with the fields that the email needs`,
    );
  }
  return fields;
}

/** Throws the error for a value that can't be stored. */
function refuse(path: string, rule: string): never {
  throw new InvalidEmailError(path || 'the first argument of sendMail', rule);
}
