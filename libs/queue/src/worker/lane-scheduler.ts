import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import type { Claimer, RecordedClaims, Scanned } from '../claim/claimer';
import { Floors } from '../claim/floors';
import type { Limits, QuickLimits } from '../claim/limits';
import type { ScanCursor, Turn, Visit } from '../claim/scan-cursor';
import type { DueWork } from '../delivery/due-work';
import { type Claim, type ScanPath, scanPaths } from '../delivery/row';
import type { LaneHolds } from '../pause/lane-holds';
import { doChores } from './chores';
import type { HandlerSeats } from '../limits/handler-seats';
import { Overflows } from './overflows';
import { LevelOrder, PriorityShares } from '../fairness/priorities';
import { probingOf } from '../limits/probing';
import { hasRoom, memberOf, type Rooms, scanRoom, FairShareAllocator } from '../fairness/fair-share-allocator';
import type { SlowLaneQueue } from '../fairness/slow-lane-queue';
import { SlowStart } from '../limits/slow-start';
import { TurnWaiters } from '../limits/turn-waiters';
import type { ScanTurns, Turns } from '../fairness/turns';

/** How long to wait before parked deliveries are woken again, if enough of them were ready the last time, in ms. */
const wakeRest = 100;

/** How often to look for deliveries that would expire in held lanes, in ms. */
const lateEvery = 3_000;

/**
 * Replicas that are woken together choose the same deliveries, and one wins each time. A row that stays locked is left
 * to the polls.
 */
const mostLosses = 10;

export interface LaneClaims {
  readonly claims: readonly Claim[];
  /** The paths on which it is worth claiming again immediately. */
  readonly more: readonly ScanPath[];
  /** Number of index probes that the scan made. */
  readonly lookups: number;
}

interface ChoresDone {
  /** From held lanes. */
  readonly claims: readonly Claim[];
  /** The paths on which deliveries have become ready. */
  readonly readied: readonly ScanPath[];
}

const nothingDone: ChoresDone = { claims: [], readied: [] };

/** The scans of one path. */
class Scans {
  readonly cursor: ScanCursor;
  readonly line: SlowLaneQueue;
  readonly levels: LevelOrder;
  readonly overflows = new Overflows();
  /** Deliveries wait for a send to end. */
  hasMore = false;
  /** The last scan, until what it asks for is done. That comes before the next claim, so that it delays no send. */
  chores: Scanned | undefined;
  /** When to look into held lanes again, by `performance.now()`. */
  lateAt = 0;
  /** How many scans in a row have claimed nothing of what they chose, because other processes had locked it. */
  losses = 0;

  constructor({ cursor, line }: ScanTurns, prioritized: ReadonlySet<string>) {
    this.cursor = cursor;
    this.line = line;
    this.levels = new LevelOrder(prioritized, cursor);
  }
}

/**
 * Claims the deliveries of a channel that have a lane or an ordering key, within the {@link FairShareAllocator} of their
 * tenants and lanes.
 */
export class LaneScheduler {
  readonly floors = new Floors((busy) => this.claimer.measureFloors(this.channel.name, busy));
  private readonly shares: FairShareAllocator;
  private readonly waiters: TurnWaiters;
  private readonly slowStart = new SlowStart(() => this.announceRoom());
  private readonly isOfHandlers: boolean;
  private readonly scans: Record<ScanPath, Scans>;
  private readonly turnOf = new WeakMap<Claim, Turn>();
  /** The handlers whose deliveries the last scan left because of a hold. New ones must not pass those when it ends. */
  private readonly heldHandlers = new Set<string>();
  private endedSends = 0;
  /** Whether the scans of ordering keys read held lanes until they are back at the first group. */
  private readsHeldKeys = false;
  /** When to wake parked deliveries again, by `performance.now()`. */
  private nextWakeAt = 0;
  private lastClaim: Promise<unknown> = Promise.resolve();
  /** Called when a claim has freed its slot, before the worker claims for it. */
  onFree: (() => void) | undefined;
  /** Called when deliveries on these paths have got room, although no send has ended. */
  onRoom: ((paths: readonly ScanPath[]) => void) | undefined;
  /** Called when a handler's deliveries begin to wait for room, although slots may be free. */
  onOverflow: ((path: ScanPath) => void) | undefined;

