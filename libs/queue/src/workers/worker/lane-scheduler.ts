import type { Channel } from '../../channels/registry/channel-registry';
import { handlersWith, tuning } from '../../channels/registry/tuning';
import { LookAhead } from '../ahead/look-ahead';
import type { Claimer, RecordedClaims, ScanRequest, ScanResult } from '../claim/claimer';
import { Floors } from '../claim/floors';
import type { Limits, FastPathLimits } from '../claim/limits';
import type { ScanCursor, ClaimOrigin, Visit } from '../claim/scan-cursor';
import { handlersFirst, type ScanLayout, tenantsFirst } from '../claim/scan-layout.sql';
import type { DueWork } from '../../core/delivery/due-work';
import { type Claim, type ScanPath, scanPaths } from '../../core/delivery/row';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import { doChores } from './chores';
import { OverflowingHandlers } from './overflows';
import { LevelOrder, PriorityShareAllocator } from '../fairness/priorities';
import { probeSchedule } from '../limits/probing';
import {
  hasCapacity,
  memberKeyForClaim,
  type CapacityCeilings,
  handlerCapacityInScan,
  FairShareAllocator,
} from '../fairness/fair-share-allocator';
import type { SlowLaneQueue } from '../fairness/slow-lane-queue';
import { SlowStart } from '../limits/slow-start';
import { PermitWaiters } from '../limits/permit-waiters';
import type { ScanTurns, Turns } from '../fairness/turns';
import type { WorkerParts } from './worker-parts';

/** How long to wait before parked deliveries are woken again, if enough of them were ready the last time. */
const wakeParkedDelayMs = 100;

/** How often to look for deliveries that would expire in held lanes. */
const heldLaneCheckIntervalMs = 3_000;

/**
 * How many scans in a row may lose their rows to other processes before the worker stops repeating them. Replicas that
 * are woken together choose the same heads of ordering keys, or a lane's last deliveries, and one wins each time. A row
 * that stays locked is left to the polls.
 */
const maxLostScans = 10;

/** The result of one claim of deliveries with a lane or an ordering key. */
export interface LaneClaims {
  readonly claims: readonly Claim[];
  /** The paths on which it is worth claiming again immediately. */
  readonly more: readonly ScanPath[];
  /** The number of index lookups that the scan made. */
  readonly lookups: number;
}

/** What the maintenance before a scan has claimed and made ready. */
interface ChoresDone {
  /** The probes and last attempts that were claimed in held lanes. */
  readonly claims: readonly Claim[];
  /** The paths on which deliveries have become ready. */
  readonly readied: readonly ScanPath[];
}

/** The result when no maintenance ran before a scan. */
const noChoresDone: ChoresDone = { claims: [], readied: [] };

/** The state that the scans of one path, lanes or ordering keys, keep from one claim to the next. */
class ScanState {
  /** Where the next scan of this claim path continues in the round. */
  readonly cursor: ScanCursor;
  /** The slow lanes that wait for a slot, in the order in which they asked. */
  readonly slowLanes: SlowLaneQueue;
  /** Decides which priority level of handlers a scan serves. */
  readonly levels: LevelOrder;
  /** The handlers whose deliveries wait for capacity in this process. */
  readonly overflows = new OverflowingHandlers();
  /** Whether a scan has left due deliveries, which wait for a send to end. */
  hasMore = false;
  /**
   * The result of the last scan, until the maintenance that it asks for is done. That happens before the next claim, so
   * that it delays no send.
   */
  pendingChores: ScanResult | undefined;
  /** When to look into held lanes again, by `performance.now()`. */
  nextHeldCheckAt = 0;
  /** How many scans in a row have claimed nothing of what they chose, because other processes had locked it. */
  lostScans = 0;

  constructor({ cursor, slowLanes }: ScanTurns, prioritized: ReadonlySet<string>) {
    this.cursor = cursor;
    this.slowLanes = slowLanes;
    this.levels = new LevelOrder(prioritized, cursor);
  }
}

