const second = 1_000;
/** No zone changes its offset twice within this time, in ms. */
const stableFor = 5 * 86_400_000;

/** The offsets of a time zone, from Node's own data. All times are in ms, and are whole seconds. */
export class TimeZone {
  private readonly format: Intl.DateTimeFormat;

  /** @throws RangeError for an unknown name */
  constructor(readonly name: string) {
    this.format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** How far its clocks are ahead of UTC. */
  offsetAt(time: number): number {
    const [, sign, hours = 0, minutes = 0] = /GMT(.)(\d\d):(\d\d)/.exec(this.format.format(time)) ?? [];
    return (sign === '+' ? 1 : -1) * (Number(hours) * 60 + Number(minutes)) * 60 * second;
  }

  /** The first time after `from`, up to and including `until`, that has another offset. */
  nextChange(from: number, until: number): number | undefined {
    const offset = this.offsetAt(from);
    const hasChanged = (time: number): boolean => this.offsetAt(time) !== offset;
    for (let start = from; start < until; start += stableFor) {
      const end = Math.min(until, start + stableFor);
      if (hasChanged(end)) return firstSecond(start, end, hasChanged);
    }
    return undefined;
  }
}

/** Finds by bisection when a condition begins to hold. It must be false at `low`, and true at `high`. */
export function firstSecond(low: number, high: number, holds: (time: number) => boolean): number {
  if (high - low <= second) return high;
  const middle = low + Math.ceil((high - low) / 2 / second) * second;
  return holds(middle) ? firstSecond(low, middle, holds) : firstSecond(middle, high, holds);
}