  constructor(
    private readonly channel: Channel,
    private readonly claimer: Claimer,
    private readonly holds: LaneHolds,
    seats: HandlerSeats,
    readonly turns: Turns,
  ) {
    const handlers = channel.instance[tuning]?.handlers;
    const prioritized = handlers?.prioritized ?? new Set();
    this.scans = { lane: new Scans(turns.lane, prioritized), ordered: new Scans(turns.ordered, prioritized) };
    this.isOfHandlers = handlers !== undefined;
    this.waiters = new TurnWaiters(handlers, seats);
    // Each handler is a group; see `ScanLayout`.
    const settings = [channel.workers * channel.concurrency, channel.lane.share, channel.caps] as const;
    this.shares =
      prioritized.size > 0 ? new PriorityShares(prioritized, ...settings) : new FairShareAllocator(...settings);
  }

  /** Deliveries may have become due anywhere on this path. */
  changed(path: ScanPath): void {
    this.scans[path].cursor.changed();
    this.scans[path].hasMore = false;
  }

  /**
   * Claims deliveries for the free slots. Only one worker claims at a time, since the room of a lane depends on what
   * the others take.
   *
   * @param slots called when it is this worker's turn
   */
  claim(path: ScanPath, slots: () => number): Promise<LaneClaims> {
    return this.inTurn(() => this.claimNow(path, slots));
  }

  /**
   * Claims deliveries that were just recorded, without a scan.
   *
   * @returns undefined if a scan has to decide, because others wait for a slot, or because shares could matter
   */
  claimRecorded(work: DueWork, slots: () => number): Promise<RecordedClaims | undefined> {
    const { path, count, events } = work;
    return this.inTurn(async () => {
      const limits = this.limitsById(work);
      const room = Math.min(slots(), limits?.slots ?? 0);
      if (!events || !limits || count > room) return undefined;
      // Another worker is in the middle of a round.
      if (path !== 'plain' && !this.scans[path].cursor.isDone) return undefined;
      const closed = this.holds.uncommitted(this.channel.name);
      const claimed = await this.claimer.claimRecorded(this.channel, path, events, { ...limits, slots: room }, closed);
      const visits = claimed.claims.map((claim) => ({ ...memberOf(claim), taken: 1, hasMore: false }));
      this.started(claimed.claims, visits);
      if (path === 'lane') this.noteHolds(visits);
      return claimed;
    });
  }

  /**
   * The quick limits if they suffice. Beyond them, handlers that the wake-up names get the room that a scan would give
   * them.
   */
  private limitsById({ count, handlers }: DueWork): QuickLimits | undefined {
    const ofLevels = this.scans.lane.levels.roomsWithoutScan(count);
    const quick = this.shares.quickLimits(
      this.isOfHandlers,
      this.isOfHandlers ? [...this.waiters.rooms(), ...ofLevels] : [],
    );
    const othersWait = scanPaths.some((each) => this.scans[each].hasMore);
    if (!handlers) return othersWait ? undefined : quick;
    const fits = (handler: string): boolean => count <= (quick.groups.get(handler) ?? quick.anyGroup);
    if (!othersWait && count <= quick.slots && handlers.every(fits)) return quick;
    const limits = this.limits();
    const rooms = handlers.map((each) => [each, Math.min(this.roomForNew(each), scanRoom(limits, each))] as const);
    if (rooms.some(([, room]) => room <= 0)) return othersWait ? undefined : quick;
    return { slots: Math.max(1, limits.spare), groups: new Map([...rooms, ...ofLevels]), anyGroup: 0 };
  }

  /**
   * The room of a handler apart from shares. It has none while its earlier deliveries may be waiting, so that new ones
   * don't pass them.
   */
  private roomForNew(handler: string): number {
    const waits = this.shares.isWaiting(handler) || scanPaths.some((path) => this.overflows(path, [handler]));
    return waits || this.heldHandlers.has(handler) ? 0 : this.waiters.roomWithoutScan(handler);
  }