/**
 * Claims the deliveries of a channel that have a lane or an ordering key. The {@link FairShareAllocator} decides the
 * share of each tenant and lane. All workers of the channel share one scheduler.
 */
export class LaneScheduler {
  /** The index positions at which scans enter busy lanes. */
  readonly floors = new Floors((busy) => this.claimer.measureFloors(this.channel.name, busy));
  /** Claims a little ahead in the backlogs of quick handlers, and keeps those claims until a slot is free. */
  readonly ahead: LookAhead;
  private readonly claimer: Claimer;
  private readonly holds: LaneHolds;
  /** Divides the channel's slots fairly among tenants, lanes and handlers. */
  private readonly shares: FairShareAllocator;
  /** The claims that wait for a permit under a rate limit, or for a seat. */
  private readonly waiters: PermitWaiters;
  /** Starts a handler's backlog gradually after a long hold. */
  private readonly slowStart = new SlowStart(() => this.announceCapacity());
  /** Says whether the groups of the channel's scans are tenants or handlers. */
  private readonly layout: ScanLayout;
  /** The state of the scans for deliveries with only a lane, and of those for deliveries with an ordering key. */
  private readonly scans: Record<ScanPath, ScanState>;
  /** The position in the round at which each claim was taken, so that the cursor can go back if it is returned. */
  private readonly originsByClaim = new WeakMap<Claim, ClaimOrigin>();
  /**
   * The handlers whose deliveries the last scan left because of a hold. New deliveries must not overtake those when the
   * hold ends.
   */
  private readonly heldHandlers = new Set<string>();
  /** Counts how often capacity has become free, so that a scan can tell whether that happened while it ran. */
  private capacityReleases = 0;
  /** Whether the current round of the scans of ordering keys also reads held lanes. */
  private readsHeldKeys = false;
  /** When to wake parked deliveries again, by `performance.now()`. */
  private nextWakeAt = 0;
  /** Resolves when the last queued claim has ended. Claims chain onto it, so it works as a mutex. */
  private lastClaim: Promise<unknown> = Promise.resolve();
  /** The number of the channel's latest attempt, if it has asked for a retry. */
  refusedAttempt: number | undefined;
  /** Called when a claim has freed its slot, before the worker claims for it. */
  onFree: (() => void) | undefined;
  /** Called when deliveries on these paths have gained capacity, although no send has ended. */
  onCapacity: ((paths: readonly ScanPath[]) => void) | undefined;
  /** Called when a handler's deliveries begin to wait for capacity, although slots may be free. */
  onOverflow: ((path: ScanPath) => void) | undefined;
  /** Called when a scan has skipped a lane because it is held. Scans of ordering keys also report paused lanes. */
  onSkipped: ((lane: string) => void) | undefined;
  /** Called when deliveries that were claimed ahead are back in the table. */
  onReturned: ((path: ScanPath) => void) | undefined;

  constructor(
    private readonly channel: Channel,
    { claimer, holds, seats, gate }: WorkerParts,
    readonly turns: Turns,
  ) {
    this.claimer = claimer;
    this.holds = holds;
    this.ahead = new LookAhead(channel, {
      claimer,
      holds,
      gate,
      isInSlowStart: (handler) => this.slowStart.includes(handler),
      onReturned: (path) => this.onReturned?.(path),
    });
    const handlers = channel.instance[tuning]?.handlers;
    const prioritized = new Set(handlersWith(handlers, 'hasPriority'));
    this.scans = { lane: new ScanState(turns.lane, prioritized), ordered: new ScanState(turns.ordered, prioritized) };
    this.layout = handlers ? handlersFirst : tenantsFirst;
    this.waiters = new PermitWaiters(handlers, seats);
    const settings = [channel.workers * channel.concurrency, channel.lane.share, channel.caps] as const;
    this.shares =
      prioritized.size > 0 ? new PriorityShareAllocator(prioritized, ...settings) : new FairShareAllocator(...settings);
  }

