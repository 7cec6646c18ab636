import { withTimeout } from '../../../utils/src';
import { type Claim, type ClaimPath, claimPaths } from '../delivery/row';
import type { DueWork } from '../delivery/due-work';
import { type Claimer, DueBound } from '../claim/claimer';
import type { Channel } from '../channel/channel-registry';
import { type AttemptRunner } from '../attempt/attempt-runner';
import { ClaimSchedule, longScan } from './claim-schedule';
import type { ClaimBackoff } from './claim-backoff';
import { InFlightCount } from '../attempt/in-flight-count';
import type { LaneScheduler } from './lane-scheduler';
import type { SoloGate } from '../limits/solo-gate';

/** A delivery with at least this many crashes is sent alone. */
const soloFromCrashes = 3;
/** In ms: the longest delay before a worker notices that PostgreSQL is available again. */
const longestPause = 3_000;
/**
 * How long a busy worker waits for more slots to free up before it claims, in ms. A claim and the look-ups of its sends
 * cost about the same for 5 deliveries as for 50.
 */
const gatherFor = 10;
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * A worker of a channel. It claims as many due deliveries as it has free slots, sends them concurrently, and refills
 * each slot when it frees up, so that a slow receiver only blocks its own slot.
 */
export class ChannelWorker {
  private readonly slots = new InFlightCount();
  /** Slots reserved for claimed deliveries that are about to start. */
  private reserved = 0;
  /** Half of the slots, so that one half is claimed while the other is started; at least 50. */
  private readonly claimAtMost: number;
  private readonly schedule = new ClaimSchedule(longestPause, () => this.refill());
  private readonly dueBound = new DueBound();
  private claiming: Promise<void> | undefined;
  /** `performance.now()` at the start of the current claim. */
  private claimStartedAt: number | undefined;
  private onHalfFree: (() => void) | undefined;
  private retryDelay = 0;
  private retryTimer: NodeJS.Timeout | undefined;
  private polling = false;
  private stopping = false;
  /** Claims that are neither started nor returned yet. */
  private readonly undecided = new Set<Promise<void>>();

  constructor(
    readonly channel: Channel,
    private readonly claimer: Claimer,
    private readonly runner: AttemptRunner,
    readonly lanes: LaneScheduler,
    private readonly contest: ClaimBackoff,
    private readonly gate: SoloGate,
    private readonly roomToSettle: () => Promise<void>,
    /** Called when this worker has no free slot and more deliveries may be waiting on these paths. */
    private readonly onFull: (paths: readonly ClaimPath[]) => void,
    /** Whether PostgreSQL lacks the resources to store outcomes. */
    private readonly cannotStore = (): boolean => false,
  ) {
    this.claimAtMost = Math.max(50, Math.ceil(channel.concurrency / 2));
  }

  /** Claims now, because deliveries may be due on these paths. */
  wake(paths: readonly ClaimPath[] = claimPaths): void {
    if (paths.includes('lane')) this.lanes.floors.expire();
    this.scan(paths);
  }

  /** Like {@link wake}, for deliveries that a worker of this channel already knows of. */
  scan(paths: readonly ClaimPath[] = claimPaths): void {
    for (const path of paths) this.requestScan(path);
    this.refill();
  }

  /**
   * Claims now, because these deliveries were committed.
   *
   * @param isOfOthers another process has told all that listen
   */
  wakeFor(work: DueWork, isOfOthers = false): void {
    if (!work.events) return this.wake([work.path]);
    if (work.path === 'lane') this.lanes.floors.committed(work.events);
    const handlers = work.handlers?.filter((name) => this.runs(name));
    if (handlers && (handlers.length === 0 || this.lanes.awaitRoom(handlers))) return;
    if (this.freeSlots === 0) return this.scan([work.path]);
    const own = { ...work, handlers, lanes: (work.lanes ?? handlers)?.filter((name) => this.runs(name)) };
    if (isOfOthers && this.contest.skips(own)) return;
    this.schedule.recorded.add([own]);
    this.refill();
  }

  private runs(handler: string): boolean {
    const lane = this.channel.lanes?.get(handler);
    return lane !== undefined && !lane.declared.isOff;
  }

  private requestScan(path: ClaimPath): void {
    this.schedule.request(path);
    if (path !== 'plain') this.lanes.changed(path);
  }

  /** Checks first what may be due: for an idle worker, that is one cheap statement instead of three claims. */
  async poll(): Promise<void> {
    if (this.retryTimer || this.freeSlots === 0) return this.wake();
    if (this.polling) return;
    this.polling = true;
    try {
      this.wake(await this.claimer.waiting(this.channel.name));
    } catch {
      // Already reported by the claimer or the database connection. The next poll tries again.
    } finally {
      this.polling = false;
    }
  }

  get freeSlots(): number {
    if (this.stopping || !this.gate.open || this.cannotStore()) return 0;
    return this.channel.concurrency - this.slots.now - this.reserved;
  }

