/** The names of the months in HTTP dates. */
const monthNames = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
/** A regular expression that captures the month of an HTTP date. */
const monthPattern = `(${monthNames.join('|')})`;
/** A regular expression that captures the hour, minute and second of an HTTP date. */
const timePattern = String.raw`(\d{2}):(\d{2}):(\d{2})`;
/** Matches the preferred format of HTTP dates, such as `Sun, 06 Nov 1994 08:49:37 GMT`. */
const imfFixdatePattern = new RegExp(
  String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun), (\d{2}) ${monthPattern} (\d{4}) ${timePattern} GMT$`,
);
/** Matches an obsolete format of HTTP dates, such as `Sunday, 06-Nov-94 08:49:37 GMT`. */
const rfc850Pattern = new RegExp(
  String.raw`^(?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day, (\d{2})-${monthPattern}-(\d{2}) ${timePattern} GMT$`,
);
/** Matches the obsolete format of HTTP dates from C's `asctime`, such as `Sun Nov 6 08:49:37 1994`. */
const asctimePattern = new RegExp(
  String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) ${monthPattern} ([ \d]\d) ${timePattern} (\d{4})$`,
);

/**
 * Parses an HTTP date into ms since 1970. `Date.parse` would also accept other formats, some of them in the time zone
 * of this machine.
 *
 * @param now in ms since 1970. It decides the century of a two-digit year
 */
export function parseHttpDate(text: string, now: number): number | undefined {
  const imfMatch = imfFixdatePattern.exec(text);
  if (imfMatch) {
    const [, day, monthName, year, ...clock] = imfMatch;
    return toEpochMs(Number(year), monthName, Number(day), clock);
  }
  const rfc850Match = rfc850Pattern.exec(text);
  if (rfc850Match) {
    const [, day, monthName, shortYear, ...clock] = rfc850Match;
    return toEpochMs(fullYear(Number(shortYear), now), monthName, Number(day), clock);
  }
  const asctimeMatch = asctimePattern.exec(text);
  if (asctimeMatch) {
    const [, monthName, day, hour, minute, second, year] = asctimeMatch;
    return toEpochMs(Number(year), monthName, Number(day), [hour, minute, second]);
  }
  return undefined;
}

/**
 * Adds the century to a two-digit year. By RFC 9110, section 5.6.7, one that seems more than 50 years ahead is the
 * latest past year with those digits.
 */
function fullYear(shortYear: number, now: number): number {
  const thisYear = new Date(now).getUTCFullYear();
  const year = thisYear - (thisYear % 100) + shortYear;
  return year > thisYear + 50 ? year - 100 : year;
}

/**
 * Converts the parts of a date in UTC to ms since 1970. Undefined if that date or time doesn't exist.
 *
 * @param clock the digits of the hour, minute and second
 */
function toEpochMs(
  year: number,
  monthName: string | undefined,
  day: number,
  clock: readonly (string | undefined)[],
): number | undefined {
  const hour = Number(clock[0]);
  const minute = Number(clock[1]);
  const second = Number(clock[2]);
  // The grammar allows 60 for a leap second, which is treated as the next second.
  if (hour > 23 || minute > 59 || second > 60) return undefined;
  const monthIndex = monthNames.findIndex((name) => name === monthName);
  const midnight = new Date(0).setUTCFullYear(year, monthIndex, day);
  // `Date` turns 31 April into 1 May. Reject dates that don't exist.
  if (new Date(midnight).getUTCDate() !== day) return undefined;
  return midnight + ((hour * 60 + minute) * 60 + second) * 1_000;
}
