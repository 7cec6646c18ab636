import { setTimeout as sleep } from 'node:timers/promises';
import type { Claimer } from '../claim/claimer';
import { DeliveriesLogger } from '../process/deliveries-logger';
import type { Claim } from '../delivery/row';
import type { Delivery } from '../delivery/delivery';
import { handlerChannels, handlerNameOf, hasHandlers, hasLatestOnlyKey, replacedError } from '../delivery/handler-rows';
import { kindOfThrown, type Outcome, retry, skipped } from '../delivery/outcome';
import type { BacklogCheck, BacklogWait } from '../incoming/backlog-check';
import { hasShutdownHooks, shutdownHooksAdvice } from '../process/shutdown-hooks';
import type { AttemptObserver, SendTimes } from './attempt-observer';
import type { Channel } from '../channel/channel-registry';
import type { KnownHandlers } from '../channel/known-handlers';
import { type StartLimit, tuning } from '../channel/tuning';
import type { LaneHolds } from '../pause/lane-holds';
import type { Queue } from '../queue';
import type { Reactions } from '../reactions/reactions';
import { describeThrown } from '../send/describe-thrown';
import { hasWaitedInVain, waitedInVain } from '../send/own-waits';
import { refusalToSend, send, type Sent, type Shutdown } from '../send/send';
import { decideSettlement, longestHold, type Settlement } from '../settle/decide-settlement';
import { HookedWrite, type OutcomeToWrite, type Settler, type SettleResult } from '../settle/settler';
import { type HandlerRates, rateOf } from '../limits/handler-rates';
import { type HandlerSeats, seatsOf } from '../limits/handler-seats';
import { InFlightCount } from './in-flight-count';
import { Lease } from './attempt-lease';
import { hasPriority } from '../fairness/priorities';
import { updateLaneHold } from './update-lane-hold';

/** How long an ordering key may keep a slot for its next deliveries before others can use it, in ms. */
const chainFor = 1_000;

/** How long a success waits for those of other sends in flight, in ms. */
const gatherFor = 20;

/**
 * How long a claim waits for its start limit before it is returned, in ms. Workers claim what starts at once, so theirs
 * rarely wait. Both leave the attempt its whole time limit within the lease.
 */
const limitPatience = { inSlot: 500, byHand: 2_500 };

/** A claim that has waited this long for its start limit has missed its turn under `perSecond`, in ms. */
const missesTurn = 20;

/** Result of a delivery whose caller waits for the outcome. */
export interface DeliveredByHand {
  readonly delivery: Delivery;
  /** Undefined if the delivery was not sent, because the reply to its claim arrived after the lease had expired. */
  readonly settlement?: Settlement;
  /**
   * `lost`: the claim no longer held; `unrecorded`: the outcome could not be written; `postponed`: the channel did not
   * send it.
   */
  readonly result: SettleResult | 'postponed';
}

/** An attempt whose outcome is not written yet. */
interface Attempted extends Sent {
  /** By the database's clock, in ms since 1970. */
  readonly startedAt: number;
  /** Undefined if the delivery was not sent. */
  readonly times?: SendTimes;
}

/** What a worker learns about the attempts in one of its slots. */
interface SlotEvents {
  /** @param took duration of the send, in ms */
  sent(took: number): void;
  /** A claim is returned with its due time, and its lane is held for a moment. */
  keptPlace(claim: Claim): void;
  /** A claim has waited in vain for a seat or a limit of this process, and is back in its place. */
  returned(claim: Claim): void;
  /** The slot goes on with the next delivery of its ordering key. */
  chained(next: Claim): void;
}

/** How an attempt has ended. `next`: the next delivery of its ordering key, if that was claimed. */
type Ended = DeliveredByHand & { readonly next?: Claim | undefined };

/**
 * What the caller does after an attempt. `refill`: it frees its slot without waiting for the outcome to be written.
 * `chain`: it sends the next delivery of the ordering key, which is claimed together with writing the outcome.
 * `report`: it returns what was written.
 */
