import { dayMs, minuteMs, secondMs } from '../../../../utils/src';

/** The step of the search for a change of the UTC offset, in ms. No zone changes its offset twice within this time. */
const offsetSearchStepMs = 5 * dayMs;

/** How many zones are cached. There are about 600, but each name can be written with any capitals. */
const maxCachedZones = 1_000;
const zonesByName = new Map<string, TimeZone>();

/** Looks up the UTC offsets of a time zone in Node's own data. All times are in ms, and are whole seconds. */
export class TimeZone {
  /** Formats an instant with the zone's offset from UTC, which is then parsed from the text. */
  private readonly format: Intl.DateTimeFormat;

  /**
   * Returns the zone of this name. Zones are shared, because each holds a formatter, which is slow to create.
   *
   * @throws RangeError for an unknown name
   */
  static named(name: string): TimeZone {
    if (zonesByName.size >= maxCachedZones) zonesByName.clear();
    const zone = zonesByName.get(name) ?? new TimeZone(name);
    zonesByName.set(name, zone);
    return zone;
  }

  /** The name with its usual capitals. An alias stays, because Node would turn Asia/Kolkata into Asia/Calcutta. */
  get usualName(): string {
    const resolved = this.format.resolvedOptions().timeZone;
    return resolved.toLowerCase() === this.name.toLowerCase() ? resolved : this.name;
  }

  /** @throws RangeError for an unknown name */
  constructor(readonly name: string) {
    this.format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** Returns how far the zone's clocks are ahead of UTC at `time`, in ms. */
  offsetAt(time: number): number {
    const [, sign, hours = 0, minutes = 0] = /GMT(.)(\d\d):(\d\d)/.exec(this.format.format(time)) ?? [];
    return (sign === '+' ? 1 : -1) * (Number(hours) * 60 + Number(minutes)) * minuteMs;
  }

  /** Returns the first time after `from`, up to and including `until`, at which the zone's offset has changed. */
  nextChange(from: number, until: number): number | undefined {
    const offset = this.offsetAt(from);
    const hasChanged = (time: number): boolean => this.offsetAt(time) !== offset;
    for (let start = from; start < until; start += offsetSearchStepMs) {
      const end = Math.min(until, start + offsetSearchStepMs);
      if (hasChanged(end)) return findFirstSecond(start, end, hasChanged);
    }
    return undefined;
  }
}

/**
 * Finds by binary search the first whole second at which a condition holds. The condition must be false at `low`, and
 * true at `high`.
 */
export function findFirstSecond(low: number, high: number, holds: (time: number) => boolean): number {
  if (high - low <= secondMs) return high;
  const middle = low + Math.ceil((high - low) / 2 / secondMs) * secondMs;
  return holds(middle) ? findFirstSecond(low, middle, holds) : findFirstSecond(middle, high, holds);
}
