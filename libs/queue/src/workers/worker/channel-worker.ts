import { setTimeout as sleep } from 'node:timers/promises';
import { secondMs, withTimeout } from '../../../../utils/src';
import { minCrashesToSendAlone } from '../../core/delivery/crashes';
import { type Claim, type ClaimPath, claimPaths } from '../../core/delivery/row';
import type { DueWork } from '../../core/delivery/due-work';
import { type Claimer, DueBound } from '../claim/claimer';
import type { Channel } from '../../channels/registry/channel-registry';
import { type AttemptRunner, withLaneSettings } from '../attempt/attempt-runner';
import type { Slot } from '../send/call';
import { ClaimSchedule, longScanLookups } from './claim-schedule';
import type { ClaimBackoff } from './claim-backoff';
import { InFlightCount } from '../attempt/in-flight-count';
import type { LaneScheduler } from './lane-scheduler';
import type { SoloGate } from '../limits/solo-gate';
import { queueOf } from '../ahead/waiting-room';

/**
 * The longest backoff after a failed claim, and so the longest time until a worker notices that PostgreSQL is available
 * again. It also limits the delay of a postponed scan.
 */
const maxBackoffMs = 3_000;
/**
 * How long a busy worker's scan waits if the latest call has asked for a retry. Refilling each slot at once would
 * outrun the hold of a receiver that still refuses.
 */
const restAfterRetryMs = 10;
/**
 * The share of the slots that is filled without that wait. If each refusal renewed the hold in time, the deliveries
 * behind some that are always refused would never get a turn. The share is smaller after a retry was refused, because
 * deliveries go out in the order of their due times, so the older ones have had a turn by then.
 */
const slotShareWithoutRest = { afterFirstAttempt: 1 / 2, afterRetry: 1 / 4 } as const;
/** Resolves in the next turn of the event loop. */
const nextEventLoopTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * A worker of a channel. It claims as many due deliveries as it has free slots, sends them concurrently, and refills
 * each slot when it frees up, so that a slow receiver only blocks its own slot. In the backlog of a quick handler, it
 * also claims a little ahead; see `../ahead/README.md`.
 *
 * Begin reading at {@link claimWhileDue}. A delivery is claimed in {@link claimRecorded} or {@link scanAndStart}, and
 * takes its slot in {@link deliver}. The {@link AttemptRunner} then sends it and stores its outcome.
 */
export class ChannelWorker {
  /** Set by the drain that this worker belongs to. */
  isInDrain = false;
  /** Counts the deliveries that occupy a slot of this worker. */
  private readonly slots = new InFlightCount();
  /** The most free slots that one claim fills: half of the slots, but at least 50. */
  private readonly maxClaimSize: number;
  /** What this worker claims next: deliveries that were just recorded, and the paths that need a scan. */
  private readonly schedule = new ClaimSchedule(maxBackoffMs, () => this.refill());
  /** The due time from which the next claim of deliveries without a lane or key reads the index. */
  private readonly dueBound = new DueBound();
  /** The running loop of claims. Undefined while the worker doesn't claim. */
  private claiming: Promise<void> | undefined;
  /** `performance.now()` at the start of the current claim. */
  private claimStartedAt: number | undefined;
  /** Whether the next turn of the loop of claims must claim ahead, or start waiting claims. */
  private isAheadDue = false;
  /** Whether a running claim has been promised the free slots, and the capacity that was left when it began. */
  private areSlotsPromised = false;
  /** The current backoff after failed claims, or 0 after a successful one. */
  private retryDelayMs = 0;
  /** The timer that wakes the worker after a failed claim. The worker doesn't claim while it is set. */
  private retryTimer: NodeJS.Timeout | undefined;
  private isPolling = false;
  private stopping = false;
  /** One promise for each suspect delivery that is neither started nor returned yet. A stop waits for them. */
  private readonly pendingStarts = new Set<Promise<void>>();

  constructor(
    readonly channel: Channel,
    private readonly claimer: Claimer,
    private readonly runner: AttemptRunner,
    readonly lanes: LaneScheduler,
    private readonly claimBackoff: ClaimBackoff,
    private readonly gate: SoloGate,
    /** Resolves when few enough outcomes wait to be written that the worker may claim more. */
    private readonly waitForSettler: () => Promise<void>,
    /** Called when this worker has no free slot and more deliveries may be waiting on these paths. */
    private readonly onFull: (paths: readonly ClaimPath[]) => void,
    /** Whether PostgreSQL lacks the resources to store outcomes, or the process leaves the channel to production. */
    private readonly isSuspended = (): boolean => false,
  ) {
    this.maxClaimSize = Math.max(50, Math.ceil(channel.concurrency / 2));
  }