  /** Whether earlier deliveries of one of these handlers wait for room in this process. Default: of any */
  overflows(path: ScanPath, handlers?: readonly string[]): boolean {
    return this.scans[path].overflows.includes(handlers);
  }

  /** Whether due deliveries wait for room in this process, or for the next turn of their lane. */
  get hasBacklog(): boolean {
    return scanPaths.some((path) => this.overflows(path) || (this.scans[path].hasMore && this.waiters.hasRests));
  }

  /**
   * Whether a scan would neither take nor learn anything of these handlers, because they wait for a run to end. That
   * end scans.
   */
  awaitRoom(handlers: readonly string[]): boolean {
    if (!this.scans.lane.hasMore || !handlers.every((handler) => this.overflows('lane', [handler]))) return false;
    const limits = this.limits();
    return handlers.every((handler) => scanRoom(limits, handler) <= 0);
  }

  /** Whether deliveries wait for a slot. */
  get hasWaiting(): boolean {
    return this.shares.hasWaiting;
  }

  /** How many more deliveries of a handler may start with the lease that they were recorded with. */
  roomWithoutScan(handler: string): number {
    const ofScan = (): number => scanRoom(this.limits(), handler);
    return Math.min(this.roomForNew(handler), this.shares.leaseRoom(handler, ofScan));
  }

  startedWithoutScan(claim: Claim): void {
    this.waiters.add([claim]);
    this.slowStart.started([claim]);
    this.shares.startedUnseen(claim);
  }

  /**
   * Gives `work` the turn of a claim. It waits a turn of the event loop, in which the previous claim's deliveries take
   * their slots.
   */
  betweenClaims(work: () => void): void {
    this.lastClaim = this.lastClaim.then(() => new Promise((done) => setImmediate(() => done(work()))));
  }

  private started(...[claims, visits = []]: Parameters<FairShareAllocator['started']>): void {
    this.waiters.add(claims);
    this.slowStart.started(claims);
    // A lane that waits for its turn has no use for more slots, so the others needn't keep to their shares.
    const rivals = visits.map((visit) =>
      this.waiters.roomOf(this.isOfHandlers ? visit.group : visit.member) > 0 ? visit : { ...visit, hasMore: false },
    );
    this.shares.started(claims, rivals);
  }

  private noteHolds(visits: readonly Pick<Visit, 'group' | 'isHeld'>[], isAnyHoldLong = false): void {
    if (!this.isOfHandlers) return;
    for (const { group, isHeld } of visits) {
      if (isHeld) this.heldHandlers.add(group);
      else this.heldHandlers.delete(group);
      if (isHeld) this.slowStart.held(group, isAnyHoldLong);
    }
  }

  /** Call when a channel begins to wait for a turn under the rate of a claim's lane. */
  paces(claim: Claim, perSecond: number): void {
    this.waiters.learnRate(claim, perSecond);
  }

  /**
   * Call when a claim has got its turn under its lane's rate, or has found more free seats.
   *
   * @returns as for {@link ended}
   */
  gotTurn(claim: Claim, restMs: number): ScanPath[] {
    if (restMs > 0) this.waiters.rest(claim.delivery.lane!, restMs, () => this.announceRoom());
    return this.madeRoom(claim);
  }

  /** Call when a claim is returned to its place, to be claimed again in a moment. The scans go back to it. */
  keptPlace(claim: Claim): void {
    const turn = this.turnOf.get(claim);
    if (!turn) return;
    const { cursor } = this.scansOf(claim);
    const { group, member } = memberOf(claim);
    // The tenants of a handler share its hold. The lanes of a tenant don't, and go on meanwhile.
    if (this.isOfHandlers) cursor.returnToMember(turn, group, member);
    if (claim.delivery.orderingKey !== null) cursor.returnToKey(turn, member, claim.delivery.orderingKey);
  }

  private scansOf({ delivery }: Claim): Scans {
    return this.scans[delivery.orderingKey === null ? 'lane' : 'ordered'];
  }

