// The browser reports its time zone once, and the next link carries it. So the server formats all times, and the fields
// of forms use the same zone.
import { dayMs, hourMs, secondMs } from '../../../utils/src';

/** Formats times and numbers for a visitor. */
export interface Formatters {
  /** Formats a time to the minute, such as `Mon, Dec 21, 9:12 AM`. */
  moment(at: Date): string;
  /** Formats a time to the second, as attempts need it. */
  exact(at: Date): string;
  /** Formats a duration, such as `84 ms`, or `10 s` from a second on. */
  duration(ms: number): string;
  /** Formats a time as the value of a `datetime-local` field. */
  field(at: Date): string;
  /** Formats the label of a chart's point, as precisely as the distance between the points requires. */
  step(at: Date, stepMs: number): string;
  number(value: number): string;
  /** Formats a share from 0 to 1 as a percentage. */
  percent(share: number): string;
  /** The IANA name of the visitor's time zone. */
  readonly zone: string;
}

/** Creates the formatters of times and numbers for a visitor's language and time zone. */
export function createFormatters(locale: string, timeZone: string): Formatters {
  const moment = new Intl.DateTimeFormat(locale, {
    timeZone,
    weekday: 'short',
    day: 'numeric',
    month: 'short',
    hour: 'numeric',
    minute: '2-digit',
  });
  const exact = new Intl.DateTimeFormat(locale, {
    timeZone,
    day: 'numeric',
    month: 'short',
    hour: 'numeric',
    minute: '2-digit',
    second: '2-digit',
  });
  // Swedish dates look like ISO 8601.
  const iso = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
  const field = (at: Date): string => iso.format(at).replace(' ', 'T').slice(0, 16);
  const unit = (name: 'millisecond' | 'second') =>
    new Intl.NumberFormat(locale, { style: 'unit', unit: name, maximumFractionDigits: name === 'second' ? 1 : 0 });
  const milliseconds = unit('millisecond');
  const seconds = unit('second');
  const clock = new Intl.DateTimeFormat(locale, { timeZone, hour: 'numeric', minute: '2-digit' });
  const hours = new Intl.DateTimeFormat(locale, { timeZone, weekday: 'short', hour: 'numeric' });
  const days = new Intl.DateTimeFormat(locale, { timeZone, day: 'numeric', month: 'short' });
  const numbers = new Intl.NumberFormat(locale);
  const percents = new Intl.NumberFormat(locale, { style: 'percent', maximumFractionDigits: 1 });
  const stepFormat = (stepMs: number): Intl.DateTimeFormat => {
    if (stepMs >= dayMs) return days;
    return stepMs > hourMs ? hours : clock;
  };
  return {
    duration: (ms) => (ms < secondMs ? milliseconds.format(ms) : seconds.format(ms / secondMs)),
    moment: (at) => moment.format(at),
    exact: (at) => exact.format(at),
    field,
    step: (at, stepMs) => stepFormat(stepMs).format(at),
    number: (value) => numbers.format(value),
    // Rounded down, so that 100% means that nothing has failed.
    percent: (share) => percents.format(Math.floor(share * 1_000 + 1e-9) / 1_000),
    zone: timeZone,
  };
}

/** Returns the name if it is a known time zone. */
export function knownZone(name: string | null | undefined): string | undefined {
  if (!name) return undefined;
  try {
    return new Intl.DateTimeFormat('en', { timeZone: name }).resolvedOptions().timeZone && name;
  } catch {
    return undefined;
  }
}
