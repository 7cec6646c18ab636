import { newClaimToken } from '../delivery/claim-token';
import { handlersChannel } from '../delivery/handler-rows';
import { arrayOf, type Claim, claimOf } from '../delivery/row';
import { checkCounts, lapsesAfter } from './times';

export interface EventToLease {
  readonly id: string;
  readonly type: string;
  readonly payload: string | null;
  readonly actor: string | null;
}

export interface DeliveryToLease {
  readonly id: string;
  readonly traceparent: string | null;
  readonly draft: { readonly lane: string; readonly destination: string };
}

const quoted = (text: string): string => `"${text.replaceAll(/["\\]/g, '\\$&')}"`;

/**
 * An event whose deliveries are recorded with a lease, until each has started or was returned. Times are by
 * `performance.now()`.
 */
export class LeasedEvent {
  readonly token = newClaimToken();
  readonly askedAt = performance.now();
  /** Before the statement that last checked the pauses. */
  checkedAt = this.askedAt;
  /** When to confirm its commit with PostgreSQL. Usually its deliveries have started by then. */
  confirmAt = this.askedAt + 1.5 * lapsesAfter;
  /** From then on, its commit can't leave a lease. */
  lapsesAt = Infinity;
  /** Its transaction was still open at {@link lapsesAt}. */
  hasLapsed = false;
  /** When it stops waiting for a slot. */
  waitsUntil: number | undefined;
  /** Undefined until the statement has answered. */
  xid: string | undefined;
  /** By the database's clock, in microseconds since 1970. */
  dueAt = 0;
  /** As `jsonb` returns it, so that all attempts see the keys in the same order. */
  private payload = 'null';

  constructor(
    /** The same object for all calls in its transaction. */
    readonly connection: object,
    readonly event: EventToLease,
    /** Those that have not started. */
    public deliveries: readonly DeliveryToLease[],
  ) {}

  /**
   * The arguments of `record_leased` after the call's token.
   *
   * @param lease in ms
   */
  values(lease: number): (string | null)[] {
    const { event, deliveries } = this;
    return [
      event.id,
      event.type,
      event.payload,
      event.actor,
      arrayOf(deliveries.map(({ id }) => id)),
      arrayOf(deliveries.map(({ draft }) => quoted(draft.lane))),
      arrayOf(deliveries.map(({ draft }) => quoted(draft.destination))),
      deliveries[0]!.traceparent,
      this.token,
      String(lease),
    ];
  }

  /**
   * Takes the answer of `record_leased`.
   *
   * @returns false if it has recorded without a lease
   */
  read(answer: string): boolean {
    const head = /^(\d+) (\d+) /.exec(answer);
    if (!head) return false;
    this.xid = head[1];
    this.dueAt = Number(head[2]);
    this.payload = answer.slice(head[0].length);
    this.lapsesAt = performance.now() + lapsesAfter;
    return true;
  }

  /** Whether no pause can have committed since the last check. */
  get isChecked(): boolean {
    return performance.now() - this.checkedAt < checkCounts;
  }

  /** What a claim would have returned. Each has its own copy of the payload. */
  claimOf({ id, traceparent, draft: { lane, destination } }: DeliveryToLease): Claim {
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
      claimed_ms: at,
    };
    return claimOf(row, row, this.token, this.askedAt);
  }
}