  private inTurn<T>(claim: () => Promise<T>): Promise<T> {
    const claimed = this.lastClaim.then(claim);
    this.lastClaim = claimed.catch(() => undefined);
    return claimed;
  }

  /**
   * Call after each send in the slot of a claim.
   *
   * @param took in ms
   */
  answered(claim: Claim, took: number): void {
    this.shares.answered(claim, took);
    this.floors.sent(claim);
  }

  /**
   * Call when a claim has freed its slot.
   *
   * @returns the paths on which deliveries may have waited for that
   */
  ended(claim: Claim): ScanPath[] {
    if (claim.delivery.lane === null) return [];
    this.shares.freed(claim);
    this.waiters.forgetUnusedRate(claim);
    this.onFree?.();
    // Thousands may be about to expire in the same lane.
    if (claim.inHeldLane) Object.assign(this.scansOf(claim), { lateAt: 0, hasMore: true });
    return this.madeRoom(claim);
  }

  private madeRoom(claim: Claim): ScanPath[] {
    this.waiters.delete(claim);
    return this.restartWaitingPaths();
  }

  private announceRoom(): void {
    this.onRoom?.(this.restartWaitingPaths());
  }

  /** Call when there is new room. Starts a new round on the paths on which deliveries wait, and returns them. */
  private restartWaitingPaths(): ScanPath[] {
    this.endedSends += 1;
    const paths = scanPaths.filter((path) => this.scans[path].hasMore);
    for (const path of paths) this.changed(path);
    return paths;
  }

  private async claimNow(path: ScanPath, slots: () => number): Promise<LaneClaims> {
    const scans = this.scans[path];
    const done = slots() > 0 ? await this.doChores(path, slots) : nothingDone;
    const isScanDue = done.claims.length === 0 && slots() > 0 && !scans.cursor.isDone;
    const found = isScanDue ? await this.scan(path, slots()) : { claims: done.claims, lookups: 0 };
    const goesOn = scans.chores !== undefined || !scans.cursor.isDone;
    return { ...found, more: scanPaths.filter((each) => (each === path ? goesOn : done.readied.includes(each))) };
  }

  private async doChores(path: ScanPath, slots: () => number): Promise<ChoresDone> {
    const { chores } = this.scans[path];
    if (!chores) return nothingDone;
    this.scans[path].chores = undefined;
    const holdsOver = chores.holdsOver === true && performance.now() >= this.nextWakeAt;
    // Errors are already reported, and must not keep ready deliveries from being claimed. The next scan asks again.
    const { readied, parked, woken } = await doChores(
      this.claimer,
      this.channel.name,
      { ...chores, holdsOver },
      () => undefined,
    );
    if (readied.includes('lane')) this.floors.readied();
    if (parked > 0 || woken) this.floors.expire();
    for (const each of readied) this.changed(each);
    if (woken) this.changed('lane');
    else if (woken === 0) this.nextWakeAt = performance.now() + wakeRest;
    return { readied, claims: path === 'lane' ? await this.serveHeldLanes(chores, parked, slots).catch(() => []) : [] };
  }

  /** Scans from the cursor, or from a slow member whose turn in the line has come. */
  private async claimFromCursor(path: ScanPath, free: number): Promise<Scanned> {
    const { name, lease } = this.channel;
    const { cursor, line, levels } = this.scans[path];
    const floors = await this.floors.forScan(path);
    const limits = levels.beforeScan(this.limits());
    const detour = line.next(limits, cursor.nextGroup);
    if (detour) cursor.detourTo(detour);
    const slots = Math.min(free, detour?.slots ?? free);
    if (path === 'ordered') {
      return this.claimer.claimHeads(
        name,
        slots,
        lease,
        cursor,
        probingOf(this.channel),
        limits,
        this.readsHeld(),
        floors,
      );
    }
    const scanned = await this.claimer.claimLanes(name, slots, lease, cursor, limits, floors);
    if (floors) this.floors.raise(scanned.claims);
    this.noteHolds(scanned.visits, scanned.anyHeld);
    return scanned;
  }