  /** Makes the scans of this path cover a whole round again, because deliveries may have become due anywhere on it. */
  changed(path: ScanPath): void {
    this.scans[path].cursor.changed();
    this.scans[path].hasMore = false;
  }

  /**
   * Claims deliveries for the free slots. Only one worker claims at a time, since the capacity of a lane depends on
   * what the others take.
   *
   * @param slots returns the number of free slots; called when it is this worker's turn
   */
  claim(path: ScanPath, slots: () => number): Promise<LaneClaims> {
    return this.runExclusively(() => this.claimNow(path, slots));
  }

  /** Does the maintenance that the last scan asked for, and then scans, unless that has claimed deliveries itself. */
  private async claimNow(path: ScanPath, slots: () => number): Promise<LaneClaims> {
    const scans = this.scans[path];
    const chores = slots() > 0 ? await this.doChores(path, slots) : noChoresDone;
    const isScanDue = chores.claims.length === 0 && slots() > 0 && !scans.cursor.isDone;
    const found = isScanDue ? await this.scan(path, slots()) : { claims: chores.claims, lookups: 0 };
    const isUnfinished = scans.pendingChores !== undefined || !scans.cursor.isDone;
    const more = scanPaths.filter((other) => (other === path ? isUnfinished : chores.readied.includes(other)));
    return { ...found, more };
  }

  /** Scans a path once, counts its claims against the limits, and plans the next scan and the maintenance before it. */
  private async scan(path: ScanPath, slots: number): Promise<Pick<LaneClaims, 'claims' | 'lookups'>> {
    const releasesBefore = this.capacityReleases;
    const scanned = await this.claimFromCursor(path, slots);
    const { claims, visits, start, now } = scanned;
    const origin = { start, now };
    for (const claim of claims) this.originsByClaim.set(claim, origin);
    this.countStarts(claims, visits);
    for (const { unknown } of visits) if (unknown) this.channel.onUnknown?.(unknown);
    if (this.onSkipped) {
      const skippedVisits = visits.filter(({ isHeld, nextKey }) => isHeld || nextKey === null);
      for (const visit of skippedVisits) this.onSkipped(this.layout.laneOf(visit));
    }

    const limits = this.lazyLimits(path);
    this.ahead.recordScan(path, scanned);
    this.planNextRound(path, scanned, this.capacityReleases > releasesBefore, limits);
    this.updateOverflows(path, visits, limits);
    this.updateSlowLaneQueue(path, scanned, limits);
    this.planChores(path, scanned);
    return { claims, lookups: visits.at(-1)?.lookups ?? 0 };
  }

  /** Runs the scan statement from the cursor, or from a slow lane whose turn in the queue of slow lanes has come. */
  private async claimFromCursor(path: ScanPath, free: number): Promise<ScanResult> {
    const { cursor, slowLanes, levels } = this.scans[path];
    const floors = await this.floors.forScan(path);
    const limits = levels.beforeScan(this.ahead.closeQueues(path, this.limits()));
    const detour = slowLanes.takeNextScan(limits, cursor.nextGroup);
    if (detour) cursor.detourTo(detour);
    const slots = Math.min(free, detour?.slots ?? free);
    return this.runScan(path, { slots, cursor, limits, floors }, () => this.shouldReadHeldKeys());
  }

  /** Runs the scan statement of a path. */
  private async runScan(
    path: ScanPath,
    scan: Omit<ScanRequest, 'channel' | 'lease'>,
    readsHeldKeys: () => boolean,
  ): Promise<ScanResult> {
    const request = { ...scan, channel: this.channel.name, lease: this.channel.lease };
    if (path === 'ordered') {
      const probing = probeSchedule(this.channel);
      return this.claimer.claimHeads({ ...request, probing, readsHeld: readsHeldKeys() });
    }
    const scanned = await this.claimer.claimLanes(request);
    if (scan.floors) this.floors.raise(scanned.claims);
    this.trackHeldHandlers(scanned.visits, scanned.anyHeld);
    return scanned;
  }

