import { cookieOf, type Html, html, type IncomingRequest } from '../../../../pages/src';
import { isolated } from './words';

/** A text with times in it. */
export type Sentence = readonly (string | Date)[];

/** Set by the script of the pages. */
const zoneCookie = 'nest-deliveries-zone';

/** Formats times in the reader's time zone. Without scripts the zone is unknown, and times are in UTC. */
export class Clock {
  readonly zone: string | undefined;
  /** Creating one takes longer than formatting a time. */
  private readonly formats = new Map<string, Intl.DateTimeFormat>();

  constructor(
    zone: string | undefined,
    readonly now: Date = new Date(),
  ) {
    this.zone = zone !== undefined && isZone(zone) ? zone : undefined;
  }

  static of(request: IncomingRequest): Clock {
    // `decodeURIComponent` throws for a malformed cookie. Names of zones are ASCII.
    const decoded = (_: string, code: string): string => String.fromCharCode(Number.parseInt(code, 16));
    return new Clock(cookieOf(request, zoneCookie)?.replaceAll(/%([0-7][0-9a-f])/gi, decoded));
  }

  /**
   * `06:12`, or `21 Dec 06:12` on another day.
   *
   * @param reader the day that the reader has in mind
   */
  text(at: Date, reader: Date = this.now): string {
    const day = this.day(at) === this.day(reader) ? '' : `${this.day(at)} `;
    return `${day}${this.format(at, { hour: '2-digit', minute: '2-digit' })}${this.zone === undefined ? ' UTC' : ''}`;
  }

  time(at: Date, reader?: Date): Html {
    return this.described(at, this.text(at, reader));
  }

  /** Shows other words for a time, such as `in 7 days`. */
  described(at: Date, text: string): Html {
    return html`<time datetime="${at.toISOString()}" title="${this.exact(at)}">${text}</time>`;
  }

  /** With seconds. */
  precise(at: Date): Html {
    const text = this.text(at).replace(/\d\d:\d\d/, (time) => `${time}:${at.toISOString().slice(17, 19)}`);
    return this.described(at, text);
  }

  sentence(parts: Sentence): Html[] {
    return this.write(parts, (at, reader) => this.time(at, reader)).map((part) =>
      typeof part === 'string' ? isolated(part) : part,
    );
  }

  plain(parts: Sentence): string {
    return this.write(parts, (at, reader) => this.text(at, reader)).join('');
  }

  /** Names a day only once: `from 21 Dec 02:05 to 03:10`. */
  private write<T>(parts: Sentence, time: (at: Date, reader: Date) => T): (string | T)[] {
    let reader = this.now;
    return parts.map((part) => {
      if (!(part instanceof Date)) return part;
      const written = time(part, reader);
      reader = part;
      return written;
    });
  }

  private day(at: Date): string {
    return this.format(at, { day: 'numeric', month: 'short' });
  }

  /** The value of a `datetime-local` field. */
  input(at: Date): string {
    return new Date(at.getTime() + this.offset(at)).toISOString().slice(0, 16);
  }

  private exact(at: Date): string {
    return this.format(at, { dateStyle: 'long', timeStyle: 'long' });
  }

  /** In ms, positive east of Greenwich. */
  private offset(at: Date): number {
    const parts = this.format(at, { dateStyle: 'short', timeStyle: 'medium' }, 'sv-SE').replace(' ', 'T');
    return Math.round((new Date(`${parts}Z`).getTime() - at.getTime()) / 60_000) * 60_000;
  }

  private format(at: Date, options: Intl.DateTimeFormatOptions, language = 'en-GB'): string {
    const key = JSON.stringify(options);
    let format = this.formats.get(key);
    if (!format) {
      format = new Intl.DateTimeFormat(language, { ...options, timeZone: this.zone ?? 'UTC' });
      this.formats.set(key, format);
    }
    return format.format(at);
  }
}

function isZone(zone: string): boolean {
  try {
    return new Intl.DateTimeFormat('en', { timeZone: zone }).resolvedOptions().timeZone !== '';
  } catch {
    return false;
  }
}
