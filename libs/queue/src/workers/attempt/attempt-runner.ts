import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel } from '../../channels/registry/channel-registry';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { type Claim, isOrdered } from '../../core/delivery/row';
import { hasPriority } from '../fairness/priorities';
import { handlerRate } from '../../channels/rates/handler-rates';
import { handlerSeatLimit } from '../limits/handler-seats';
import { Call, type Slot } from '../send/call';
import type { Shutdown } from '../send/shutdown';
import { perSecondPerTenant } from '../tenant-rates/tenant-rate';
import { TenantTurns } from '../tenant-rates/tenant-turns';
import type { Waitlists } from '../tenant-rates/waitlists';
import { Admission, type AdmissionParts } from './admission';
import { Batches } from './batches';
import type { AfterCall } from './after-call';
import { returningOf } from './call-result';
import type { DeliveredByHand, FinishedDelivery } from './finished-delivery';
import { Finisher, type FinisherParts } from './finisher';
import { InFlightCount } from './in-flight-count';
import { Performer, type PerformerParts } from './performer';

/** How long an ordering key may keep a slot for its next deliveries before other keys can use it. */
const maxChainMs = 1_000;

/** The services and options that an {@link AttemptRunner} needs. */
export interface RunnerParts extends AdmissionParts, PerformerParts, FinisherParts {
  readonly waitlists: Waitlists;
}

/** Takes each claimed delivery through its {@link Call}. Begin reading at {@link run}. */
export class AttemptRunner {
  /** Counts the sends in flight. A chain of deliveries with one ordering key counts once. */
  private readonly sending = new InFlightCount();
  /** The claims of prolonged attempts, which are still running but have given up their slot. */
  private readonly prolongedClaims = new Set<Claim>();
  /** Whether the workers are stopping, so that no further delivery is claimed for an ordering key or a batch. */
  private stopping = false;
  private readonly turns: TenantTurns;
  private readonly batches: Batches;
  private readonly admission: Admission;
  private readonly performer: Performer;
  private readonly finisher: Finisher;

  /**
   * @param onKeyFree called when an ordered delivery has ended without claiming the next one of its key
   * @param onTurn called when a delivery that has waited for its tenant's rate is due
   */
  constructor(
    private readonly parts: RunnerParts,
    shutdown: Shutdown,
    onKeyFree: (channel: string) => void,
    onTurn: () => void,
  ) {
    const isStopping = (): boolean => this.stopping;
    const hasSeveralSends = (): boolean => this.sending.size > 1;
    this.turns = new TenantTurns(parts, onTurn);
    this.batches = new Batches(parts.claimer, this.turns, isStopping);
    this.admission = new Admission(parts, this.batches, this.turns);
    this.performer = new Performer(parts, this.batches, shutdown);
    this.finisher = new Finisher(parts, this.turns, { isStopping, hasSeveralSends, onKeyFree });
  }