  /**
   * Claims ahead on a path, if one of its queues of waiting claims is low.
   *
   * @returns whether an ordinary scan must follow
   */
  claimAhead(path: ScanPath): Promise<boolean> {
    return this.runExclusively(async () => {
      const plan = this.ahead.planScan(path);
      if (!plan) return false;
      const floors = await this.floors.forScan(path);
      const scanned = await this.runScan(path, { ...plan, floors }, () => false).catch(() => undefined);
      if (!scanned) {
        // An ordinary scan follows, and reports the error if it persists.
        this.ahead.backOff(path, plan);
        return true;
      }
      const visits = this.ahead.admit(path, plan, scanned);
      this.countStarts([], visits);
      this.planChores(path, scanned);
      const scans = this.scans[path];
      if (visits.some(({ hasMore }) => hasMore)) scans.hasMore = true;
      return scanned.claims.length === 0 || scanned.released === true || scans.pendingChores !== undefined;
    });
  }

  /**
   * Removes and returns the next waiting claim that a scan could take now, and counts it against the limits.
   *
   * @param beside limits the choice to the handler and tenant of this claim
   */
  takeWaiting(beside?: Claim): Claim | undefined {
    const claim = this.ahead.takeNext(this.lazyLimits(), beside);
    if (claim) this.countStartWithoutScan(claim);
    return claim;
  }

  /** Whether deliveries in the table could take a free slot, and only an ordinary scan will claim them. */
  get isContested(): boolean {
    return this.ahead.isContested(this.lazyLimits());
  }

  /** Whether a backlog could use more slots than its waiting claims have filled. */
  get hasIdleCapacity(): boolean {
    return this.ahead.hasIdleCapacity(this.lazyLimits());
  }

  /**
   * Leaves the new head of an ordering key to the next scan, if heads are waiting for slots anyway.
   *
   * @returns false if none is waiting, so that the caller must ask for a scan
   */
  defersFreedKey(): boolean {
    const areHeadsWaiting = this.ahead.hasClaimsOn('ordered');
    if (areHeadsWaiting) this.scans.ordered.hasMore = true;
    return areHeadsWaiting;
  }

  /**
   * Claims deliveries that were just recorded, without a scan.
   *
   * @returns undefined if a scan has to decide, because others wait for a slot, or because shares could matter
   */
  claimRecorded(work: DueWork, slots: () => number): Promise<RecordedClaims | undefined> {
    const { path, count, events } = work;
    return this.runExclusively(async () => {
      const limits = this.limitsForClaimById(work);
      const capacity = Math.min(slots(), limits?.slots ?? 0);
      if (!events || !limits || count > capacity || this.ahead.hasClaims) return undefined;
      // Another worker is in the middle of a round.
      if (path !== 'plain' && !this.scans[path].cursor.isDone) return undefined;
      const heldLanes = this.holds.lanesWithUncommittedHolds(this.channel.name);
      const claimLimits = { ...limits, slots: capacity };
      const claimed = await this.claimer.claimRecorded(this.channel, path, events, claimLimits, heldLanes);
      const visits = claimed.claims.map((claim) => ({ ...memberKeyForClaim(claim), taken: 1, hasMore: false }));
      this.countStarts(claimed.claims, visits);
      if (path === 'lane') this.trackHeldHandlers(visits);
      return claimed;
    });
  }

