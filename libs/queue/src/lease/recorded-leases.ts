import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import type { PoolClient } from 'pg';
import { KnownHandlers } from '../channel/known-handlers';
import { WorkerDatabase } from '../database/worker-database';
import { type DueWork, DueWorkSum } from '../delivery/due-work';
import { handlersChannel } from '../delivery/handler-rows';
import type { Claim } from '../delivery/row';
import { LaneHolds } from '../pause/lane-holds';
import { Queue } from '../queue';
import type { StoryCall } from '../story/story.sql';
import { WakeUps } from '../wake-up/wake-ups';
import { Confirmations } from './confirmations';
import type { HandlerSlots } from './handler-slots';
import { type Confirmed, type LeasingStatements, leasingStatements, returnAtExitSql } from './lease.sql';
import { type DeliveryToLease, type EventToLease, LeasedEvent } from './leased-event';
import { Starts } from './starts';
import { lapsesAfter } from './times';
import { TransactionEnds } from './transaction-ends';

/** Limits the memory, and what a crash leaves behind. */
const mostEvents = 100;
/** How long a shutdown waits if PostgreSQL is slow or down, and how often it asks, in ms. */
const stopping = { patience: 5_000, pause: 25 };

const dueWorkOf = ({ event, deliveries }: LeasedEvent): DueWork[] =>
  deliveries.map(({ draft }) => ({
    channel: handlersChannel,
    path: 'lane',
    count: 1,
    events: [event.id],
    handlers: [draft.lane],
  }));

/** How to record an event with leases. */
export interface LeaseOffer {
  readonly leased: LeasedEvent;
  readonly statements: LeasingStatements;
  readonly values: readonly (string | null)[];
}

/** Records deliveries of handlers with their lease, which saves the claim. The README of this folder has the invariants. */
@Injectable()
export class RecordedLeases {
  /** How long the workers run before the first lease, in ms. Most scripts have ended by then. */
  warmUp = 5_000;
  private openedAt = Infinity;
  private slots!: HandlerSlots;
  private starts!: Starts;
  private readonly confirmations: Confirmations;
  private readonly statements: Record<StoryCall['of'] | 'plain', LeasingStatements>;
  /** From the offer until each delivery has started or was returned. */
  private readonly events = new Set<LeasedEvent>();
  private readonly returning: { readonly leased: LeasedEvent; readonly claims: Claim[] }[] = [];
  private watchesExit = false;

  constructor(
    private readonly queue: Queue,
    private readonly database: WorkerDatabase,
    private readonly handlers: KnownHandlers,
    private readonly holds: LaneHolds,
    private readonly wakeUps: WakeUps,
  ) {
    const { schema } = queue;
    this.confirmations = new Confirmations(database, schema, (leased, rows) => this.confirmed(leased, rows));
    this.statements = {
      plain: leasingStatements(schema),
      record_subject: leasingStatements(schema, 'record_subject'),
      record_story: leasingStatements(schema, 'record_story'),
    };
  }

  /** Call when the workers of handlers have started. */
  open(slots: HandlerSlots): void {
    this.slots = slots;
    this.starts = new Starts(slots, this.holds, (leased) => this.finish(leased, leased.deliveries));
    this.openedAt = performance.now();
  }

  get isOpen(): boolean {
    return performance.now() - this.openedAt >= this.warmUp;
  }

  /**
   * Call right before the write, if it {@link isOpen}. It reserves no slot, since the transaction may last long.
   *
   * @returns undefined if the deliveries should be claimed as usual
   */
  offer(
    connection: object,
    event: EventToLease,
    deliveries: readonly DeliveryToLease[],
    story: StoryCall | undefined,
  ): LeaseOffer | undefined {
    const { slots, events } = this;
    if (events.size >= mostEvents || slots.isBehind() || this.handlers.incomingFor(event.type).length > 0) {
      return undefined;
    }
    // Without the workers' connections, a lease could be neither settled nor returned.
    if (!this.database.isConnected || slots.claimingFor() > lapsesAfter) return undefined;
    let earlier = 0;
    for (const each of events) if (each.connection === connection) earlier += 1;
    if (deliveries.some(({ draft }) => slots.roomFor(draft.lane) <= earlier)) return undefined;

    const leased = new LeasedEvent(connection, event, deliveries);
    // Already now, because a statement whose answer is lost may have written.
    this.keep(leased);
    const values = leased.values(slots.lease);
    if (story) values.push(...story.values);
    return { leased, statements: this.statements[story?.of ?? 'plain'], values };
  }