type Afterwards = 'refill' | 'chain' | 'report';

export interface RunnerParts {
  readonly claimer: Claimer;
  readonly settler: Settler;
  readonly holds: LaneHolds;
  readonly handlers: KnownHandlers;
  readonly backlog: BacklogCheck;
  readonly reactions: Reactions;
  readonly rates: HandlerRates;
  readonly seats: HandlerSeats;
  /** `mayFallDue`: a claim has ended without a counted attempt, and its delivery or another one may be due in a moment. */
  readonly observer: Pick<AttemptObserver, 'ended'> & { mayFallDue?(): void };
  readonly openTransaction: Queue['transaction'];
  readonly errorDetails?: boolean;
}

type Postponed = Extract<Sent['outcome'], { type: 'postponed' }>;

/** In ms. The deliveries of such a hold are not parked, so none of them is claimed before its end. */
const briefHold = 5_000;

const countedAs = { succeeded: 'succeeded', pending: 'retried', failed: 'failed', cancelled: 'failed' } as const;

/** Processes a claimed delivery: sends it, decides its next state, and writes the outcome. */
export class AttemptRunner {
  private readonly logger = new DeliveriesLogger();
  private readonly sending = new InFlightCount();
  private readonly settling = new InFlightCount();
  private readonly withoutSlot = new Set<Claim>();
  private readonly workingSince = performance.now();
  private stopping = false;
  private hasNamedHooks = false;

  constructor(
    private readonly parts: RunnerParts,
    private readonly shutdown: Shutdown,
    /** Called when an ordered delivery has ended without claiming the next one: its key may have a new head. */
    private readonly onKeyFree: (channel: string) => void,
  ) {}

  /**
   * Resolves when the slot is free again, possibly before the outcome is written. When an ordered delivery succeeds,
   * its slot goes to the next delivery of the key, which is claimed together with writing the outcome.
   */
  deliver(channel: Channel, first: Claim, slot: SlotEvents): Promise<void> {
    return new Promise((resolve, reject) => {
      const onProlonged = (): void => {
        this.withoutSlot.add(first);
        resolve();
      };
      this.deliverChain(channel, first, slot, onProlonged).then(resolve, reject);
    });
  }

  /** Counts the prolonged attempts, which are in flight but have no slot. */
  prolonged(channel?: string): number {
    return [...this.withoutSlot].filter(({ delivery }) => channel === undefined || delivery.channel === channel).length;
  }

  private async deliverChain(channel: Channel, first: Claim, slot: SlotEvents, onProlonged: () => void): Promise<void> {
    this.sending.begin();
    try {
      // Only scans replace outdated deliveries, share a rate or seats among keys, and find more urgent ones.
      const needsScan =
        (rateOf(channel, first) ?? seatsOf(channel, first)) !== undefined || hasPriority(channel, first);
      const mayChain = isOrdered(first) && !hasLatestOnlyKey(first.delivery) && !needsScan;
      const until = mayChain ? performance.now() + chainFor : 0;
      for (let claim: Claim | undefined = first; claim;) {
        const chains = performance.now() < until && !this.stopping;
        claim = (await this.attempt(channel, claim, chains ? 'chain' : 'refill', slot, onProlonged))?.next;
        if (claim && this.stopping) return void (await this.giveBack(claim));
        if (claim) slot.chained(claim);
      }
    } finally {
      this.withoutSlot.delete(first);
      this.sending.end();
    }
  }

  /** Sends one delivery, and resolves when its outcome is written, lost or given up. */
  async deliverByHand(channel: Channel, claim: Claim): Promise<DeliveredByHand> {
    this.sending.begin();
    const delivered = await this.attempt(channel, claim, 'report').finally(() => this.sending.end());
    await this.parts.seats.restAfter(claim);
    return delivered!;
  }