  /**
   * Sends a claimed delivery in a worker's slot. Resolves when the slot is free again, possibly before the outcome is
   * written. When an ordered delivery succeeds, its slot goes to the next delivery of the key, which is claimed
   * together with writing the outcome.
   *
   * @param otherKeysWait whether the heads of other keys are claimed and wait for a slot, which ends such a chain
   */
  deliver(channel: Channel, first: Claim, slot: Slot, otherKeysWait: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const onProlonged = (): void => {
        this.prolongedClaims.add(first);
        resolve();
      };
      this.deliverChain(channel, first, slot, onProlonged, otherKeysWait).then(resolve, reject);
    });
  }

  /** Sends one delivery, and resolves when its outcome is written, lost or given up. */
  async deliverByHand(channel: Channel, claim: Claim): Promise<DeliveredByHand> {
    this.sending.begin();
    const [first, ...others] = await this.run(this.createCall(channel, claim), () => 'report').finally(() =>
      this.sending.end(),
    );
    await this.parts.seats.waitAfterRefusal(claim);
    return others.length > 0 ? { ...first!, others } : first!;
  }

  /** Counts the prolonged attempts, which are in flight but have no slot. */
  countProlonged(channel?: string): number {
    return [...this.prolongedClaims].filter(({ delivery }) => channel === undefined || delivery.channel === channel)
      .length;
  }

  /** Counts the deliveries that are being sent in a batch, apart from the first one of each, which has the slot. */
  countBatched(): number {
    return this.performer.batchedCount;
  }

  /** Whether a delivery that waits for its tenant's rate is due soon, so that a drain must not end. */
  get isTurnComing(): boolean {
    return this.turns.timers.isTurnComing;
  }

  /** Stops claiming the next delivery of an ordering key when an outcome is written. */
  stopChaining(): void {
    this.stopping = true;
  }

  /** Resolves when no send is in flight. */
  whenSendsEnded(): Promise<void> {
    return this.sending.whenEmpty();
  }

  /** Writes the outcomes that wait, and resolves when every one is written, lost or given up. */
  whenOutcomesWritten(): Promise<void> {
    return this.finisher.whenOutcomesWritten();
  }

  /** Sends a delivery, and then the following ones of its ordering key for as long as the key may keep the slot. */
  private async deliverChain(
    channel: Channel,
    first: Claim,
    slot: Slot,
    onProlonged: () => void,
    otherKeysWait: () => boolean,
  ): Promise<void> {
    this.sending.begin();
    try {
      const chainEndsAt = mayChain(channel, first) ? performance.now() + maxChainMs : 0;
      let call = this.createCall(channel, first, slot, onProlonged);
      for (;;) {
        const mayKeepSlot = performance.now() < chainEndsAt && !this.stopping;
        // Keys that begin to wait during the call would expire if this one took another turn.
        const [finished] = await this.run(call, () => (mayKeepSlot && !otherKeysWait() ? 'chain' : 'refill'));
        const next = finished?.next;
        if (!next) return;
        if (this.stopping) return await this.finisher.giveBack(next);
        slot.took(next);
        call = this.createCall(channel, next, { ...slot, waits: undefined }, onProlonged);
      }
    } finally {
      this.prolongedClaims.delete(first);
      this.sending.end();
    }
  }

  private createCall(channel: Channel, claim: Claim, slot?: Slot, onProlonged?: () => void): Call {
    const { claimer, seats } = this.parts;
    const onRegained = (): Promise<boolean> => seats.regain(channel, claim);
    return new Call(withLaneSettings(channel, claim), claim, slot, { claimer, onProlonged, onRegained });
  }

  /** Admits, performs and finishes a call, whether it has one delivery or many. Never rejects. */
  private async run(call: Call, decideAfterwards: () => AfterCall): Promise<FinishedDelivery[]> {
    const refusal = await this.admission.admit(call);
    const waitlistMoved = refusal ? undefined : this.turns.moveUpBehind(call);
    const result = refusal ?? (await this.performer.perform(call));
    if (waitlistMoved) await waitlistMoved;
    this.admission.release(call, result);
    const returning = returningOf(result);
    if (call.lease.isLost) await this.parts.cancels.endLeases(call.claims, returning);
    const afterwards = decideAfterwards();
    const finished = await this.finisher.finish(call, result, afterwards);
    if (returning && afterwards !== 'report') await keepSlotWhileSending(call, returning);
    return finished;
  }
}

/** The channel of a claim, with the settings that its lane declares, such as a handler's timeout and retries. */
export function withLaneSettings(channel: Channel, { delivery: { lane } }: Claim): Channel {
  if (lane === null) return channel;
  return channel.lanes?.get(lane) ?? channel;
}

/** Whether writing this claim's success may also claim the next delivery of its ordering key, without a scan. */
function mayChain(channel: Channel, claim: Claim): boolean {
  // Only scans replace outdated deliveries, share a rate or seats among keys, and find more urgent ones.
  const hasSharedLimit =
    (handlerRate(channel, claim) ?? perSecondPerTenant(channel, claim) ?? handlerSeatLimit(channel, claim)) !==
    undefined;
  const needsScan = hasSharedLimit || hasPriority(channel, claim);
  return isOrdered(claim) && !hasLatestOnlyKey(claim.delivery) && !needsScan;
}

/** Keeps the slot until a channel that ignores its signal has returned, or the lease has expired. */
async function keepSlotWhileSending({ lease }: Call, returned: Promise<void>): Promise<void> {
  // A prolonged attempt has already given up its slot.
  if (lease.isProlonged) return;
  const timer = new AbortController();
  // `ref: false`, because a process that is shutting down no longer needs the slot.
  const leaseEnd = sleep(Math.max(0, lease.left()), undefined, { signal: timer.signal, ref: false });
  await Promise.race([returned, leaseEnd]).finally(() => timer.abort());
}