  /**
   * The limits for a claim by id, or undefined if a scan has to decide. They are the quick limits if those suffice.
   * Otherwise, the handlers that the wake-up names get the capacity that a scan would give them.
   */
  private limitsForClaimById({ count, handlers }: DueWork): FastPathLimits | undefined {
    const priorityCapacities = this.scans.lane.levels.ceilingsWithoutScan(count);
    const { ofGroups } = this.layout.placeLaneLimits(this.waiters.ceilings());
    const quickLimits = this.shares.fastPathLimits(this.layout.groupsAreHandlers, [...ofGroups, ...priorityCapacities]);
    const othersWait = scanPaths.some((path) => this.scans[path].hasMore);
    const fallback = othersWait ? undefined : quickLimits;
    if (!handlers) return fallback;

    const fits = (handler: string): boolean =>
      count <= (quickLimits.groups.get(handler) ?? quickLimits.defaultGroupCapacity);
    if (!othersWait && count <= quickLimits.slots && handlers.every(fits)) return quickLimits;

    const scanLimits = this.limits();
    const capacities = handlers.map(
      (handler) =>
        [handler, Math.min(this.capacityForNew(handler), handlerCapacityInScan(scanLimits, handler))] as const,
    );
    if (capacities.some(([, capacity]) => capacity <= 0)) return fallback;
    const groups = new Map([...capacities, ...priorityCapacities]);
    return { slots: Math.max(1, scanLimits.spare), groups, defaultGroupCapacity: 0 };
  }

  /**
   * How many new deliveries of a handler may start, apart from fair shares. It is 0 while earlier deliveries of the
   * handler may be waiting, so that new ones don't overtake them.
   */
  private capacityForNew(handler: string): number {
    const waits = this.shares.isWaiting(handler) || scanPaths.some((path) => this.isOverflowing(path, [handler]));
    return waits || this.heldHandlers.has(handler) ? 0 : this.waiters.capacityWithoutScan(handler);
  }

  /**
   * Whether earlier deliveries of one of these handlers wait for capacity in this process.
   *
   * @param handlers default: all handlers
   */
  isOverflowing(path: ScanPath, handlers?: readonly string[]): boolean {
    return this.scans[path].overflows.includes(handlers);
  }

  /** Whether due deliveries wait for capacity in this process, or for the next permit of their lane. */
  get hasBacklog(): boolean {
    return scanPaths.some((path) => this.isOverflowing(path) || (this.scans[path].hasMore && this.waiters.hasRests));
  }

  /**
   * Whether all of these handlers are at their limit with deliveries waiting, so that a scan would neither take nor
   * learn anything. The end of one of their runs triggers the next scan.
   */
  areAtCapacity(handlers: readonly string[]): boolean {
    if (!this.scans.lane.hasMore || !handlers.every((handler) => this.isOverflowing('lane', [handler]))) return false;
    const limits = this.limits();
    return handlers.every((handler) => handlerCapacityInScan(limits, handler) <= 0);
  }

  /** Whether deliveries wait for a slot. */
  get hasWaiting(): boolean {
    return this.shares.hasWaiting || this.ahead.hasClaims;
  }

  /** How many more deliveries of a handler may start with the lease that they were recorded with. */
  capacityWithoutScan(handler: string): number {
    if (this.ahead.hasClaims) return 0;
    const scanCapacity = (): number => handlerCapacityInScan(this.limits(), handler);
    return Math.min(this.capacityForNew(handler), this.shares.leaseCapacity(handler, scanCapacity));
  }

  /** Counts a delivery against the limits of its handler when it starts with a recorded lease, or after waiting. */
  countStartWithoutScan(claim: Claim): void {
    this.waiters.add([claim]);
    this.slowStart.recordStarts([claim]);
    this.shares.recordStartWithoutScan(claim);
  }

  /**
   * Runs `work` while no claim is running. It first waits a turn of the event loop, in which the previous claim's
   * deliveries take their slots.
   */
  betweenClaims(work: () => void): void {
    this.lastClaim = this.lastClaim.then(() => new Promise((done) => setImmediate(() => done(work()))));
  }