  /** The steps of one attempt, from its claim to its outcome. */
  private async attempt(
    channel: Channel,
    claim: Claim,
    then: Afterwards,
    slot?: SlotEvents,
    onProlonged?: () => void,
  ): Promise<Ended | undefined> {
    const lease = new Lease(
      channel.lanes?.get(claim.delivery.lane!) ?? channel,
      claim,
      this.parts.claimer,
      onProlonged,
      () => this.parts.seats.regain(channel, claim),
    );
    const verdict = hasLatestOnlyKey(claim.delivery)
      ? await this.parts.backlog.judge(claim, this.workingSince)
      : 'start';
    if (typeof verdict === 'object') return this.waitForBacklog(claim, verdict);
    if (verdict === 'outdated') return this.giveBack(claim).finally(() => this.onKeyFree(channel.name));
    const sent = verdict === 'replaced' ? asReplaced(claim) : await this.send(lease, slot);
    this.parts.seats.leave(claim, sent?.returning);
    if (!sent) return this.giveBack(claim);
    if (sent.times && !lease.isProlonged) slot?.sent(sent.times.took);
    if (sent.outcome.type === 'postponed' && hasWaitedInVain(claim, sent.outcome.delay)) {
      return this.returnToPlace(claim, slot);
    }
    if (sent.outcome.type === 'postponed' && sent.outcome.onlyThis) return this.postponeAlone(lease, sent.outcome);
    if (sent.outcome.type === 'postponed') return this.postpone(lease, sent.outcome, sent, slot);

    const settlement = decide(lease, sent);
    if (holdsLanes(channel)) {
      updateLaneHold(this.parts.holds, lease.channel, claim, settlement, sent.times, this.stopping);
    }
    const afterwards = then === 'chain' && (sent.returning || lease.isProlonged || claim.isSettled) ? 'refill' : then;
    const written = this.write(lease, sent, settlement, afterwards);
    if (afterwards !== 'refill') return written;
    if (sent.returning && !lease.isProlonged) await waitForChannel(lease, sent.returning);
    return undefined;
  }

  /**
   * Calls the channel, unless the delivery must not be sent any more. Never rejects.
   *
   * @returns undefined if the lease has expired, so that another worker may already be sending the delivery, or if it
   *   is for another process
   */
  private async send(lease: Lease, slot?: SlotEvents): Promise<Attempted | undefined> {
    const { channel, claim } = lease;
    const limit = limitOf(channel, claim);
    let startedAt = databaseNow(claim);
    try {
      const { delivery } = claim;
      const { handlers } = this.parts;
      const maxAge = handlers.isForeign(delivery)
        ? await handlers.maxAgeOf(delivery, startedAt - claim.waitingSince, channel.maxAge)
        : channel.maxAge;
      const refusal = refusalToSend(claim, startedAt, maxAge);
      if (refusal) return { outcome: refusal, startedAt };

      // Scans leave these out, but the next delivery of an ordering key is claimed unseen.
      if ((channel.lanes ?? channel.declared) && !channel.declared?.destinations.includes(delivery.destination)) {
        return undefined;
      }
      const perSecond = rateOf(channel, claim);
      const seats = seatsOf(channel, claim);
      if (perSecond !== undefined || seats !== undefined || limit) {
        // Before the attempt's time limit begins. The seat comes first, so that a claim without one uses up no turn.
        const seat = seats && (await this.parts.seats.take(claim, seats));
        if (seat === 'refused') return { outcome: waitedInVain(claim), startedAt };
        const later = await this.awaitTurn(claim, perSecond, limit, limitPatience[slot ? 'inSlot' : 'byHand']);
        if (later) return { outcome: later, startedAt };
        if (perSecond !== undefined || seat === 'more') claim.slot?.gotTurn();
        startedAt = databaseNow(claim);
      }
      const left = lease.left();
      if (left <= 0) {
        this.logger.warn(
          `Delivery ${delivery.id}: not attempted yet, because PostgreSQL answered too late. A worker will take it again.`,
        );
        return undefined;
      }

      if (claim.crashes > 0) this.nameMissingHooks(delivery);
      const untilDeadline = delivery.deadline === null ? Infinity : delivery.deadline.getTime() - startedAt;
      const timeout = Math.min(lease.timeout(), Math.max(1, untilDeadline));
      claim.calledAt = performance.now();
      const { outcome, returning } = await send(
        channel.instance,
        lease,
        timeout,
        this.shutdown,
        this.parts.errorDetails,
      );
      const times = {
        waited: startedAt - claim.wasDueAt / 1_000,
        took: databaseNow(claim) - startedAt,
        endedAt: performance.now(),
      };
      return { outcome, returning, startedAt, times };
    } catch (error) {
      return { outcome: retry(kindOfThrown(error)), startedAt };
    } finally {
      limit?.leave(claim.delivery);
    }
  }