  /** Scans these paths now, because deliveries may be due anywhere on them, also below the floors of busy lanes. */
  wake(paths: readonly ClaimPath[] = claimPaths): void {
    if (paths.includes('lane')) this.lanes.floors.expire();
    this.scan(paths);
  }

  /**
   * Scans these paths now, for deliveries that a worker of this channel already knows of. Unlike {@link wake}, it keeps
   * the floors of busy lanes.
   */
  scan(paths: readonly ClaimPath[] = claimPaths): void {
    for (const path of paths) this.requestScan(path);
    this.refill();
  }

  /**
   * Claims deliveries that were just committed: by id if `work` lists their events, and otherwise with a scan.
   *
   * @param isFromOtherProcess whether the work came in a notification, which all listening processes receive
   */
  wakeFor(work: DueWork, isFromOtherProcess = false): void {
    if (!work.events) return this.wake([work.path]);
    if (work.path === 'lane') this.lanes.floors.lowerForEvents(work.events);
    const handlers = work.handlers?.filter((name) => this.runsHandler(name));
    if (handlers && (handlers.length === 0 || this.lanes.areAtCapacity(handlers))) return;
    if (this.freeSlots === 0) return this.scan([work.path]);
    const lanes = (work.lanes ?? handlers)?.filter((name) => this.runsHandler(name));
    const localWork = { ...work, handlers, lanes };
    if (isFromOtherProcess && this.claimBackoff.skips(localWork)) return;
    this.schedule.recorded.add([localWork]);
    this.refill();
  }

  /** Finds the next delivery of an ordering key whose head has ended. */
  wakeForFreedKey(): void {
    if (!this.lanes.defersFreedKey()) this.wake(['ordered']);
  }

  /** Whether this process has the handler, and has not turned it off. */
  private runsHandler(handler: string): boolean {
    const lane = this.channel.lanes?.get(handler);
    return lane !== undefined && !lane.declared.isOff;
  }

  private requestScan(path: ClaimPath): void {
    this.schedule.request(path);
    if (path !== 'plain') this.lanes.changed(path);
  }

  /**
   * Asks PostgreSQL on which paths deliveries may be due, and scans those. For an idle worker, that is one cheap
   * statement instead of three claims.
   */
  async poll(): Promise<void> {
    if (this.retryTimer || this.freeSlots === 0) return this.wake();
    if (this.isPolling) return;
    this.isPolling = true;
    try {
      this.wake(await this.claimer.waiting(this.channel.name));
    } catch {
      // Already reported by the claimer or the database connection. The next poll tries again.
    } finally {
      this.isPolling = false;
    }
  }

  /** How many more deliveries this worker may start now. It is 0 while the worker must not claim. */
  get freeSlots(): number {
    return this.mayClaim ? this.channel.concurrency - this.slots.size : 0;
  }

  private get mayClaim(): boolean {
    return !this.stopping && this.gate.open && !this.isSuspended();
  }

  /** Whether the loop of claims has something to do. */
  private get isClaimDue(): boolean {
    return this.isAheadDue ? this.mayClaim : this.schedule.isDue && this.freeSlots > 0;
  }

  /** The number of deliveries that occupy a slot of this worker. */
  get inFlight(): number {
    return this.slots.size;
  }

  /** Whether deliveries may be due that only a scan would find. */
  get wantsScan(): boolean {
    return this.schedule.hasScans;
  }

  /** Whether this worker has nothing to claim or send until it is woken. */
  get isIdle(): boolean {
    const isClaiming = this.claiming || this.retryTimer || this.isPolling || !this.schedule.isEmpty;
    return !isClaiming && !this.lanes.ahead.hasClaims && this.slots.size + this.pendingStarts.size === 0;
  }

  /** How long the current claim has been running, in ms, or 0 without one. All of its steps have timeouts. */
  get claimDurationMs(): number {
    return this.claimStartedAt === undefined ? 0 : performance.now() - this.claimStartedAt;
  }