  /** Counts new claims against the rate limits, slow starts and fair shares of their lanes. */
  private countStarts(...[claims, visits = []]: Parameters<FairShareAllocator['recordStarts']>): void {
    this.waiters.add(claims);
    this.slowStart.recordStarts(claims);
    // A lane that waits for its permit has no use for more slots, so the others needn't keep to their shares.
    const competingVisits = visits.map((visit) =>
      this.waiters.capacity(this.layout.laneOf(visit)) > 0 ? visit : { ...visit, hasMore: false },
    );
    this.shares.recordStarts(claims, competingVisits);
  }

  /** Remembers which of the visited handlers are on hold, for {@link heldHandlers} and for their slow start. */
  private trackHeldHandlers(visits: readonly Pick<Visit, 'group' | 'isHeld'>[], isAnyHoldLong = false): void {
    if (!this.layout.groupsAreHandlers) return;
    for (const { group, isHeld } of visits) {
      if (isHeld) {
        this.heldHandlers.add(group);
        this.slowStart.recordHold(group, isAnyHoldLong);
      } else {
        this.heldHandlers.delete(group);
      }
    }
  }

  /** Remembers the rate limit of a claim's lane. Call it when the channel begins to wait for a permit. */
  rememberRate(claim: Claim, perSecond: number): void {
    this.waiters.rememberRate(claim, perSecond);
  }

  /**
   * Lets the claim's lane take another delivery. Call it when a claim has got its permit under its lane's rate, or has
   * found more free seats.
   *
   * @param restMs how long the lane takes no further delivery
   * @returns the paths on which deliveries may have waited for that
   */
  gotPermit(claim: Claim, restMs: number): ScanPath[] {
    if (restMs > 0) this.rest(claim, restMs);
    this.waiters.delete(claim);
    return this.restartWaitingPaths();
  }

  /** Claims nothing for the lane of this claim for a while. */
  rest({ delivery: { lane } }: Claim, durationMs: number): void {
    if (lane !== null) this.waiters.rest(lane, durationMs, () => this.announceCapacity());
  }

  /** Notes that the channel is called for a claim, which has therefore passed its handler's limits. */
  recordCallStart(claim: Claim): void {
    this.waiters.recordCallStart(claim);
  }

  /** Moves the scan cursor back to a claim that is returned with its due time, so that it is claimed again soon. */
  rewindCursorTo(claim: Claim): void {
    const origin = this.originsByClaim.get(claim);
    if (!origin) return;
    const { cursor } = this.scanStateFor(claim);
    const { group, member } = memberKeyForClaim(claim);
    // The tenants of a handler share its hold. The lanes of a tenant don't, and go on meanwhile.
    if (this.layout.groupsAreHandlers) cursor.returnToMember(origin, group, member);
    if (claim.delivery.orderingKey !== null) cursor.returnToKey(origin, member, claim.delivery.orderingKey);
  }

  /** The scan state of the path on which this claim's delivery is found. */
  private scanStateFor({ delivery }: Claim): ScanState {
    return this.scans[delivery.orderingKey === null ? 'lane' : 'ordered'];
  }

  /** Runs `claim` after all earlier claims of the channel have ended. */
  private runExclusively<T>(claim: () => Promise<T>): Promise<T> {
    const claimed = this.lastClaim.then(claim);
    this.lastClaim = claimed.catch(() => undefined);
    return claimed;
  }

  /**
   * Records how long a send took, which decides whether its lane counts as slow. Call it after each send in the slot of
   * a claim.
   *
   * @param others the further deliveries of a batch
   */
  recordSendDuration(claim: Claim, durationMs: number | undefined, others: readonly Claim[]): void {
    this.shares.recordAnswer(claim, durationMs);
    if (durationMs !== undefined) this.ahead.recordEnd(claim, durationMs);
    this.floors.countSend(claim);
    for (const other of others) this.floors.countSend(other);
  }

  /** Releases a claim's share of its lane. Call it when the claim has freed its slot. */
  release(claim: Claim): void {
    this.shares.releaseSlot(claim);
    this.waiters.forgetUnusedRate(claim);
    this.onFree?.();
    if (claim.inHeldLane) {
      // Look into held lanes again at once, because thousands may be about to expire in the same lane.
      const scans = this.scanStateFor(claim);
      scans.nextHeldCheckAt = 0;
      scans.hasMore = true;
    }
    this.waiters.delete(claim);
  }