  private async scan(path: ScanPath, slots: number): Promise<Pick<LaneClaims, 'claims' | 'lookups'>> {
    const scans = this.scans[path];
    const endedBefore = this.endedSends;
    const scanned = await this.claimFromCursor(path, slots);
    const { claims, visits, start, now, becameDue, probesDue, holdsOver, anyHeld } = scanned;
    const turn = { start, now };
    for (const claim of claims) this.turnOf.set(claim, turn);
    this.started(claims, visits);
    for (const { unknown } of visits) if (unknown) this.channel.onUnknown?.(unknown);

    const left = visits.filter(({ hasMore }) => hasMore);
    if (left.length > 0 || holdsOver) scans.hasMore = true;
    const hasLost = claims.length === 0 && visits.some(({ taken }) => taken > 0);
    scans.losses = hasLost ? scans.losses + 1 : 0;
    const isWorthIt = claims.length > 0 || this.endedSends > endedBefore || (hasLost && scans.losses < mostLosses);
    if (this.waiters.scanned(visits)) this.changed(path);
    if (scans.levels.afterScan(visits)) this.changed(path);
    let after: Limits | undefined;
    const limits = (): Limits => (after ??= this.limits());
    if (isWorthIt && left.some((visit) => hasRoom(limits(), visit))) this.changed(path);
    if (this.isOfHandlers && scans.overflows.scanned(visits, (visit) => hasRoom(limits(), visit))) {
      this.onOverflow?.(path);
    }
    if (scans.cursor.isDone && !scans.hasMore) scans.overflows.clear();
    scans.line.update(start, this.shares.counted(visits), limits, (visit) => this.shares.isSlow(limits(), visit));
    // The round makes one step each time the line has been served. Without this, a new group with an early name would
    // wait for all those steps.
    const sawLastGroup = !start.group?.isJump && scanned.nextGroup === null;
    if (sawLastGroup && !scans.cursor.isAtStart && scans.line.coversRestOf(visits)) scans.cursor.restart();
    if (probesDue) scans.lateAt = 0;
    const isTimeToProbe = (anyHeld || probesDue) && performance.now() >= scans.lateAt;
    if (becameDue || holdsOver || isTimeToProbe || visits.some(({ toPark, blocking }) => toPark || blocking)) {
      scans.chores = scanned;
    }
    return { claims, lookups: visits.at(-1)?.lookups ?? 0 };
  }

  /**
   * Claims what may be sent despite a hold.
   *
   * @param parked how many deliveries were just parked
   */
  private async serveHeldLanes({ probesDue, anyHeld }: Scanned, parked: number, slots: () => number): Promise<Claim[]> {
    const { name, lease } = this.channel;
    const scans = this.scans.lane;
    if (parked > 0) scans.lateAt = 0;
    if (!(anyHeld || probesDue || parked > 0) || performance.now() < scans.lateAt) return [];
    // Deliveries that would expire can't wait for a slow start.
    const limits = this.limits([]);
    const most = Math.min(slots(), this.shares.forProbes(limits));
    const claims = await this.claimer.claimHeld(name, most, lease, probingOf(this.channel), limits);
    this.started(claims);
    scans.lateAt = performance.now() + lateEvery;
    // Each of these statements has a limit, so there may be more to do.
    if (parked > 0 || claims.length > 0) this.changed('lane');
    return claims;
  }

  /** Keys can't be parked. Those of a held lane are read when its probe is due, and otherwise only now and then. */
  private readsHeld(): boolean {
    const scans = this.scans.ordered;
    if (scans.cursor.isAtStart) {
      this.readsHeldKeys = performance.now() >= scans.lateAt;
      if (this.readsHeldKeys) scans.lateAt = performance.now() + lateEvery;
    }
    return this.readsHeldKeys;
  }

  private limits(slowStarts = this.slowStart.rooms()): Limits {
    const closed: Rooms = this.holds.uncommitted(this.channel.name).map((lane) => [lane, 0]);
    const rooms = [...this.waiters.rooms(), ...closed];
    // A handler is a group, and the lane of any other channel is a member.
    return this.isOfHandlers ? this.shares.limits([], [...rooms, ...slowStarts]) : this.shares.limits(rooms);
  }
}
