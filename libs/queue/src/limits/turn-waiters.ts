import type { StartLimit, Tuning } from '../channel/tuning';
import type { Visit } from '../claim/scan-cursor';
import type { Claim } from '../delivery/row';
import type { HandlerSeats } from './handler-seats';

/** How far ahead of their turns deliveries are claimed, in seconds. It covers the time that the next claim takes. */
const ahead = 0.1;
/** Of the rates that a channel has reported, only the latest are remembered. */
const maxLearnedRates = 200;

/**
 * The claims that occupy a slot while they wait for their lane's rate limit, for a seat, or for a {@link StartLimit}.
 * Few may, so that other lanes keep the slots. Handlers declare their rates. A channel reports the rate of a lane, such
 * as an endpoint, in each send.
 */
export class TurnWaiters {
  private readonly rates: Map<string, number>;
  /** The lanes whose rate the channel has reported, with the latest last. */
  private readonly learned = new Set<string>();
  /** By lane: the timer that ends the time in which its next turn is too far ahead. */
  private readonly rests = new Map<string, NodeJS.Timeout>();
  private readonly reported = new WeakSet<Claim>();
  private readonly mostSeats: ReadonlyMap<string, number>;
  private readonly limit: StartLimit | undefined;
  /** Has an entry for each handler that may have to wait. */
  private readonly claims = new Map<string, Set<Claim>>();
  /**
   * The handlers whose deliveries wait in the table for the start limit. Its free places are shared among them before
   * they are claimed.
   */
  private readonly queued = new Set<string>();

  constructor(
    handlers: Tuning['handlers'],
    private readonly seats: HandlerSeats,
  ) {
    this.rates = new Map(handlers?.rates);
    this.mostSeats = handlers?.seats ?? new Map();
    this.limit = handlers?.limit;
    for (const handler of [...this.rates.keys(), ...this.mostSeats.keys(), ...(this.limit?.handlers ?? [])]) {
      this.claims.set(handler, new Set());
    }
  }

  add(claims: readonly Claim[]): void {
    for (const claim of claims) this.claims.get(claim.delivery.lane!)?.add(claim);
  }

  delete(claim: Claim): void {
    this.claims.get(claim.delivery.lane!)?.delete(claim);
  }

  learnRate(claim: Claim, perSecond: number): void {
    const lane = claim.delivery.lane!;
    this.reported.add(claim);
    this.rates.set(lane, perSecond);
    this.claims.set(lane, (this.claims.get(lane) ?? new Set<Claim>()).add(claim));
    this.learned.delete(lane);
    this.learned.add(lane);
    if (this.learned.size > maxLearnedRates) this.forget(this.learned.values().next().value!);
  }

  /** Gives a lane no room for a while. */
  rest(lane: string, ms: number, onEnd: () => void): void {
    const end = (): void => {
      this.rests.delete(lane);
      onEnd();
    };
    clearTimeout(this.rests.get(lane));
    this.rests.set(lane, setTimeout(end, ms).unref());
  }

  get hasRests(): boolean {
    return this.rests.size > 0;
  }

  /** Call when a claim has ended. If its send has reported no rate, the limit was removed. */
  forgetUnusedRate(claim: Claim): void {
    if (this.learned.size > 0 && !this.reported.has(claim)) this.forget(claim.delivery.lane!);
  }

  /**
   * Call after a scan, once its claims are added. A handler that hasn't used its room loses it, because something else
   * holds it back, or another process has taken its deliveries.
   *
   * @returns whether the others may have more room now
   */
  scanned(visits: readonly Visit[]): boolean {
    const unused = [...this.queued].filter((handler) => this.roomInLimit(handler) > 0);
    for (const handler of unused) this.queued.delete(handler);
    const left = new Set(visits.filter(({ hasMore }) => hasMore).map(({ group }) => group));
    for (const { group } of visits) if (!left.has(group)) this.queued.delete(group);
    for (const handler of [...left].filter((each) => this.roomInLimit(each) <= 0)) this.queued.add(handler);
    return unused.length > 0;
  }

  /** How many more deliveries of a handler may be claimed now. */
  roomOf(handler: string): number {
    if (this.rests.has(handler)) return 0;
    const perSecond = this.rates.get(handler) ?? Infinity;
    return Math.min(
      Math.ceil(perSecond * ahead) - this.waitingOf(handler),
      this.roomInSeats(handler),
      this.roomInLimit(handler),
    );
  }

  /**
   * The same for deliveries that no scan has found. Only scans share a rate or seats, and new deliveries must not pass
   * waiting ones.
   */
  roomWithoutScan(handler: string): number {
    return this.rates.has(handler) || this.mostSeats.has(handler) || this.queued.has(handler)
      ? 0
      : this.roomInLimit(handler);
  }

  rooms(): (readonly [handler: string, room: number])[] {
    return [...this.claims.keys()].map((handler) => [handler, Math.max(0, this.roomOf(handler))]);
  }

  private forget(lane: string): void {
    if (!this.learned.delete(lane)) return;
    this.rates.delete(lane);
    this.claims.delete(lane);
  }

  private roomInSeats(handler: string): number {
    const most = this.mostSeats.get(handler);
    return most === undefined ? Infinity : this.seats.roomOf(handler, most, this.claims.get(handler));
  }

  private roomInLimit(handler: string): number {
    if (!this.limit?.handlers.has(handler)) return Infinity;
    const demands = new Map<string, number>();
    for (const other of this.limit.handlers) {
      const demand = this.queued.has(other) ? Infinity : this.waitingOf(other);
      if (demand > 0) demands.set(other, demand);
    }
    return Math.max(0, this.limit.roomOf(handler, demands) - this.waitingOf(handler));
  }

  private waitingOf(lane: string): number {
    const claims = this.claims.get(lane);
    // A channel waits for the turn after it was called.
    if (this.learned.has(lane)) return claims!.size;
    let count = 0;
    for (const { calledAt } of claims ?? []) if (calledAt === undefined) count += 1;
    return count;
  }
}
