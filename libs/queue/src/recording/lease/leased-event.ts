import { newClaimToken } from '../../core/delivery/claim-token';
import { handlersChannel } from '../../core/delivery/handler-rows';
import { toArrayLiteral, type Claim, claimOf } from '../../core/delivery/row';
import { orderValues } from '../../database/connections/named-sql';
import { recordLeasedParameters } from './lease.sql';
import { pauseCheckValidityMs, leaseCommitWindowMs } from './times';

/** The columns of an event that is recorded with leased deliveries. Its payload is JSON text. */
export interface EventToLease {
  readonly id: string;
  readonly type: string;
  readonly payload: string | null;
  readonly actor: string | null;
}

/** A handler's delivery that is about to be recorded with a lease. */
export interface DeliveryToLease {
  readonly id: string;
  readonly traceparent: string | null;
  readonly draft: { readonly lane: string; readonly destination: string };
}

/** A check that found a handler neither paused nor held. */
export interface PauseCheck {
  /** The time just before its statement was sent, by `performance.now()`. */
  readonly checkedAt: number;
  /** The number by which `record_leased` identifies the server and the database that answered. */
  readonly database: string;
}

/** Quotes a text as an element of a PostgreSQL array literal. */
const quoteArrayElement = (text: string): string => `"${text.replaceAll(/["\\]/g, '\\$&')}"`;

/**
 * An event whose deliveries are recorded with a lease, until each has started or was returned. Times are by
 * `performance.now()`.
 */
export class LeasedEvent {
  /** The claim token, or fencing token, that all deliveries of this event are recorded with. */
  readonly token = newClaimToken();
  /** The time just before the statement that records the event was sent. */
  readonly askedAt = performance.now();
  /** The time just before the statement that last checked the pauses was sent. */
  checkedAt = this.askedAt;
  /** When to confirm the event's commit with PostgreSQL. Usually its deliveries have started by then. */
  confirmAt = this.askedAt + 1.5 * leaseCommitWindowMs;
  /** The time from which a commit of the event can't leave a lease, because a trigger removes it. */
  lapsesAt = Infinity;
  /** Whether the event's transaction was still open at {@link lapsesAt}. */
  hasLapsed = false;
  /** When the event's deliveries stop waiting for a slot, and are returned. */
  waitsUntil: number | undefined;
  /** The id of the transaction that recorded the event. Undefined until the statement has answered. */
  xid: string | undefined;
  /** The due time of the deliveries, by the database's clock, in microseconds since 1970. */
  dueAt = 0;
  /** Identifies the server and the database that recorded the event. Empty until the statement has answered. */
  database = '';
  /** The payload as `jsonb` returns it, so that all attempts see the keys in the same order. */
  private payload = 'null';

  constructor(
    /** Identifies the event's transaction: it is the same object for all calls in that transaction. */
    readonly connection: object,
    readonly event: EventToLease,
    /** The event's deliveries that have not started yet. */
    public deliveries: readonly DeliveryToLease[],
    /** An earlier event's check of pauses, which spares this one its own if it is recorded in the same database. */
    private readonly sharedCheck: PauseCheck | undefined,
  ) {}

  /** The arguments of `record_leased` after the call's token. */
  toParameters(leaseMs: number): (string | null)[] {
    const { event, deliveries } = this;
    return orderValues(recordLeasedParameters, {
      eventId: event.id,
      type: event.type,
      payload: event.payload,
      actor: event.actor,
      deliveryIds: toArrayLiteral(deliveries.map(({ id }) => id)),
      lanes: toArrayLiteral(deliveries.map(({ draft }) => quoteArrayElement(draft.lane))),
      destinations: toArrayLiteral(deliveries.map(({ draft }) => quoteArrayElement(draft.destination))),
      traceparent: deliveries[0]!.traceparent,
      claimToken: this.token,
      leaseMs: String(leaseMs),
      checkedDatabase: this.sharedCheck?.database ?? '',
    });
  }

  /**
   * Parses the answer of `record_leased`: the transaction id, the due time, the database and the stored payload.
   *
   * @returns false if the function has recorded without a lease
   */
  parseAnswer(answer: string): boolean {
    const match = /^(\d+) (\d+) (\S+) /.exec(answer);
    if (!match) return false;
    const [prefix, xid, dueAtUs, database] = match;
    this.xid = xid;
    this.database = database!;
    if (this.sharedCheck?.database === this.database) this.checkedAt = this.sharedCheck.checkedAt;
    this.dueAt = Number(dueAtUs);
    this.payload = answer.slice(prefix.length);
    this.lapsesAt = performance.now() + leaseCommitWindowMs;
    return true;
  }

  /** Whether the last check of pauses is so recent that no pause can have committed since. */
  get isChecked(): boolean {
    return performance.now() - this.checkedAt < pauseCheckValidityMs;
  }

  /**
   * Builds the claim that a claim statement would have returned for this delivery. Each claim has its own copy of the
   * payload.
   */
  toClaim({ id, traceparent, draft: { lane, destination } }: DeliveryToLease): Claim {
    const at = this.dueAt / 1_000;
    const row = {
      id,
      event_id: this.event.id,
      channel: handlersChannel,
      destination,
      ordering_key: null,
      lane,
      tenant: lane,
      recipient: null,
      payload: JSON.parse(this.payload) as unknown,
      attempts: 1,
      attempts_at_retry: 0,
      crashes: 0,
      created_ms: at,
      waiting_ms: at,
      retried_at: null,
      deadline: null,
      traceparent,
      was_due_us: this.dueAt,
      planned_ms: null,
      backoff_due_ms: null,
      early_attempts: null,
      claimed_ms: at,
    };
    return claimOf(row, row, this.token, this.askedAt);
  }
}
