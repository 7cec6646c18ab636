import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import type { PoolClient } from 'pg';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { type DueWork, DueWorkSum } from '../../core/delivery/due-work';
import { handlersChannel } from '../../core/delivery/handler-rows';
import type { Claim } from '../../core/delivery/row';
import { LaneHolds } from '../../channels/pause/lane-holds';
import { Queue } from '../../database/queue';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { Confirmations } from './confirmations';
import type { HandlerSlots } from './handler-slots';
import { type ConfirmationRow, returnAtExitSql } from './lease.sql';
import { type DeliveryToLease, type EventToLease, LeasedEvent } from './leased-event';
import { LeaseStarter } from './lease-starter';
import { SharedChecks } from './shared-checks';
import { leaseCommitWindowMs } from './times';
import { TransactionEnds } from './transaction-ends';

/** How many events may have leases that have not started. That limits the memory, and what a crash leaves behind. */
const maxLeasedEvents = 100;
/** How long a shutdown waits for the transactions of leased events, if PostgreSQL is slow or down. */
const stopTimeoutMs = 5_000;
/** How often a shutdown asks whether those transactions have ended. */
const stopPollIntervalMs = 25;

/** The wake-up that makes workers claim the deliveries of an event whose leases were returned. */
const toDueWork = ({ event, deliveries }: LeasedEvent): DueWork[] =>
  deliveries.map(({ draft }) => ({
    channel: handlersChannel,
    path: 'lane',
    count: 1,
    events: [event.id],
    handlers: [draft.lane],
  }));

/** An event that is about to be recorded with leases. */
export interface LeaseOffer {
  readonly leased: LeasedEvent;
  /** The arguments of `record_leased` after the call's token. */
  readonly values: readonly (string | null)[];
}

/** Records deliveries of handlers with their lease, which saves the claim. See this folder's README for invariants. */
@Injectable()
export class RecordedLeases {
  /** How long the workers run before the first lease, in ms. Most scripts have ended by then. */
  warmUp = 5_000;
  /** When the workers of handlers started, by `performance.now()`. Infinity while they don't run. */
  private openedAt = Infinity;
  /** The slots of this process's handler workers, in which the leased deliveries run. */
  private slots!: HandlerSlots;
  /** Starts the leased deliveries after their commit. */
  private starter!: LeaseStarter;
  /** Asks PostgreSQL whether leased events have committed, when their connection doesn't prove it. */
  private readonly confirmations: Confirmations;
  private readonly checks: SharedChecks;
  /** The leased events, from their offer until each of their deliveries has started or was returned. */
  private readonly events = new Set<LeasedEvent>();
  /** The leases that the next statement returns to the queue, with their events. */
  private readonly leasesToReturn: { readonly leased: LeasedEvent; readonly claims: Claim[] }[] = [];
  /** Whether {@link returnAtExit} has been registered for the `exit` event of the process. */
  private watchesExit = false;

  constructor(
    private readonly queue: Queue,
    private readonly database: WorkerDatabase,
    private readonly handlers: KnownHandlers,
    private readonly holds: LaneHolds,
    private readonly wakeUps: WakeUps,
  ) {
    this.confirmations = new Confirmations(database, (leased, rows) => this.onConfirmed(leased, rows));
    this.checks = new SharedChecks(holds);
  }

  /** Begins the warm-up, after which events are recorded with leases. Call it when the handlers' workers start. */
  open(slots: HandlerSlots): void {
    this.slots = slots;
    this.starter = new LeaseStarter(slots, this.holds, (leased) => this.returnUnstarted(leased, leased.deliveries));
    this.openedAt = performance.now();
  }

  /** Whether the workers have run for long enough that events may be recorded with leases. */
  get isOpen(): boolean {
    return performance.now() - this.openedAt >= this.warmUp;
  }

  /**
   * Decides whether to record an event with leases. Call it right before the write, if {@link isOpen} is true. It
   * reserves no slot, since the transaction may last long.
   *
   * @returns undefined if the deliveries should be claimed as usual
   */
  offer(connection: object, event: EventToLease, deliveries: readonly DeliveryToLease[]): LeaseOffer | undefined {
    const { slots, events } = this;
    if (events.size >= maxLeasedEvents || slots.isBehind() || this.handlers.incomingFor(event.type).length > 0) {
      return undefined;
    }
    // Without the workers' connections, a lease could be neither settled nor returned.
    if (!this.database.isConnected || slots.claimDurationMs() > leaseCommitWindowMs) return undefined;
    // Events of one transaction start together, so each earlier one may take a slot of these handlers.
    let earlierInTransaction = 0;
    for (const other of events) if (other.connection === connection) earlierInTransaction += 1;
    if (deliveries.some(({ draft }) => slots.roomFor(draft.lane) <= earlierInTransaction)) return undefined;

    const leased = new LeasedEvent(connection, event, deliveries, this.checks.find(deliveries));
    // The event is tracked before the write, because a statement whose answer is lost may have written.
    this.track(leased);
    return { leased, values: leased.toParameters(slots.leaseMs) };
  }

