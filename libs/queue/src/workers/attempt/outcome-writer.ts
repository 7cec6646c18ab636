import { tuning } from '../../channels/registry/tuning';
import { handlerChannels, hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { type Claim, isOrdered } from '../../core/delivery/row';
import { describeThrown } from '../../core/thrown/describe-thrown';
import type { AroundCallback } from '../../database/clients/application-pool';
import type { Queue } from '../../database/queue';
import type { Reactions } from '../../recording/reactions/reactions';
import type { Call } from '../send/call';
import type { Cancels } from '../send/cancels';
import { HookedWrite } from '../settle/hooked-write';
import type { OutcomeToWrite, Settled, Settler, SettleResult } from '../settle/settler';
import type { AttemptObserver } from './attempt-observer';
import type { AfterCall } from './after-call';
import type { CallOutcomes } from './call-result';
import type { FinishedDelivery } from './finished-delivery';
import type { Decision } from './decisions';
import { deliveryTimeStartMs } from './delivery-time';
import { InFlightCount } from './in-flight-count';

/** How long the write of a success waits for the outcomes of other sends in flight, to share their commit. */
const successGatherMs = 20;
/** A success waits for a channel's `successBatchWaitMs` only if its lease lasts more than this many times as long. */
const minLeaseToWaitRatio = 10;

/** How long before the end of a lease an outcome that can't be written is given up: a tenth of it, up to a second. */
const giveUpMarginMs = (leaseMs: number): number => Math.min(1_000, leaseMs / 10);

/** The services and options that an {@link OutcomeWriter} needs. */
export interface OutcomeWriterParts {
  readonly settler: Settler;
  readonly cancels: Cancels;
  readonly reactions: Reactions;
  /**
   * Receives ended attempts. Its `mayFallDue` is called when a claim has ended without a counted attempt, so that its
   * delivery or another one may be due in a moment.
   */
  readonly observer: Pick<AttemptObserver, 'ended'> & { mayFallDue?(): void };
  readonly openTransaction: Queue['transaction'];
  /** Runs a channel's `onFailed`, so that its calls without a `tx` join that transaction. */
  readonly adoptTransaction: AroundCallback;
  /** Whether the message and stack of a thrown error are stored with its attempt. */
  readonly errorDetails?: boolean;
}

/** What the end of a call needs to know from the workers, and reports to them. */
export interface Workers {
  isStopping(): boolean;
  /** Whether more than one send is in flight, so that a success may soon share its commit. */
  hasSeveralSends(): boolean;
  /** Called when an ordered delivery has ended without claiming the next one: its key may have a new head. */
  onKeyFree(channel: string): void;
}

/** The outcome that the metrics count for each status in which an attempt leaves its delivery. */
const countedOutcomeByStatus = {
  succeeded: 'succeeded',
  pending: 'retried',
  failed: 'failed',
  cancelled: 'failed',
} as const;

/** Passes the next state of a delivery to the {@link Settler}, and reports the attempt when that has answered. */
export class OutcomeWriter {
  /** Counts the outcomes that are not written yet. */
  private readonly settling = new InFlightCount();

  constructor(
    private readonly parts: OutcomeWriterParts,
    private readonly workers: Workers,
  ) {}

  /** Writes the outcomes that wait, and resolves when every one is written, lost or given up. */
  whenWritten(): Promise<void> {
    void this.parts.settler.flush();
    return this.settling.whenEmpty();
  }

  /**
   * Hands a delivery's outcome to the settler, and reports the attempt once it is written, lost or given up. Never
   * rejects.
   */
  write(call: Call, decision: Decision, result: CallOutcomes, afterwards: AfterCall): Promise<FinishedDelivery> {
    const { claim, settlement } = decision;
    const { delivery } = claim;
    this.settling.begin();
    return new Promise((resolve) => {
      const onWritten = ({ result: settleResult, next }: Settled): void => {
        this.report(call, decision, result, settleResult);
        // The chain only continues after a success. With `latestOnly`, a newer delivery also follows a failure.
        const isKeyFree =
          hasLatestOnlyKey(delivery) ||
          settlement.status === 'cancelled' ||
          (settlement.status === 'succeeded' && afterwards !== 'chain');
        if (isOrdered(claim) && isKeyFree) this.workers.onKeyFree(call.channel.name);
        const end = (): void => {
          resolve({ delivery, settlement, result: settleResult, ...(next && { next }) });
          this.settling.end();
        };
        // A handler can return before its worker has learned of a cancel.
        const mayBeCancelled = settleResult === 'lost' && !call.lease.isLost;
        if (mayBeCancelled) void this.parts.cancels.endLeases([claim], result.returning).then(end);
        else end();
      };
      // A transactional handler has stored the outcome in its own transaction; see `handler-transaction.ts`.
      if (result.isStored) return onWritten({ result: 'settled' });
      this.parts.settler.settle(this.outcomeToWrite(call, decision, result, afterwards), onWritten);
    });
  }

  /** Collects what the settler stores about an attempt, and how urgently it must do so. */
  private outcomeToWrite(call: Call, decision: Decision, result: CallOutcomes, afterwards: AfterCall): OutcomeToWrite {
    const { channel, lease } = call;
    const { claim, outcome, settlement } = decision;
    const { delivery, token, attempt } = claim;
    return {
      id: delivery.id,
      token,
      attempt,
      settlement,
      minDelayMs: decision.minDelayMs,
      thrown: describeThrown(decision.thrown, this.parts.errorDetails),
      startedAt: result.startedAt,
      took: handlerChannels.includes(channel.name) ? result.times?.took : undefined,
      giveUpAt: lease.endsAt - giveUpMarginMs(channel.lease),
      chainLease: afterwards === 'chain' ? channel.lease : undefined,
      stillSending: isOrdered(claim) && result.returning !== undefined && lease.left() > 0,
      isInterrupted: outcome.type === 'interrupted',
      mayWait: settlement.status === 'succeeded' && afterwards === 'refill' ? this.maxSuccessWaitMs(call, claim) : 0,
      withHook: this.hookedWrite(call, decision),
      reacted: this.parts.reactions.findForOutcome(delivery, settlement.status, call.receipt),
    };
  }

  /**
   * How long the write of a success may wait to share a commit with others. A crash during that time would repeat the
   * delivery.
   */
  private maxSuccessWaitMs({ channel, lease }: Call, claim: Claim): number {
    if (isOrdered(claim)) return 0;
    const { successBatchWaitMs = 0 } = channel.instance[tuning] ?? {};
    const hasLongLease = lease.left() > minLeaseToWaitRatio * successBatchWaitMs;
    const waitsLong = claim.attempt === 1 && !this.workers.isStopping() && hasLongLease;
    const sharedWaitMs = this.workers.hasSeveralSends() ? successGatherMs : 0;
    return Math.max(waitsLong ? successBatchWaitMs : 0, sharedWaitMs);
  }

  /**
   * The write that runs the channel's `onFailed` in the same transaction. Undefined unless the delivery has failed and
   * the channel has that hook.
   */
  private hookedWrite({ channel: { instance } }: Call, { claim, settlement }: Decision): HookedWrite | undefined {
    if (settlement.status !== 'failed' || !instance.onFailed) return undefined;
    const { openTransaction, adoptTransaction } = this.parts;
    return new HookedWrite(openTransaction, (tx) =>
      adoptTransaction(tx, async () => await instance.onFailed!(claim.delivery, tx)),
    );
  }

  /** Reports an attempt to metrics and logs. */
  private report(
    { channel }: Call,
    { claim, settlement }: Decision,
    result: CallOutcomes,
    written: SettleResult,
  ): void {
    if (written === 'unrecorded') return;
    const isCancelled = settlement.status === 'cancelled';
    const isFiltered = isCancelled && settlement.attempt.error === channel.instance[tuning]?.filteredKind;
    if (isFiltered) return this.parts.observer.mayFallDue?.();
    const outcome = written === 'lost' ? 'lease_lost' : countedOutcomeByStatus[settlement.status];
    const wasDueAtMs = claim.wasDueAt / 1_000;
    const waited = result.startedAt - wasDueAtMs;
    const waitedInAll = result.startedAt - deliveryTimeStartMs(claim.delivery, claim.waitingSince);
    const age = result.startedAt - claim.delivery.createdAt.getTime();
    const times = result.times && { waited, waitedInAll, age, took: result.times.took, endedAt: result.times.endedAt };
    this.parts.observer.ended({
      delivery: claim.delivery,
      attempt: claim.attempt,
      outcome,
      kind: settlement.attempt?.error,
      times,
      isCancelled,
      retryDelayMs: settlement.status === 'pending' ? settlement.dueIn : undefined,
    });
  }
}