  /** @returns undefined when the attempt may start; otherwise the outcome that postpones the delivery */
  private async awaitTurn(
    claim: Claim,
    perSecond: number | undefined,
    limit: StartLimit | undefined,
    patience: number,
  ): Promise<Outcome | undefined> {
    const pace = async (): Promise<Outcome | undefined> =>
      perSecond === undefined ? undefined : this.parts.rates.wait(claim, perSecond);
    const later = await pace();
    if (later || !limit) return later;
    claim.enterLimit = async (maxWaitMs) => {
      const askedAt = performance.now();
      if (!(await limit.enter(claim.delivery, maxWaitMs))) return waitedInVain(claim);
      // Attempts that were held up after their turns would otherwise start together.
      return performance.now() - askedAt > missesTurn ? pace() : undefined;
    };
    return claim.enterLimit(patience);
  }

  /** After a deployment to other hosts, this is the first sign that the old processes were cut off. */
  private nameMissingHooks({ id, channel, destination }: Delivery): void {
    if (this.hasNamedHooks || !hasHandlers(channel) || hasShutdownHooks()) return;
    this.hasNamedHooks = true;
    this.logger.warn(
      `Delivery ${id} for ${JSON.stringify(handlerNameOf(destination))} runs again, because an earlier attempt never ended. ${shutdownHooksAdvice}`,
    );
  }

  private async giveBack(claim: Claim): Promise<Ended> {
    await this.parts.claimer.giveBack([claim], (given) => given.wasDueAt);
    return { delivery: claim.delivery, result: 'lost' };
  }

  private async returnToPlace(claim: Claim, slot?: SlotEvents): Promise<Ended> {
    await this.giveBack(claim);
    slot?.returned(claim);
    this.parts.observer.mayFallDue?.();
    return { delivery: claim.delivery, result: 'postponed' };
  }

  /** Returns the claim without counting an attempt, so that its slot is free for other handlers. */
  private async waitForBacklog(claim: Claim, { delay, holdsHandler, endsSoon }: BacklogWait): Promise<Ended> {
    const { claimer, holds, observer } = this.parts;
    const { channel, lane, destination } = claim.delivery;
    if (holdsHandler && lane !== null) holds.hold({ channel, lane }, 'postponed', delay, delay);
    await claimer.giveBack([claim], () => (claim.claimedAt + delay) * 1_000);
    if (endsSoon) {
      // One wake-up for each handler and claim, because those deliveries fall due together.
      void holds.wakeAfter({ channel, lane: `${handlerNameOf(destination)} ${claim.token}` }, delay);
      observer.mayFallDue?.();
    }
    return { delivery: claim.delivery, result: 'postponed' };
  }

