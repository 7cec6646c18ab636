import type { Readable } from 'node:stream';
import { types } from 'node:util';
import { restoreBuffer } from '../compose/read-extras';
import { InvalidEmailError } from '../errors';
import type { MailerOptions } from '../transport';

/**
 * The options of `sendMail` that hold content: directly, as `{ content }`, `{ raw }` or `{ path }`, or in a list of
 * those.
 */
const contentOptionNames = ['text', 'html', 'watchHtml', 'amp', 'raw', 'icalEvent', 'alternatives', 'attachments'];

const isStream = (value: unknown): value is Readable => typeof (value as Readable | null)?.pipe === 'function';

/** Returns a URL without its login, query and fragment. */
function locationOf(url: unknown): string | undefined {
  if (typeof url !== 'string' || !/^https?:/i.test(url) || !URL.canParse(url)) return undefined;
  const { origin, pathname } = new URL(url);
  return origin + pathname;
}

/**
 * Inspects the bodies and attachments in the options of `sendMail`: it checks their types, measures them, and tracks
 * their streams.
 */
export class MailerContents {
  /** The options that hold content. Buffers that a payload has turned into JSON are restored. */
  readonly options: MailerOptions;
  /** The size of the attachments that are in memory. */
  attachmentBytes = 0;
  /** The error of a stream. nodemailer may wait forever for one that has failed before it was handed over. */
  streamError: unknown;
  /** The path of the first content that has an unsupported type, such as `attachments[0].content`. */
  private invalidContentPath: string | undefined;
  /** The streams among the contents, which must be closed if the email isn't sent. */
  private readonly streams: Readable[] = [];
  /** The option path, such as `attachments[0]`, of each file by its path or URL, and of each stream by its error. */
  private readonly optionPathsBySource = new Map<unknown, string>();

  constructor(original: MailerOptions) {
    const present = contentOptionNames.filter((name) => original[name]);
    this.options = Object.fromEntries(present.map((name) => [name, this.inspectContent(original[name], name)]));
  }

  /**
   * Throws if a content has an unsupported type.
   *
   * @throws InvalidEmailError
   */
  check(): void {
    if (this.invalidContentPath) {
      throw new InvalidEmailError(this.invalidContentPath, 'must be a string, a Buffer or a stream');
    }
  }

  /** Whether the contents can be handed over only once. */
  get hasStreams(): boolean {
    return this.streams.length > 0;
  }

  /** Returns the part whose reading caused an error, such as `attachments[0]`. A file name could name a person. */
  findFailedPart(error: unknown): string | undefined {
    const { path, sourceUrl } = Object(error) as { readonly path?: unknown; readonly sourceUrl?: unknown };
    return (
      this.optionPathsBySource.get(error) ??
      this.optionPathsBySource.get(path ?? sourceUrl) ??
      this.findByRedactedUrl(sourceUrl)
    );
  }

  /** Closes the streams of an email that is not handed over. The next attempt opens new ones. */
  discard(): void {
    for (const stream of this.streams) stream.destroy?.();
  }

  /** Finds the parts for a URL whose login and query nodemailer has hidden, as it does since version 11. */
  private findByRedactedUrl(url: unknown): string | undefined {
    const location = locationOf(url);
    const parts = [...this.optionPathsBySource].filter(([source]) => location && locationOf(source) === location);
    return parts.map(([, optionPath]) => optionPath).join(' or ') || undefined;
  }

  /** Inspects one content or a list of them, and returns it with its buffers restored. */
  private inspectContent(original: unknown, optionPath: string): unknown {
    const value = restoreBuffer(original);
    if (!value) return value;
    if (typeof value === 'string' || types.isUint8Array(value)) {
      if (optionPath.startsWith('attachments')) this.attachmentBytes += value.length;
      return value;
    }
    if (isStream(value)) return this.trackStream(value, optionPath);
    const part = value as Readonly<Record<string, unknown>>;
    const file = part['path'] || part['href'];
    if (file) this.optionPathsBySource.set(file, optionPath);
    else if (/\.(?:content|raw)$/.test(optionPath)) {
      this.invalidContentPath ??= optionPath;
      return value;
    }
    if (Array.isArray(value)) return value.map((item, index) => this.inspectContent(item, `${optionPath}[${index}]`));
    // nodemailer prefers `raw` to a file, and a file to `content`.
    const keyWithoutRaw = file ? undefined : 'content';
    const key = part['raw'] ? 'raw' : keyWithoutRaw;
    if (key !== 'content' && isStream(part['content'])) this.trackUnusedStream(part['content']);
    return key && part[key] ? { ...part, [key]: this.inspectContent(part[key], `${optionPath}.${key}`) } : value;
  }

  /** Tracks a stream that nodemailer won't read. Its error must neither fail the email nor end the process. */
  private trackUnusedStream(stream: Readable): void {
    this.streams.push(stream);
    stream.on('error', () => undefined);
  }

  /**
   * Tracks a stream and records its error. Without a listener, an error would end the process while the email waits for
   * its turn.
   */
  private trackStream(stream: Readable, optionPath: string): Readable {
    this.streams.push(stream);
    // If a body is the stream of a file, nodemailer opens that file again.
    if ('path' in stream && stream.path) this.optionPathsBySource.set(stream.path, optionPath);
    stream.on('error', (error) => {
      this.streamError = error;
      this.optionPathsBySource.set(error, optionPath);
    });
    return stream;
  }
}