  /**
   * Takes the answer of an offer's statement, and waits for the commit that lets its deliveries start.
   *
   * @param client the connection of the event's transaction, if the database client exposes it
   * @param isAlone whether the call has opened no transaction. The application's pool may still have lent a connection
   *   with one
   * @returns false if the statement has recorded without a lease
   */
  written({ leased }: LeaseOffer, answer: string, client: PoolClient | undefined, isAlone: boolean): boolean {
    if (!leased.parseAnswer(answer)) {
      this.confirmations.delete(leased);
      this.events.delete(leased);
      return false;
    }
    // If the statement was very slow, the event has been given up, and must be tracked again.
    this.track(leased);
    const ends = TransactionEnds.of(client);
    if (isAlone && ends?.hasAutocommitted(leased.askedAt)) {
      this.onTransactionEnd(leased, { isCommitCertain: true });
      return true;
    }
    const isFollowed = ends?.follow(leased.askedAt, (isCommitted) =>
      this.onTransactionEnd(leased, { isCommitCertain: isCommitted }),
    );
    // The connection won't show the commit, so PostgreSQL has to confirm it.
    if (!isFollowed) this.onTransactionEnd(leased, { isCommitCertain: false });
    return true;
  }

  /**
   * Stops offering leases, when the workers stop. Resolves when no lease is left, and no open transaction can commit
   * one.
   */
  async stop(): Promise<void> {
    this.openedAt = Infinity;
    for (let waitedMs = 0; waitedMs < stopTimeoutMs; waitedMs += stopPollIntervalMs) {
      if ([...this.events].every(({ hasLapsed }) => hasLapsed)) break;
      this.confirmations.hurry();
      await sleep(stopPollIntervalMs);
    }
    this.confirmations.stop();
    process.off('exit', this.returnAtExit);
  }

  /** Tracks a leased event, so that its commit is confirmed and its leases are returned if the process exits. */
  private track(leased: LeasedEvent): void {
    if (!this.watchesExit) process.on('exit', this.returnAtExit);
    this.watchesExit = true;
    this.events.add(leased);
    this.confirmations.add(leased);
  }

  /**
   * Starts an event's deliveries if its commit is certain and its check of pauses is recent. Otherwise, it asks
   * PostgreSQL at once.
   */
  private onTransactionEnd(leased: LeasedEvent, { isCommitCertain }: { readonly isCommitCertain: boolean }): void {
    if (!this.confirmations.delete(leased)) return;
    if (isCommitCertain && leased.isChecked) this.start(leased);
    else this.confirmations.add(leased, 0);
  }

  /**
   * Acts on PostgreSQL's answer about an ended transaction: forgets the event after a rollback, and otherwise starts or
   * returns its deliveries.
   */
  private onConfirmed(leased: LeasedEvent, rows: readonly ConfirmationRow[]): void {
    const dueAt = rows.find(({ due_us }) => due_us !== null)?.due_us;
    // If none of the deliveries exists, the event was rolled back.
    if (!dueAt) return void this.events.delete(leased);
    // An attempt needs nearly all of its lease.
    const isRecent = leased.checkedAt - leased.askedAt < leaseCommitWindowMs;
    if (isRecent && rows.every(({ is_leased, may_run }) => is_leased && may_run)) return this.start(leased);
    // The due time is still unknown if the answer of `record_leased` was lost.
    leased.dueAt ||= dueAt;
    const withLease = leased.deliveries.filter((_, index) => rows[index]!.is_leased !== null);
    this.returnUnstarted(leased, withLease);
  }

  /** Starts the deliveries of a committed event, and shares its check of pauses with the next events. */
  private start(leased: LeasedEvent): void {
    this.checks.add(leased);
    this.starter.add(leased);
  }

  /**
   * Returns an event's deliveries that have not started, so that workers claim them as usual.
   *
   * @param withLease those of the deliveries that may still have a lease
   */
  private returnUnstarted(leased: LeasedEvent, withLease: readonly DeliveryToLease[]): void {
    if (leased.deliveries.length === 0) return void this.events.delete(leased);
    if (this.leasesToReturn.length === 0) queueMicrotask(() => void this.giveBack());
    this.leasesToReturn.push({ leased, claims: withLease.map((delivery) => leased.toClaim(delivery)) });
  }

  /** Returns all leases in {@link leasesToReturn} with one statement, and wakes the workers for their deliveries. */
  private async giveBack(): Promise<void> {
    const returned = this.leasesToReturn.splice(0);
    const claims = returned.flatMap((entry) => entry.claims);
    if (claims.length > 0) await this.slots.giveBack(claims);
    for (const { leased } of returned) this.events.delete(leased);
    const dueWork = returned.flatMap(({ leased }) => toDueWork(leased));
    this.wakeUps.committed(new DueWorkSum().add(dueWork).take());
  }

  /** Returns the leases that have not started, for a script that calls `process.exit` right after its commit. */
  private readonly returnAtExit = (): void => {
    const ids = [...this.events].flatMap(({ deliveries }) => deliveries.map(({ id }) => id));
    const tokens = [...this.events].map(({ token }) => token);
    /* istanbul ignore next -- runs only when a process exits, as those of scripts.e2e do */
    if (ids.length > 0) this.database.sendAtExit(returnAtExitSql(this.queue.schema, ids, tokens));
  };
}
