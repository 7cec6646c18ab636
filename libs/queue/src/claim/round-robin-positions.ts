/** Number of lists whose position is remembered. Others start at their beginning again. */
const mostWalks = 1_000;

/**
 * How often in a row a walk returns to the same name, so that a delivery that is always postponed doesn't stop the
 * others.
 */
const mostReturns = 3;

/** As the collation "C" does. JavaScript compares UTF-16, in which emoji sort differently. */
export const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

/** Where a walk continues. */
export interface Position {
  readonly next: string;
  /**
   * When the walk left the beginning of its list, by the database's clock, in microseconds since 1970. Undefined for
   * now.
   */
  readonly round: number | undefined;
  /** It is not where the last scan stopped, so the walk no longer proves that the whole list was seen. */
  readonly isJump?: true;
}

/** The part of a list that one scan has read. */
export interface Step {
  /** The position that the scan was given. */
  readonly asked: Position | undefined;
  /** It started at the beginning instead, because nothing follows that position. */
  readonly hasWrapped?: boolean;
  /** It didn't reach the end. */
  readonly isCut: boolean;
  /** It has entries that need another scan. */
  readonly hasGaps: boolean;
  /** It found work, but had no room for it. */
  readonly hadNoRoom?: boolean;
  /** Where the next scan starts; empty for the beginning. */
  readonly next: string;
}

interface Walk extends Position {
  /** The change at which the walk was at the beginning. */
  readonly began: number | undefined;
  /** The same of the last walk that reached the end. */
  readonly seen: number | undefined;
}

/** A name whose turn was taken back. */
interface Return extends Position {
  /** The number of the scan that gave it the turn. */
  readonly scan: number;
  readonly times: number;
  isServed: boolean;
}

/** Positions in sorted lists that take several scans to read, by the name of the list. */
export class RoundRobinPositions {
  private readonly walks = new Map<string, Walk>();
  /** Kept apart, because a scan that is in flight would overwrite them. */
  private readonly returns = new Map<string, Return>();

  positions(): Map<string, Position> {
    const positions = new Map<string, Position>();
    for (const [name, walk] of this.walks) if (walk.next !== '') positions.set(name, walk);
    for (const [name, returned] of this.returns) if (!returned.isServed) positions.set(name, returned);
    return positions;
  }

  /**
   * @param now the time of the scan, as in {@link Position.round}
   * @returns whether the whole list was seen since `change`
   */
  advance(name: string, step: Step, change: number, now: number): boolean {
    const { asked, hasWrapped, isCut, hasGaps, hadNoRoom, next } = step;
    const from = hasWrapped ? undefined : asked;
    const before = this.walks.get(name);
    const began = hasGaps || from?.isJump ? undefined : from ? before?.began : change;
    const seen = isCut ? before?.seen : began;
    if (from || next !== '') remember(this.walks, name, { next, round: from?.round ?? now, began, seen });
    else this.walks.delete(name);
    const returned = this.returns.get(name);
    if (returned && returned === asked && !hadNoRoom) returned.isServed = true;
    return seen === change;
  }

  /** Of several names that are returned before the next scan, the walk goes back to the one that had its turn first. */
  returnTo(name: string, { next, round }: Position, scan: number): void {
    const before = this.returns.get(name);
    if (before && !before.isServed && (before.scan - scan || byBytes(before.next, next)) <= 0) return;
    const times = before?.next === next && before.round === round ? before.times + 1 : 1;
    if (times <= mostReturns) remember(this.returns, name, { next, round, isJump: true, scan, times, isServed: false });
  }

  /** Whether {@link positions} has this list. */
  isMidway(name: string): boolean {
    return Boolean(this.walks.get(name)?.next) || this.returns.get(name)?.isServed === false;
  }

  restart(name: string): void {
    this.walks.delete(name);
    this.returns.delete(name);
  }

  keepOnly(names: ReadonlySet<string>): void {
    for (const map of [this.walks, this.returns]) for (const name of map.keys()) if (!names.has(name)) map.delete(name);
  }
}

function remember<Value>(map: Map<string, Value>, name: string, value: Value): void {
  map.delete(name);
  map.set(name, value);
  if (map.size > mostWalks) map.delete(map.keys().next().value!);
}