  /**
   * Stops claiming, and returns the claims that have not started. Resolves when that is done, including for a claim
   * that is still running.
   */
  async stop(): Promise<void> {
    this.stopping = true;
    clearTimeout(this.retryTimer);
    await Promise.all([this.lanes.ahead.close(), this.claiming]);
    // This comes after the claim, which may have set timers.
    this.schedule.close();
    this.claimBackoff.close();
    await Promise.all([this.lanes.ahead.close(), ...this.pendingStarts]);
  }

  /** Resolves when no delivery occupies a slot. */
  whenSlotsEmpty(): Promise<void> {
    return this.slots.whenEmpty();
  }

  /** Claims while slots are free and deliveries may be due. Called whenever one of the two may have changed. */
  private refill(): void {
    if (this.claiming || this.retryTimer || !this.isClaimDue) return;
    this.claiming = this.claimWhileDue().finally(() => {
      this.claiming = undefined;
      this.claimStartedAt = undefined;
      // A slot may have been freed, or a wake-up received, during the last claim.
      this.refill();
    });
  }

  /** Claims repeatedly, until no slot is free or no delivery may be due. Never rejects. */
  private async claimWhileDue(): Promise<void> {
    try {
      while (this.isClaimDue) {
        // A claim by id is cheap, and waiting a turn for it adds a seventh to the delay at 200 per second.
        if (this.schedule.hasScans) await this.waitBeforeScan();
        this.claimStartedAt = performance.now();
        await this.waitForSettler();
        await this.claimForFreeSlots();
        if (this.isAheadDue || this.lanes.ahead.hasClaims) await this.claimAhead();
      }
      this.retryDelayMs = 0;
      if (this.schedule.isDue) this.onFull(this.schedule.duePaths);
    } catch {
      // The claimer or the database connection has already reported the error.
      this.retryAfterBackoff();
    }
  }

  /** Wakes this worker after an exponential backoff. Jitter keeps processes from retrying at the same time. */
  private retryAfterBackoff(): void {
    this.retryDelayMs = Math.min(maxBackoffMs, Math.max(100, this.retryDelayMs * 2));
    const jitteredDelayMs = this.retryDelayMs * (0.5 + Math.random() / 2);
    this.retryTimer = setTimeout(() => {
      this.retryTimer = undefined;
      this.wake();
    }, jitteredDelayMs);
    if (this.stopping) clearTimeout(this.retryTimer);
  }

  /** Lets the sends that end in this turn of the event loop share a scan, and gives a refusal time to become a hold. */
  private async waitBeforeScan(): Promise<void> {
    await nextEventLoopTurn();
    const { refusedAttempt } = this.lanes;
    if (refusedAttempt === undefined) return;
    const share = refusedAttempt === 1 ? slotShareWithoutRest.afterFirstAttempt : slotShareWithoutRest.afterRetry;
    if (this.slots.size > share * this.channel.concurrency) await sleep(restAfterRetryMs);
  }

  /** Claims for the free slots: by id what was just recorded, and then on each path that needs a scan. */
  private async claimForFreeSlots(): Promise<void> {
    this.areSlotsPromised = true;
    try {
      for (const work of this.schedule.recorded.take()) await this.claimRecorded(work);
      for (const path of this.lanes.turns.nextPaths()) await this.scanAndStart(path);
    } finally {
      this.areSlotsPromised = false;
    }
  }

  /** Starts waiting claims in the slots that ordinary claims have left, and fills the queues that are low. */
  private async claimAhead(): Promise<void> {
    const holder = this.gate.enter();
    try {
      this.startWaiting();
      const paths = new Set(this.lanes.ahead.wanted().map(({ path }) => path));
      for (const path of paths) {
        const needsScan = this.mayClaim && (await this.lanes.claimAhead(path));
        if (needsScan) this.requestScan(path);
      }
      // Slots may have been left for an ordinary scan meanwhile. The next turn of the loop starts with that scan.
      const yields = paths.size > 0 && this.mustScanFirst;
      if (!yields) this.startWaiting();
      this.isAheadDue = yields || this.lanes.ahead.wanted().length > 0;
      if (yields || (!this.isAheadDue && this.lanes.hasIdleCapacity)) this.requestWaitingScans();
    } finally {
      this.gate.leave(holder);
    }
  }

  /** Starts waiting claims, as far as the free slots and the limits allow. */
  private startWaiting(): void {
    while (this.freeSlots > 0) {
      const claim = this.lanes.takeWaiting();
      if (!claim) return;
      this.start(claim);
    }
  }