  /** Makes a worker scan for waiting deliveries, when a rate limit or a slow start allows more. */
  private announceCapacity(): void {
    this.onCapacity?.(this.restartWaitingPaths());
  }

  /**
   * Starts a new round on the paths on which deliveries wait, and returns those paths. Call it when capacity has become
   * free.
   */
  restartWaitingPaths(): ScanPath[] {
    this.capacityReleases += 1;
    const paths = scanPaths.filter((path) => this.scans[path].hasMore);
    for (const path of paths) this.changed(path);
    return paths;
  }

  /** Does the maintenance that the last scan of this path asked for, and claims what is due in held lanes. */
  private async doChores(path: ScanPath, slots: () => number): Promise<ChoresDone> {
    const { pendingChores } = this.scans[path];
    if (!pendingChores) return noChoresDone;
    this.scans[path].pendingChores = undefined;
    const holdsOver = pendingChores.holdsOver === true && performance.now() >= this.nextWakeAt;
    // Errors are already reported, and must not keep ready deliveries from being claimed. The next scan asks again.
    const { readied, parked, woken } = await doChores(
      this.claimer,
      this.channel,
      { ...pendingChores, holdsOver },
      () => undefined,
    );
    if (readied.includes('lane')) this.floors.lowerForReadied();
    if (parked > 0 || woken) this.floors.expire();
    for (const readiedPath of readied) this.changed(readiedPath);
    if (woken) this.changed('lane');
    else if (woken === 0) this.nextWakeAt = performance.now() + wakeParkedDelayMs;
    const claims = path === 'lane' ? await this.claimInHeldLanes(pendingChores, parked, slots).catch(() => []) : [];
    return { readied, claims };
  }

  /**
   * Remembers whether a scan has left deliveries, and asks for another round if that could take some of them.
   *
   * @param wasCapacityFreed whether capacity became free while the scan ran
   */
  private planNextRound(
    path: ScanPath,
    { claims, visits, holdsOver }: ScanResult,
    wasCapacityFreed: boolean,
    limits: () => Limits,
  ): void {
    const scans = this.scans[path];
    const unfinishedVisits = visits.filter(({ hasMore }) => hasMore);
    if (unfinishedVisits.length > 0 || holdsOver) scans.hasMore = true;

    const hasLostRace = claims.length === 0 && visits.some(({ taken }) => taken > 0);
    scans.lostScans = hasLostRace ? scans.lostScans + 1 : 0;
    const mayRetryRace = hasLostRace && scans.lostScans < maxLostScans;
    const isWorthRepeating = claims.length > 0 || wasCapacityFreed || mayRetryRace;

    if (this.waiters.afterScan(visits)) this.changed(path);
    if (scans.levels.afterScan(visits)) this.changed(path);
    if (isWorthRepeating && unfinishedVisits.some((visit) => hasCapacity(limits(), visit))) this.changed(path);
  }

  /** Updates which handlers have deliveries waiting for capacity, and calls {@link onOverflow} if one has begun to. */
  private updateOverflows(path: ScanPath, visits: readonly Visit[], limits: () => Limits): void {
    const scans = this.scans[path];
    if (this.layout.groupsAreHandlers) {
      const hasNewOverflow = scans.overflows.update(visits, (visit) => hasCapacity(limits(), visit));
      if (hasNewOverflow) this.onOverflow?.(path);
    }
    if (scans.cursor.isDone && !scans.hasMore) {
      scans.overflows.clear();
      this.ahead.backlogs.clear(path);
    }
  }