  /** Deliveries that this worker has in flight. */
  get inFlight(): number {
    return this.slots.now;
  }

  /** Whether deliveries may be due that only a scan would find. */
  get wantsScan(): boolean {
    return this.schedule.hasScans;
  }

  /** Whether it has nothing to claim or send until it is woken. */
  get isIdle(): boolean {
    const isClaiming = this.claiming || this.retryTimer || this.polling || !this.schedule.isEmpty;
    return !isClaiming && this.slots.now + this.undecided.size === 0;
  }

  /** Duration of the current claim so far, in ms, or 0. All of its steps have timeouts. */
  get claimingFor(): number {
    return this.claimStartedAt === undefined ? 0 : performance.now() - this.claimStartedAt;
  }

  /**
   * Stops claiming, and returns the claims that have not started. Resolves when that is done, including for a claim
   * that is still running.
   */
  async stop(): Promise<void> {
    this.stopping = true;
    clearTimeout(this.retryTimer);
    await this.claiming;
    // After the claim, which may have set timers.
    this.schedule.close();
    this.contest.close();
    await Promise.all(this.undecided);
  }

  /** Resolves when no delivery occupies a slot. */
  idle(): Promise<void> {
    return this.slots.none();
  }

  /** Claims while slots are free and deliveries may be due. Called whenever one of the two may have changed. */
  private refill(): void {
    if (this.claiming || this.retryTimer || !this.schedule.isDue || this.freeSlots === 0) return;
    this.claiming = this.claimWhileDue().finally(() => {
      this.claiming = undefined;
      this.claimStartedAt = undefined;
      // A slot may have been freed, or a wake-up received, during the last claim.
      this.refill();
    });
  }

  private async claimWhileDue(): Promise<void> {
    try {
      while (this.schedule.isDue && this.freeSlots > 0) {
        // A claim by id is cheap, and waiting a turn for it adds a seventh to the delay at 200 per second.
        const isWorthWaiting = this.schedule.hasScans || this.isBusy;
        if (isWorthWaiting && this.freeSlots < this.claimAtMost) await this.gatherSlots();
        this.claimStartedAt = performance.now();
        await this.roomToSettle();
        for (const work of this.schedule.recorded.take()) await this.claimRecorded(work);
        for (const path of this.lanes.turns.nextPaths()) await this.claimOn(path);
      }
      this.retryDelay = 0;
      if (this.schedule.isDue) this.onFull(this.schedule.duePaths);
    } catch {
      // Already reported by the claimer or the database connection. Jitter keeps processes from retrying at the same
      // time.
      this.retryDelay = Math.min(longestPause, Math.max(100, this.retryDelay * 2));
      this.retryTimer = setTimeout(
        () => {
          this.retryTimer = undefined;
          this.wake();
        },
        this.retryDelay * (0.5 + Math.random() / 2),
      );
      if (this.stopping) clearTimeout(this.retryTimer);
    }
  }

  /** Waits briefly until half of the slots are free, to fill them with one claim instead of one claim each. */
  private async gatherSlots(): Promise<void> {
    if (this.isBusy) await withTimeout(gatherFor, new Promise<void>((resolve) => (this.onHalfFree = resolve)));
    this.onHalfFree = undefined;
    await nextTurn();
  }

  private get isBusy(): boolean {
    return this.slots.now + this.reserved > this.channel.concurrency / 2;
  }

  /** Claims deliveries that were just recorded and starts them, or leaves them to a scan. */
  private async claimRecorded(work: DueWork): Promise<void> {
    // What has waited longer comes first.
    if (this.schedule.hasScans || this.freeSlots === 0) return this.requestScan(work.path);
    const holder = this.gate.enter();
    try {
      // The scan reports an error that persists.
      const claimed = await this.lanes.claimRecorded(work, () => this.claimSlots()).catch(() => undefined);
      if (!claimed || claimed.hasMore) this.requestScan(work.path);
      this.contest.ended(work, claimed?.wasLate ?? false);
      await this.startAll(claimed?.claims ?? []);
    } finally {
      this.gate.leave(holder);
    }
  }

  /** Claims once for the free slots, and starts the deliveries. */
  private async claimOn(path: ClaimPath): Promise<void> {
    if (!this.schedule.includes(path) || this.freeSlots === 0) return;
    this.schedule.started(path);
    const startedAt = performance.now();
    const holder = this.gate.enter();
    try {
      const { claims, more, lookups } = await this.claim(path);
      for (const each of more) this.schedule.request(each);
      if (claims.length === 0 && lookups >= longScan) this.schedule.postpone(path, performance.now() - startedAt);
      await this.startAll(claims);
    } finally {
      this.gate.leave(holder);
    }
  }

  private async startAll(claims: readonly Claim[]): Promise<void> {
    if (claims.length === 0) return;
    if (this.stopping) await this.giveBack(claims);
    else if (claims.length < this.claimAtMost) for (const each of claims) this.start(each);
    else this.untilDecided(this.startLater(claims));
  }