  /** Claims deliveries that were just recorded and starts them, or leaves them to a scan. */
  private async claimRecorded(work: DueWork): Promise<void> {
    // Deliveries that only a scan finds have waited longer, so they go first.
    if (this.schedule.hasScans || this.freeSlots === 0) return this.requestScan(work.path);
    const holder = this.gate.enter();
    try {
      // If the claim fails, a scan follows, and reports the error if it persists.
      const claimed = await this.lanes.claimRecorded(work, () => this.nextClaimSize()).catch(() => undefined);
      if (!claimed || claimed.hasMore) this.requestScan(work.path);
      this.claimBackoff.recordClaimResult(work, claimed?.wasLate ?? false);
      await this.startAll(claimed?.claims ?? []);
    } finally {
      this.gate.leave(holder);
    }
  }

  /** Claims once on this path for the free slots, if a scan is due there, and starts the deliveries. */
  private async scanAndStart(path: ClaimPath): Promise<void> {
    if (!this.schedule.isScanDue(path) || this.freeSlots === 0) return;
    this.schedule.markStarted(path);
    const startedAt = performance.now();
    const holder = this.gate.enter();
    try {
      const { claims, more, lookups } = await this.claim(path);
      for (const nextPath of more) this.schedule.request(nextPath);
      const wasLongAndEmpty = claims.length === 0 && lookups >= longScanLookups;
      if (wasLongAndEmpty) this.schedule.postpone(path, performance.now() - startedAt);
      await this.startAll(claims);
    } finally {
      this.gate.leave(holder);
    }
  }

  /**
   * Runs one claim on this path.
   *
   * @returns the claims, the paths on which it is worth claiming again immediately (`more`), and the number of index
   *   lookups
   */
  private async claim(
    path: ClaimPath,
  ): Promise<{ claims: readonly Claim[]; more: readonly ClaimPath[]; lookups: number }> {
    if (path !== 'plain') return this.lanes.claim(path, () => this.nextClaimSize());
    const slots = this.nextClaimSize();
    const { name, lease } = this.channel;
    const claims = await this.claimer.claim(name, slots, lease, this.dueBound.next(performance.now()));
    this.dueBound.observe(slots, claims.length, claims.at(-1)?.wasDueAt ?? 0);
    return { claims, more: claims.length === slots ? [path] : [], lookups: 1 };
  }

  /** How many deliveries the next claim may take. */
  private nextClaimSize(): number {
    return Math.min(this.freeSlots, this.maxClaimSize);
  }

  /** Starts claimed deliveries, or returns them to the queue if the worker has begun to stop. */
  private async startAll(claims: readonly Claim[]): Promise<void> {
    if (claims.length === 0) return;
    if (this.stopping) await this.giveBack(claims);
    else for (const claim of claims) this.start(claim);
  }

  /** Starts a delivery in a free slot. One that has crashed its workers repeatedly is sent alone, or returned. */
  start(claim: Claim): void {
    if (claim.crashes < minCrashesToSendAlone) void this.deliver(claim);
    else this.trackPendingStart(this.gate.open ? this.deliverAlone(claim) : this.giveBackLater(claim));
    this.claimBackoff.recordStart(claim.delivery.eventId);
  }

  /**
   * Sends a delivery that is suspected of crashing its process, once all other sends have ended. Resolves when the
   * delivery is started or returned.
   */
  private deliverAlone(claim: Claim): Promise<void> {
    const maxWaitMs = this.channel.lease - this.channel.sendTimeout - (performance.now() - claim.askedAt);
    return new Promise((resolve) => {
      const deliver = async (): Promise<void> => {
        // A crash would lose the outcomes of other deliveries that are not written yet.
        await withTimeout(secondMs, this.runner.whenOutcomesWritten());
        await this.claimer.markAlone(claim);
        if (this.stopping) return this.giveBackLater(claim);
        resolve();
        return this.deliver(claim, true);
      };
      void this.gate
        .runAlone(deliver, Math.max(0, maxWaitMs))
        .then((hasRun) => (hasRun ? undefined : this.giveBackLater(claim)))
        .finally(resolve);
    });
  }