  /**
   * Call with the answer of the offer's statement.
   *
   * @param ranOn the connection of its transaction, if the client shows it
   * @param isAlone the call has opened no transaction. The application's pool may still have lent a connection with one
   * @returns false if it has recorded without a lease
   */
  written({ leased }: LeaseOffer, answer: string, ranOn: PoolClient | undefined, isAlone: boolean): boolean {
    if (!leased.read(answer)) {
      this.confirmations.delete(leased);
      this.events.delete(leased);
      return false;
    }
    // A very slow statement has been given up.
    this.keep(leased);
    const ends = TransactionEnds.of(ranOn);
    if (isAlone && ends?.hasAutocommitted(leased.askedAt)) this.ended(leased, true);
    else if (!ends?.follow(leased.askedAt, (isCommitted) => this.ended(leased, isCommitted))) this.ended(leased, false);
    return true;
  }

  /** Call when the workers stop. Resolves when no lease is left, and no open transaction can commit one. */
  async stop(): Promise<void> {
    this.openedAt = Infinity;
    for (let waited = 0; waited < stopping.patience; waited += stopping.pause) {
      if ([...this.events].every(({ hasLapsed }) => hasLapsed)) break;
      this.confirmations.hurry();
      await sleep(stopping.pause);
    }
    this.confirmations.stop();
    process.off('exit', this.returnAtExit);
  }

  private keep(leased: LeasedEvent): void {
    if (!this.watchesExit) process.on('exit', this.returnAtExit);
    this.watchesExit = true;
    this.events.add(leased);
    this.confirmations.add(leased);
  }

  private ended(leased: LeasedEvent, isCommitted: boolean): void {
    if (!this.confirmations.delete(leased)) return;
    if (isCommitted && leased.isChecked) this.starts.add(leased);
    else this.confirmations.add(leased, 0);
  }

  private confirmed(leased: LeasedEvent, rows: readonly Confirmed[]): void {
    const dueAt = rows.find(({ due_us }) => due_us !== null)?.due_us;
    if (!dueAt) return void this.events.delete(leased);
    // An attempt needs nearly all of its lease.
    const isRecent = leased.checkedAt - leased.askedAt < lapsesAfter;
    if (isRecent && rows.every(({ is_leased, may_run }) => is_leased && may_run)) return this.starts.add(leased);
    leased.dueAt ||= dueAt;
    this.finish(
      leased,
      leased.deliveries.filter((_, index) => rows[index]!.is_leased !== null),
    );
  }

  /**
   * Leaves the deliveries that have not started to the claims.
   *
   * @param withLease those of them that may still have one
   */
  private finish(leased: LeasedEvent, withLease: readonly DeliveryToLease[]): void {
    if (leased.deliveries.length === 0) return void this.events.delete(leased);
    if (this.returning.length === 0) queueMicrotask(() => void this.giveBack());
    this.returning.push({ leased, claims: withLease.map((delivery) => leased.claimOf(delivery)) });
  }

  /** A burst takes one statement. */
  private async giveBack(): Promise<void> {
    const returned = this.returning.splice(0);
    const claims = returned.flatMap((each) => each.claims);
    if (claims.length > 0) await this.slots.giveBack(claims);
    for (const { leased } of returned) this.events.delete(leased);
    this.wakeUps.committed(new DueWorkSum().add(returned.flatMap(({ leased }) => dueWorkOf(leased))).take());
  }

  /** For a script that calls `process.exit` right after its commit. */
  private readonly returnAtExit = (): void => {
    const ids = [...this.events].flatMap(({ deliveries }) => deliveries.map(({ id }) => id));
    const tokens = [...this.events].map(({ token }) => token);
    /* istanbul ignore next -- runs only when a process exits, as those of scripts.e2e do */
    if (ids.length > 0) this.database.sendAtExit(returnAtExitSql(this.queue.schema, ids, tokens));
  };
}