  /** @returns `more`: the paths on which it is worth claiming again immediately */
  private async claim(
    path: ClaimPath,
  ): Promise<{ claims: readonly Claim[]; more: readonly ClaimPath[]; lookups: number }> {
    if (path !== 'plain') return this.lanes.claim(path, () => this.claimSlots());
    const slots = this.claimSlots();
    const { name, lease } = this.channel;
    const claims = await this.claimer.claim(name, slots, lease, this.dueBound.next(performance.now()));
    this.dueBound.observe(slots, claims.length, claims.at(-1)?.wasDueAt ?? 0);
    return { claims, more: claims.length === slots ? [path] : [], lookups: 1 };
  }

  private claimSlots(): number {
    return Math.min(this.freeSlots, this.claimAtMost);
  }

  /**
   * Starts a large batch after the next claim was sent, so that PostgreSQL runs that claim while this process starts
   * the batch. Otherwise, with sends that take no time, the two spend a quarter of the time waiting for each other.
   */
  private async startLater(claims: readonly Claim[]): Promise<void> {
    this.reserved += claims.length;
    const holder = this.gate.enter();
    try {
      await nextTurn();
      this.reserved -= claims.length;
      if (this.stopping) await this.giveBack(claims);
      else for (const each of claims) this.start(each);
    } finally {
      this.gate.leave(holder);
    }
  }

  /** Starts a delivery in a free slot. */
  start(claim: Claim): void {
    if (claim.crashes < soloFromCrashes) void this.deliver(claim);
    else this.untilDecided(this.gate.open ? this.deliverAlone(claim) : this.giveBackLater(claim));
    this.contest.took(claim.delivery.eventId);
  }

  /** Resolves when the suspect is started or returned. */
  private deliverAlone(claim: Claim): Promise<void> {
    const patience = this.channel.lease - this.channel.sendTimeout - (performance.now() - claim.askedAt);
    return new Promise((decided) => {
      const deliver = async (): Promise<void> => {
        // A crash would lose the outcomes of others that are not written yet.
        await withTimeout(1_000, this.runner.settled());
        if (this.stopping) return this.giveBackLater(claim);
        decided();
        return this.deliver(claim, true);
      };
      void this.gate
        .runAlone(deliver, Math.max(0, patience))
        .then((ran) => (ran ? undefined : this.giveBackLater(claim)))
        .finally(decided);
    });
  }

  private async deliver(claim: Claim, alone = false): Promise<void> {
    const { sendTimeout } = this.channel.lanes?.get(claim.delivery.lane!) ?? this.channel;
    const holder = alone ? undefined : this.gate.enter(sendTimeout);
    this.slots.begin();
    const gotTurn = (restMs = 0): void => {
      for (const path of this.lanes.gotTurn(claim, restMs)) this.schedule.request(path);
      this.refill();
    };
    claim.slot = { paces: (perSecond) => this.lanes.paces(claim, perSecond), gotTurn };
    try {
      await this.runner.deliver(this.channel, claim, {
        sent: (took) => this.lanes.answered(claim, took),
        keptPlace: (returned) => this.lanes.keptPlace(returned),
        returned: (returned) => this.findAgain(returned),
        chained: (next) => this.contest.took(next.delivery.eventId),
      });
    } finally {
      this.slots.end();
      this.leaveLane(claim);
      if (!this.isBusy) this.onHalfFree?.();
      this.refill();
      if (holder) this.gate.leave(holder);
    }
  }

  /** A delivery that was returned with its due time lies behind the positions of claims. */
  private findAgain(claim: Claim): void {
    const { lane, orderingKey } = claim.delivery;
    const path = orderingKey !== null ? 'ordered' : lane !== null ? 'lane' : 'plain';
    if (path === 'plain') this.dueBound.reset();
    else this.lanes.keptPlace(claim);
    this.wake([path]);
  }

  private leaveLane(claim: Claim): void {
    for (const path of this.lanes.ended(claim)) this.schedule.request(path);
  }

  private giveBack(claims: readonly Claim[]): Promise<void> {
    return this.claimer.giveBack(claims, ({ wasDueAt }) => wasDueAt);
  }

  /**
   * Returns a suspect that can't run alone now. It is due again after about a second, in any process, or immediately if
   * this process is stopping.
   */
  private async giveBackLater(claim: Claim): Promise<void> {
    const databaseNow = claim.claimedAt + performance.now() - claim.askedAt;
    const dueAt = this.stopping ? claim.wasDueAt : (databaseNow + 500 + Math.random() * 1_000) * 1_000;
    const holder = this.gate.enter();
    await this.claimer.giveBack([claim], () => dueAt);
    this.leaveLane(claim);
    this.gate.leave(holder);
  }

  private untilDecided(decision: Promise<void>): void {
    const decided = decision.finally(() => this.undecided.delete(decided));
    this.undecided.add(decided);
  }
}