  /** Returns the claim without counting an attempt, and holds the lane. It needs no probes, since its end is known. */
  private async postpone(
    { channel, claim }: Lease,
    { delay, keepPlace }: Postponed,
    { startedAt, times }: Attempted,
    slot?: SlotEvents,
  ): Promise<Ended> {
    const { claimer, holds, observer } = this.parts;
    const { lane } = claim.delivery;
    const isPaced = times === undefined;
    const held = lane !== null && (isPaced || holdsLanes(channel)) ? { channel: channel.name, lane } : undefined;
    const ms = Math.min(delay, longestHold);
    if (held) holds.hold(held, 'postponed', ms, ms);
    const isBrief = held !== undefined && delay <= briefHold;
    // A head that was claimed despite a hold would be claimed again at once.
    const keepsPlace = isBrief && keepPlace && !(isOrdered(claim) && claim.inHeldLane);
    if (keepsPlace) slot?.keptPlace(claim);
    const dueAt = keepsPlace ? claim.wasDueAt : (databaseNow(claim) + delay) * 1_000;
    await claimer.giveBack([claim], () => dueAt);
    if (isBrief) {
      // `databaseNow` is ahead of the database by at most the time that the claim took, and so is `dueAt`.
      void holds.wakeAfter(held, keepsPlace ? ms : ms + startedAt - claim.claimedAt);
      observer.mayFallDue?.();
    }
    return { delivery: claim.delivery, result: 'postponed' };
  }

  /**
   * Returns the claim without counting an attempt or holding its lane. Only a claim ends an expired delivery, so it is
   * due by then.
   */
  private async postponeAlone({ channel, claim }: Lease, { delay }: Postponed): Promise<Ended> {
    const { delivery, waitingSince } = claim;
    const expiresAt = Math.min(waitingSince + channel.maxAge, delivery.deadline?.getTime() ?? Infinity);
    await this.parts.claimer.postpone(claim, Math.min(databaseNow(claim) + delay, expiresAt + 1) * 1_000);
    // A newer delivery may have waited for this attempt.
    if (hasLatestOnlyKey(delivery)) this.onKeyFree(channel.name);
    return { delivery, result: 'postponed' };
  }

  /** Never rejects. */
  private write(lease: Lease, sent: Attempted, settlement: Settlement, afterwards: Afterwards): Promise<Ended> {
    const { channel, claim } = lease;
    const { delivery, token, attempt } = claim;
    this.settling.begin();
    return new Promise((resolve) => {
      const onWritten = ({ result, next }: Pick<Ended, 'next'> & { readonly result: SettleResult }): void => {
        this.report(lease, settlement, sent.times, result);
        // The chain only continues after a success. With `latestOnly`, a newer delivery also follows a failure.
        const isKeyFree =
          hasLatestOnlyKey(delivery) ||
          settlement.status === 'cancelled' ||
          (settlement.status === 'succeeded' && afterwards !== 'chain');
        if (isOrdered(claim) && isKeyFree) this.onKeyFree(channel.name);
        resolve({ delivery, settlement, result, ...(next && { next }) });
        this.settling.end();
      };
      if (claim.isSettled) return onWritten({ result: 'settled' });
      const outcome: OutcomeToWrite = {
        id: delivery.id,
        token,
        attempt,
        settlement,
        thrown: describeThrown(claim.thrown, this.parts.errorDetails),
        startedAt: sent.startedAt,
        took: handlerChannels.includes(channel.name) ? sent.times?.took : undefined,
        giveUpAt: lease.endsAt - Math.min(1_000, channel.lease / 10),
        chainLease: afterwards === 'chain' ? channel.lease : undefined,
        stillSending: isOrdered(claim) && sent.returning !== undefined && lease.left() > 0,
        isInterrupted: sent.outcome.type === 'interrupted',
        mayWait: settlement.status === 'succeeded' && afterwards === 'refill' ? this.successMayWait(lease) : 0,
        withHook: this.hookedWrite(channel, claim, settlement),
        gaveUp: settlement.status === 'failed' ? this.parts.reactions.to(delivery) : undefined,
      };
      this.parts.settler.settle(outcome, onWritten);
    });
  }