  /** Occupies a slot while the runner sends the delivery, and then claims for the free slot. */
  private async deliver(claim: Claim, isAlone = false): Promise<void> {
    const { sendTimeout } = withLaneSettings(this.channel, claim);
    const holder = isAlone ? undefined : this.gate.enter(sendTimeout);
    this.slots.begin();
    const gotPermit = (restMs = 0): void => {
      for (const path of this.lanes.gotPermit(claim, restMs)) this.schedule.request(path);
      this.refill();
    };
    try {
      const slot: Slot = {
        waits: {
          isInDrain: this.isInDrain,
          paces: (perSecond) => this.lanes.rememberRate(claim, perSecond),
          gotPermit,
        },
        started: () => this.lanes.recordCallStart(claim),
        sent: (took, others, outcome) => {
          this.lanes.recordSendDuration(claim, took, others);
          this.lanes.ahead.recordOutcome(outcome);
          this.lanes.refusedAttempt = outcome.type === 'retry' ? claim.attempt : undefined;
        },
        restLane: (durationMs) => this.lanes.rest(claim, durationMs),
        keptPlace: (returned) => this.lanes.rewindCursorTo(returned),
        returned: (returned) => this.rescanForReturned(returned),
        took: (further) => this.claimBackoff.recordStart(further.delivery.eventId),
      };
      await this.runner.deliver(this.channel, claim, slot, () => this.lanes.ahead.hasClaimsBeside(claim));
    } finally {
      this.slots.end();
      this.leaveLane(claim);
      this.refill();
      if (holder) this.gate.leave(holder);
    }
  }

  /**
   * Makes the next claim find a delivery that was returned with its old due time. The cursors of claims have already
   * passed it.
   */
  private rescanForReturned(claim: Claim): void {
    const path = claimPathOf(claim);
    if (path === 'plain') this.dueBound.reset();
    else this.lanes.rewindCursorTo(claim);
    this.wake([path]);
  }

  /** Frees the claim's share of its lane, and passes its slot on: to a waiting claim, or else to the next scan. */
  private leaveLane(claim: Claim): void {
    if (claim.delivery.lane === null) return;
    const { lanes } = this;
    lanes.release(claim);
    if (!lanes.ahead.hasClaims && lanes.ahead.wanted().length === 0) return this.requestWaitingScans();
    const { mustScanFirst } = this;
    // A running claim relies on the number of sends that each handler and tenant had when it began.
    const beside = this.areSlotsPromised ? claim : undefined;
    const next = mustScanFirst || this.freeSlots === 0 ? undefined : lanes.takeWaiting(beside);
    if (next) this.start(next);
    const wanted = lanes.ahead.wanted();
    this.isAheadDue ||= wanted.length > 0 || (!next && lanes.ahead.hasClaims);
    const isServedAhead = next !== undefined || wanted.some(({ queue }) => queue === queueOf(claim));
    if (mustScanFirst || !isServedAhead) this.requestWaitingScans();
  }

  /** Whether deliveries in the table may have a right to the free slots, so that no waiting claim may take one yet. */
  private get mustScanFirst(): boolean {
    const needsLastSlot = this.schedule.isDue && this.freeSlots === 1 && !this.areSlotsPromised;
    return needsLastSlot || this.lanes.isContested;
  }

  /** Requests scans for the deliveries that have waited for capacity. */
  private requestWaitingScans(): void {
    for (const path of this.lanes.restartWaitingPaths()) this.schedule.request(path);
  }

  /** Returns claims to the queue with their old due times, without counting an attempt. */
  private giveBack(claims: readonly Claim[]): Promise<void> {
    return this.claimer.giveBack(claims, ({ wasDueAt }) => wasDueAt);
  }

  /**
   * Returns a delivery that must be sent alone, but can't be now. It is due again after about a second, in any process,
   * or immediately if this process is stopping.
   */
  private async giveBackLater(claim: Claim): Promise<void> {
    const databaseNowMs = claim.claimedAt + performance.now() - claim.askedAt;
    const dueAtUs = this.stopping ? claim.wasDueAt : (databaseNowMs + 500 + Math.random() * 1_000) * 1_000;
    const holder = this.gate.enter();
    await this.claimer.giveBack([claim], () => dueAtUs);
    this.leaveLane(claim);
    // Without this claim, the lane would wait for a poll, which may find the same delivery first again.
    this.refill();
    this.gate.leave(holder);
  }

  /** Makes {@link stop} wait for `start`, which resolves when its claims are started or returned. */
  private trackPendingStart(start: Promise<void>): void {
    const tracked = start.finally(() => this.pendingStarts.delete(tracked));
    this.pendingStarts.add(tracked);
  }
}

/** Which of the three claim statements finds this delivery. */
function claimPathOf({ delivery }: Claim): ClaimPath {
  if (delivery.orderingKey !== null) return 'ordered';
  return delivery.lane === null ? 'plain' : 'lane';
}
