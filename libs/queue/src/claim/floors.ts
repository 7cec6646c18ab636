import type { Claim, ScanPath } from '../delivery/row';
import { inIndexOrder, type Place, rangesOf } from './floor-ranges';
import type { ScanStart } from './scan-cursor';
import type { ScanLayout } from './scan-layout.sql';

/**
 * A lane is busy from this many sends in a period. Stepping over fewer entries costs less than the lookups that avoid
 * them.
 */
const busyFrom = 1_000;
/** In ms. */
const period = 600_000;
/** Each busy lane adds lookups to every scan, so further ones get no floor. */
const mostBusy = 32;
/** A period also ends when this many lanes have been counted. */
const mostCounted = 10_000;
/** How long a measurement is used if no poll comes first, in ms. */
const lifetime = 2_000;
/**
 * By how much the clock of a recording process may be ahead of this one's, in ms. Beyond that, its deliveries can wait
 * for a poll.
 */
const clockSkew = 100;

/** The row of `measureFloorsSql`. Times are in microseconds since 1970. */
export interface Measured {
  readonly now: number;
  /** In the order of the given lanes. */
  readonly floors: readonly number[];
  readonly scheduledFrom: number;
  readonly anyParked: boolean;
  readonly isUtf8: boolean;
}

/** What a scan from floors needs. */
export interface ScanFloors extends Pick<Measured, 'scheduledFrom' | 'anyParked'> {
  /**
   * The parameter $ranges.
   *
   * @param keys the scan's position among the ordering keys of each member
   */
  ranges(layout: ScanLayout, keys: ScanStart['keys']): string;
}

interface Lane extends Place {
  readonly path: ScanPath;
  /** In this period. */
  sends: number;
  /** In microseconds since 1970. */
  floor: number;
}

/**
 * Lets the scans of a channel skip the index entries of deliveries that have ended. Those stay until the next vacuum,
 * and beside a long transaction each also costs a read of the table. So without floors, a claim costs more the more its
 * lane has sent.
 *
 * The floor of a busy lane is the due time at which its waiting deliveries begin, and claims raise it. An emptied lane
 * keeps its floor, because the scans for other lanes pass it too. Expired leases, returned claims, retries and late
 * commits can lie below a floor. So anything that announces due deliveries lowers the floors, or has them measured
 * again. Polls use no floors.
 *
 * A new ordering key can sort anywhere, so the floor of keys hides nothing: a scan looks from its position first, and
 * then at the whole lane.
 */
export class Floors {
  private readonly counted = new Map<string, Lane>();
  /** In the order of the index. */
  private busy: readonly Lane[] = [];
  /** These two are by `performance.now()`. */
  private periodEnd = 0;
  private validUntil = 0;
  private measured: Measured | undefined;
  /** The database's clock minus `Date.now()`, in ms. */
  private clockOffset = 0;
  /** The next scan applies it, so that a scan in flight can't raise the floors again. */
  private lowerTo = Infinity;

  constructor(private readonly measure: (lanes: readonly Place[]) => Promise<Measured>) {}

  /** Call after each send. */
  sent(claim: Claim): void {
    if (claim.delivery.lane === null && claim.delivery.orderingKey === null) return;
    this.endPeriod();
    const place = placeOf(claim);
    const key = keyOf(place);
    const lane = this.counted.get(key) ?? { ...place, sends: 0, floor: 0 };
    this.counted.set(key, lane);
    lane.sends += 1;
    if (lane.sends !== busyFrom || this.busy.length === mostBusy || this.busy.includes(lane)) return;
    this.busy = [...this.busy, lane].toSorted(inIndexOrder);
    this.expire();
  }

  /** Deliveries with any due time may be waiting. */
  expire(): void {
    this.validUntil = 0;
  }

  /**
   * The deliveries of these events have been committed. An id begins with the time of its event, before which none of
   * them is due.
   */
  committed(events: readonly string[]): void {
    if (!this.measured) return this.expire();
    const earliest = Math.min(...events.map((id) => Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16)));
    this.lowerTo = Math.min(this.lowerTo, (earliest + this.clockOffset - clockSkew) * 1_000);
  }

  /** Retries or scheduled deliveries have been made ready. */
  readied(): void {
    this.lowerTo = Math.min(this.lowerTo, this.measured?.scheduledFrom ?? 0);
  }

  /** Call with the claims of a scan of lanes, which takes the longest due of each. */
  raise(claims: readonly Claim[]): void {
    for (const claim of claims) {
      const lane = this.counted.get(keyOf(placeOf(claim)));
      if (lane) lane.floor = Math.max(lane.floor, claim.wasDueAt);
    }
  }

  /**
   * Scans must not overlap.
   *
   * @returns undefined if this one should read everything
   */
  async forScan(path: ScanPath): Promise<ScanFloors | undefined> {
    this.endPeriod();
    const busy = this.busy.filter((lane) => lane.path === path);
    if (busy.length === 0 || this.measured?.isUtf8 === false) return undefined;
    if (performance.now() >= this.validUntil) await this.measureAgain();
    if (!this.measured?.isUtf8) return undefined;
    for (const lane of this.busy) lane.floor = Math.min(lane.floor, this.lowerTo);
    this.lowerTo = Infinity;
    const { scheduledFrom, anyParked } = this.measured;
    const ranges: ScanFloors['ranges'] = (layout, keys) =>
      JSON.stringify(
        rangesOf(layout, busy, ({ floor, [layout.member]: member }) => {
          if (path === 'lane') return [floor];
          const position = keys.get(member);
          return position ? [position.next, ''] : [''];
        }),
      );
    return { scheduledFrom, anyParked, ranges };
  }

  private async measureAgain(): Promise<void> {
    // Before the statement, which may miss what is announced while it runs.
    this.validUntil = performance.now() + lifetime;
    this.lowerTo = Infinity;
    const lanes = this.busy.filter(({ path }) => path === 'lane');
    // The scan reports an error that persists.
    this.measured = await this.measure(lanes).catch(() => undefined);
    if (!this.measured) return;
    this.clockOffset = this.measured.now / 1_000 - Date.now();
    for (const [index, lane] of lanes.entries()) lane.floor = this.measured.floors[index]!;
  }

  private endPeriod(): void {
    if (performance.now() < this.periodEnd && this.counted.size < mostCounted) return;
    this.periodEnd = performance.now() + period;
    this.busy = this.busy.filter(({ sends }) => sends >= busyFrom);
    this.counted.clear();
    for (const lane of this.busy) this.counted.set(keyOf(lane), Object.assign(lane, { sends: 0 }));
  }
}

const placeOf = ({ sharesAs, delivery }: Claim): Place & Pick<Lane, 'path'> => ({
  path: delivery.orderingKey === null ? 'lane' : 'ordered',
  tenant: sharesAs?.member ?? delivery.tenant ?? '',
  lane: delivery.lane ?? '',
});

const keyOf = ({ path, tenant, lane }: ReturnType<typeof placeOf>): string => `${path}\0${tenant}\0${lane}`;
