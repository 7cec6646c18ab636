import { requestCookie, type Html, html, type IncomingRequest } from '../../../../pages/src';
import { bidiIsolated, spanText } from './text';
import { minuteMs, secondMs } from '../../../../utils/src';

/** A text in parts, whose dates are formatted later in the user's time zone. */
export type Sentence = readonly (string | Date)[];

/** The cookie in which the dashboard's script stores the browser's time zone. */
const zoneCookie = 'nest-deliveries-zone';

/** A sentence gives no age for a time that is more recent than this, so that it doesn't change with each refresh. */
const minShownAgeMs = 90_000;

/**
 * Says when something will happen: `at 06:12`, `in 20 s` or `due now`. A near time is given in seconds, because its
 * minute may already have begun.
 */
export function upcomingTime(at: Date, now: Date = new Date()): Sentence {
  const leftMs = at.getTime() - now.getTime();
  if (leftMs < secondMs) return ['due now'];
  return leftMs < minuteMs ? [`in ${spanText(now, at)}`] : ['at ', at];
}

/** Formats times in the user's time zone. Without scripts the zone is unknown, and times are in UTC. */
export class Clock {
  /** The user's IANA time zone, if it is known and valid. */
  readonly zone: string | undefined;
  /** A cache of formatters by their options, because creating one takes longer than formatting a time. */
  private readonly formats = new Map<string, Intl.DateTimeFormat>();

  constructor(
    zone: string | undefined,
    readonly now: Date = new Date(),
  ) {
    this.zone = zone !== undefined && isValidTimeZone(zone) ? zone : undefined;
  }

  /** Creates a clock for the time zone in the request's cookie. */
  static fromRequest(request: IncomingRequest): Clock {
    // `decodeURIComponent` throws for a malformed cookie. Names of zones are ASCII.
    const decoded = (_: string, code: string): string => String.fromCharCode(Number.parseInt(code, 16));
    return new Clock(requestCookie(request, zoneCookie)?.replaceAll(/%([0-7][0-9a-f])/gi, decoded));
  }

  /**
   * Formats a time as `06:12`, or as `21 Dec 06:12` on another day.
   *
   * @param referenceDate a time on the day that needs no date. Default: now
   */
  text(at: Date, referenceDate: Date = this.now): string {
    const day = this.day(at) === this.day(referenceDate) ? '' : `${this.day(at)} `;
    return `${day}${this.format(at, { hour: '2-digit', minute: '2-digit' })}${this.zone === undefined ? ' UTC' : ''}`;
  }

  /** Renders a `<time>` element with hour and minute, and with the date unless it is that of `referenceDate`. */
  time(at: Date, referenceDate?: Date): Html {
    return this.timeWithText(at, this.text(at, referenceDate));
  }

  /** Renders a time with its age, such as `00:03 (23 h ago)`. */
  timeAndAge(at: Date, referenceDate?: Date): Html {
    const hasAge = this.now.getTime() - at.getTime() >= minShownAgeMs;
    return html`${this.time(at, referenceDate)}${hasAge && html` <span class="age">(${spanText(at, this.now)} ago)</span>`}`;
  }

  /** Renders the age of a past time for a table, such as `23 h ago`, above the time itself. */
  age(at: Date): Html {
    return this.relativeTime(at, `${spanText(at, this.now)} ago`);
  }

  /** Renders a text such as `in 7 days` above the time itself, because a tooltip would need a mouse. */
  relativeTime(at: Date, text: string): Html {
    return html`${this.timeWithText(at, text)} <small class="exact">${this.text(at)}</small>`;
  }

  /** Renders a `<time>` element with a custom text, such as `in 7 days`, and the exact time as its tooltip. */
  private timeWithText(at: Date, text: string): Html {
    return html`<time datetime="${at.toISOString()}" title="${this.exact(at)}">${text}</time>`;
  }

  /** Renders a `<time>` element that includes the seconds. */
  timeWithSeconds(at: Date): Html {
    const text = this.text(at).replace(/\d\d:\d\d/, (time) => `${time}:${at.toISOString().slice(17, 19)}`);
    return this.timeWithText(at, text);
  }

  /** Renders a sentence as HTML, with its dates as `<time>` elements and their ages. A period has only that of its end. */
  sentence(parts: Sentence): Html[] {
    const beginsPeriod = (index: number): boolean =>
      [' to ', ' and '].some((word) => word === parts[index + 1]) && parts[index + 2] instanceof Date;
    return this.formatParts(parts, (at, referenceDate, index) =>
      beginsPeriod(index) ? this.time(at, referenceDate) : this.timeAndAge(at, referenceDate),
    ).map((part) => (typeof part === 'string' ? bidiIsolated(part) : part));
  }

  /** Rewrites the times in a text for programs, which has them in the ISO format, in the user's time zone. */
  withLocalTimes(text: string): string {
    return text.replaceAll(/(?<= )\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z/g, (time) =>
      Number.isNaN(Date.parse(time)) ? time : this.text(new Date(time)),
    );
  }

  /** Formats a sentence and its dates as plain text, for example for the title of a page. */
  plainSentence(parts: Sentence): string {
    return this.formatParts(parts, (at, referenceDate) => this.text(at, referenceDate)).join('');
  }

  /** Formats the dates of a sentence, and names a day only once: `from 21 Dec 02:05 to 03:10`. */
  private formatParts<T>(parts: Sentence, time: (at: Date, referenceDate: Date, index: number) => T): (string | T)[] {
    let referenceDate = this.now;
    return parts.map((part, index) => {
      if (!(part instanceof Date)) return part;
      const written = time(part, referenceDate, index);
      referenceDate = part;
      return written;
    });
  }

  /** Formats the day and month of a time, such as `21 Dec`. */
  private day(at: Date): string {
    return this.format(at, { day: 'numeric', month: 'short' });
  }

  /** Formats a time as the value of a `datetime-local` field. */
  inputValue(at: Date): string {
    return new Date(at.getTime() + this.utcOffsetMs(at)).toISOString().slice(0, 16);
  }

  /** Formats the full date, time and zone, for a tooltip. */
  private exact(at: Date): string {
    return this.format(at, { dateStyle: 'long', timeStyle: 'long' });
  }

  /** The offset of the user's time zone from UTC at a given time, positive east of Greenwich. */
  private utcOffsetMs(at: Date): number {
    const parts = this.format(at, { dateStyle: 'short', timeStyle: 'medium' }, 'sv-SE').replace(' ', 'T');
    const differenceMs = new Date(`${parts}Z`).getTime() - at.getTime();
    return Math.round(differenceMs / minuteMs) * minuteMs;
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

function isValidTimeZone(zone: string): boolean {
  try {
    return new Intl.DateTimeFormat('en', { timeZone: zone }).resolvedOptions().timeZone !== '';
  } catch {
    return false;
  }
}