  /** In ms. A crash meanwhile would repeat the delivery. */
  private successMayWait(lease: Lease): number {
    const { channel, claim } = lease;
    if (isOrdered(claim)) return 0;
    const { successesWait = 0 } = channel.instance[tuning] ?? {};
    const waitsLong = claim.attempt === 1 && !this.stopping && lease.left() > 10 * successesWait;
    return Math.max(waitsLong ? successesWait : 0, this.sending.now > 1 ? gatherFor : 0);
  }

  private hookedWrite({ instance }: Channel, { delivery }: Claim, { status }: Settlement): HookedWrite | undefined {
    if (status !== 'failed' || !instance.onFailed) return undefined;
    return new HookedWrite(this.parts.openTransaction, (tx) => instance.onFailed!(delivery, tx));
  }

  /** Reports the attempt to metrics and logs. */
  private report(
    { channel, claim: { delivery, attempt } }: Lease,
    settlement: Settlement,
    times: SendTimes | undefined,
    result: SettleResult,
  ): void {
    if (result === 'unrecorded') return;
    if (settlement.status === 'cancelled' && settlement.attempt.error === channel.instance[tuning]?.filteredKind) {
      return this.parts.observer.mayFallDue?.();
    }
    const outcome = result === 'lost' ? 'lease_lost' : countedAs[settlement.status];
    const isDropped = settlement.status === 'cancelled' && delivery.lane !== null;
    this.parts.observer.ended(delivery, attempt, outcome, settlement.attempt?.error, times, isDropped);
  }

  /** Stops claiming the next delivery of an ordering key when an outcome is written. */
  stopChaining(): void {
    this.stopping = true;
  }

  /** Resolves when no send is in flight. */
  returned(): Promise<void> {
    return this.sending.none();
  }

  /** Writes the outcomes that wait, and resolves when every one is written, lost or given up. */
  settled(): Promise<void> {
    void this.parts.settler.hurry();
    return this.settling.none();
  }
}

const isOrdered = (claim: Claim): boolean => claim.delivery.orderingKey !== null;

const asReplaced = (claim: Claim): Attempted => ({ outcome: skipped(replacedError), startedAt: databaseNow(claim) });

function limitOf({ instance }: Channel, { delivery }: Claim): StartLimit | undefined {
  const limit = instance[tuning]?.handlers?.limit;
  return limit?.handlers.has(delivery.lane!) ? limit : undefined;
}

const holdsLanes = ({ instance }: Channel): boolean => instance[tuning]?.handlers?.holdsLanes ?? true;

/** A channel that ignores its signal keeps its slot until it returns or the lease expires. */
async function waitForChannel(lease: Lease, returned: Promise<void>): Promise<void> {
  const waited = new AbortController();
  // `ref: false`, because a process that is shutting down no longer needs the slot.
  const leaseEnd = sleep(Math.max(0, lease.left()), undefined, { signal: waited.signal, ref: false });
  await Promise.race([returned, leaseEnd]).finally(() => waited.abort());
}

function decide(lease: Lease, { outcome, returning }: Attempted): Settlement {
  const { channel, claim } = lease;
  // A channel that has not returned may still be sending until the lease expires. After a shutdown, only its key waits
  // for that.
  const busyFor = returning && (isOrdered(claim) || outcome.type !== 'interrupted') ? lease.left() : 0;
  const now = databaseNow(claim);
  const { deadline } = claim.delivery;
  const ages = {
    now,
    busyFor,
    sinceAccepted: now - claim.waitingSince,
    untilDeadline: deadline ? deadline.getTime() - now : undefined,
    untilPlanned: claim.plannedAt === null ? undefined : claim.plannedAt - now,
  };
  return decideSettlement(outcome, claim.attemptSinceRetry, ages, channel, Math.random());
}

/**
 * Estimate of the database's clock: the time of the claim, plus the time that has passed since then by the monotonic
 * clock.
 */
const databaseNow = (claim: Claim): number => claim.claimedAt + (performance.now() - claim.askedAt);