  /** Queues the slow lanes that a scan has left waiting, and restarts the round if only queued lanes remain in it. */
  private updateSlowLaneQueue(path: ScanPath, { visits, start, nextGroup }: ScanResult, limits: () => Limits): void {
    const { cursor, slowLanes } = this.scans[path];
    slowLanes.update(start, this.shares.mergeVisits(visits), limits, (visit) => this.shares.isSlow(limits(), visit));
    // The round makes one step each time the queue has been served. Without the restart, a new group with an early name
    // would wait for all those steps.
    const sawLastGroup = !start.group?.isJump && nextGroup === null;
    if (sawLastGroup && !cursor.isAtStart && slowLanes.coversPassedOverGroups(visits)) cursor.restart();
  }

  /** Keeps a scan's result for {@link doChores}, if it found deliveries to make ready, park, wake or probe with. */
  private planChores(path: ScanPath, scanned: ScanResult): void {
    const scans = this.scans[path];
    const { visits, becameDue, probesDue, holdsOver, anyHeld } = scanned;
    if (probesDue) scans.nextHeldCheckAt = 0;
    const isTimeToProbe = (anyHeld || probesDue) && performance.now() >= scans.nextHeldCheckAt;
    if (becameDue || holdsOver || isTimeToProbe || visits.some(({ toPark, blocking }) => toPark || blocking)) {
      scans.pendingChores = scanned;
    }
  }

  /**
   * Claims the deliveries that may be sent despite a hold: probes, and the last attempts of those that would expire.
   *
   * @param parked how many deliveries were just parked
   */
  private async claimInHeldLanes(
    { probesDue, anyHeld }: ScanResult,
    parked: number,
    slots: () => number,
  ): Promise<Claim[]> {
    const { name, lease } = this.channel;
    const scans = this.scans.lane;
    if (parked > 0) scans.nextHeldCheckAt = 0;
    const hasHeldLanes = anyHeld || probesDue || parked > 0;
    if (!hasHeldLanes || performance.now() < scans.nextHeldCheckAt) return [];
    // Deliveries that would expire can't wait for a slow start.
    const limits = this.limits([]);
    const maxClaims = Math.min(slots(), this.shares.slotsForProbes(limits));
    const claims = await this.claimer.claimHeld(name, maxClaims, lease, probeSchedule(this.channel), limits);
    this.countStarts(claims);
    scans.nextHeldCheckAt = performance.now() + heldLaneCheckIntervalMs;
    // Each of these statements has a limit, so there may be more to do.
    if (parked > 0 || claims.length > 0) this.changed('lane');
    return claims;
  }

  /**
   * Decides whether the next scan of ordering keys also reads held lanes. Keys can't be parked, so those of a held lane
   * are read when its probe is due, and otherwise only every few seconds.
   */
  private shouldReadHeldKeys(): boolean {
    const scans = this.scans.ordered;
    if (scans.cursor.isAtStart) {
      this.readsHeldKeys = performance.now() >= scans.nextHeldCheckAt;
      if (this.readsHeldKeys) scans.nextHeldCheckAt = performance.now() + heldLaneCheckIntervalMs;
    }
    return this.readsHeldKeys;
  }

  /**
   * Returns a function that calculates the current limits at most once, and only if it is called.
   *
   * @param path set for the limits of an ordinary scan, which takes nothing from a queue that has waiting claims
   */
  private lazyLimits(path?: ScanPath): () => Limits {
    let limits: Limits | undefined;
    return () => (limits ??= path ? this.ahead.closeQueues(path, this.limits()) : this.limits());
  }

  /** How many deliveries a scan may take per tenant and lane, given shares, rates, holds and slow starts. */
  private limits(slowStarts = this.slowStart.ceilings()): Limits {
    const heldLanes: CapacityCeilings = this.holds
      .lanesWithUncommittedHolds(this.channel.name)
      .map((lane) => [lane, 0]);
    const laneCeilings = [...this.waiters.ceilings(), ...heldLanes, ...slowStarts];
    const { ofMembers, ofGroups } = this.layout.placeLaneLimits(laneCeilings);
    return this.shares.limits(ofMembers, ofGroups);
  }
}
