import { recognizeAcrossCopies } from '../../../../options/src';

/** A delivery as the channel receives it: one message to one destination. */
export interface Delivery<Payload = unknown, Recipient = unknown> {
  /** UUID of version 7. It is the same on every attempt, so that receivers can recognize duplicates. */
  readonly id: string;
  /** Id of the event that caused it. */
  readonly eventId: string;
  /** The channel's name. */
  readonly channel: string;
  /** The destination as operators see it. */
  readonly destination: string;
  /** The recipient, as recorded; null if none was given. */
  readonly recipient: Recipient | null;
  /** What to send, as recorded. */
  readonly payload: Payload;
  /** Deliveries of a channel with the same key are sent one at a time, in the order of their commits; null for none. */
  readonly orderingKey: string | null;
  /** The lane in which it shares the channel's slots with others; null for none. */
  readonly lane: string | null;
  /** The tenant whose lane this is; the lane itself if none was given, and null without a lane. */
  readonly tenant: string | null;
  readonly createdAt: Date;
  /** When an operator last retried it. */
  readonly retriedAt: Date | null;
  /** The time after which the delivery is not sent. */
  readonly deadline: Date | null;
}

/** One attempt to send a delivery. */
export interface Attempt {
  /**
   * Number of the attempt, from 1. An operator's retry doesn't reset it. Early retries after an outage don't count, but
   * a retry never has 1.
   */
  readonly number: number;
  /** Whether a person asked for this attempt, with `sendNow` or a retry. Later automatic attempts are not manual. */
  readonly manual?: boolean;
  /** Aborts at the deadline of the attempt, and at the end of the grace period when the application shuts down. */
  readonly signal: AbortSignal;
  /** Milliseconds until the deadline of the attempt. */
  remaining(): number;
  /**
   * Checks in the database whether this attempt may still send the delivery: no other worker has claimed it, no
   * operator has cancelled it, and neither its lease nor its deadline has passed. Use it in channels that do something
   * slow before they send. If it returns false, don't send. The outcome is then ignored, unless only the time had run
   * out: then it counts as an attempt.
   */
  isHeld(): Promise<boolean>;
}

/** An event that the application passes to {@link DeliveryRecorder.record}. */
export interface DeliveryEvent<Type extends string = string, Payload = unknown> {
  /** What happened, for example `account_created`: 1 to 200 characters. */
  readonly type: Type;
  /**
   * What the event is about, such as the ids of the objects that changed. It is stored, so leave out addresses and
   * secrets.
   */
  readonly payload?: Payload;
  /** Who did it: 1 to 200 characters. */
  readonly actor?: string;
  /**
   * What it is about, such as the id of an order, or a list of up to five such subjects. Operators search and filter by
   * each, and see the first beside the event's deliveries. It has no effect on sending.
   */
  readonly subject?: Subject | readonly Subject[];
}

/** What an event or a delivery is about. A number counts as its text. Null and empty text stand for none. */
export type Subject = string | number | bigint | null | undefined;

/** A delivery to be recorded. It is stored as a copy, so later changes to its source data don't affect it. */
export interface DeliveryDraft<Payload = unknown, Recipient = unknown> {
  /**
   * Id of the delivery, a new UUID of version 7. Set it if the payload is encrypted and bound to the id. Default:
   * generated.
   */
  readonly id?: string;
  /** The destination as operators see it on the dashboard and in commands: 1 to 500 characters, without secrets. */
  readonly destination: string;
  /**
   * Everything that `send` needs: at most 256 KiB of JSON, with numbers like `1e308` written out. It is stored as is,
   * so never include a plaintext secret.
   */
  readonly payload: Payload;
  /** The recipient, by which a purge finds the delivery: at most 2 KiB of JSON. */
  readonly recipient?: Recipient;
  /** What this delivery is about, for operators. Default: the subject of its event. */
  readonly subject?: Subject;
  /**
   * Deliveries of this channel with the same key are sent one at a time, in the order in which their transactions
   * commit. A delivery that has failed or is waiting for a retry blocks those behind it. 1 to 255 characters.
   */
  readonly orderingKey?: string;
  /**
   * Groups deliveries that compete for the channel's slots, for example by endpoint or client id: 1 to 255 characters.
   * While other lanes have deliveries waiting, a lane gets no more than its share of the slots. If a receiver asks for
   * a pause, its whole lane is held. Don't use a bare host name, which several tenants may share.
   */
  readonly lane?: string;
  /**
   * The customer that the lane belongs to, for example an account id: 1 to 255 characters. Tenants share the channel's
   * slots first, so one with a thousand slow endpoints doesn't delay the others. Requires a `lane`. Default: each lane
   * is its own tenant.
   */
  readonly tenant?: string;
  /** Not sent before this time. Can't be combined with an `orderingKey`, because it would block the whole key. */
  readonly notBefore?: Date;
  /** Not sent after this time, not even if an operator retries it. */
  readonly deadline?: Date;
  /**
   * Prevents duplicates: while a delivery of this channel with the same key is retained, another one is not inserted.
   * If its destination, recipient or payload differs, recording throws a DedupeConflictError. 1 to 255 characters.
   */
  readonly dedupeKey?: string;
  /**
   * Compared instead of the payload when a `dedupeKey` is used again, for payloads that are encrypted and therefore
   * differ each time: 1 to 128 characters.
   */
  readonly dedupeDigest?: string;
}

/**
 * Drafts that a query produces inside PostgreSQL, for large fan-outs: a hundred thousand deliveries take one statement
 * and don't pass through this process. Create it with {@link draftsFrom}.
 */
export class DraftQuery {
  constructor(
    readonly sql: string,
    readonly parameters: readonly unknown[],
  ) {}
}
recognizeAcrossCopies(DraftQuery, 'DraftQuery');

/**
 * Creates deliveries from a query. Return it from a channel's `deliveries`, or pass it to `enqueue`, instead of a list
 * of drafts.
 *
 * The query runs in the caller's transaction. Its columns are those of a draft: `destination` (text) and `payload`
 * (jsonb), and optionally `recipient` (jsonb), `lane` and `tenant` (text), `not_before` and `deadline` (timestamptz).
 * Ordering keys and dedupe keys are not supported, because their locks must be taken in a fixed order. The limits of
 * {@link DeliveryDraft} apply: a row that exceeds one throws an InvalidDraftError, and nothing of the call is
 * recorded.
 *
 * @param sql a SELECT, or a query that can replace one, with parameters from `$1` on. Never put values into it.
 */
export const draftsFrom = (sql: string, parameters: readonly unknown[] = []): DraftQuery =>
  new DraftQuery(sql, parameters);

/** The states of a delivery. A `pending` delivery is waiting, backing off or being sent. */
export const deliveryStatuses = ['pending', 'succeeded', 'failed', 'cancelled'] as const;

/** The stored status of a delivery: `pending` until it has succeeded, failed or been cancelled. */
export type DeliveryStatus = (typeof deliveryStatuses)[number];

/** The outcomes that are stored in `delivery_attempts`. An attempt that simply succeeded has no row there. */
export const attemptOutcomes = ['retried', 'failed', 'skipped', 'crashed', 'cancelled'] as const;

/**
 * How an attempt in a delivery's history ended:
 *
 * - `retried`: the attempt failed, and another one follows
 * - `failed`: the attempt failed, and the delivery ended
 * - `skipped`: there was nothing to send, and the delivery succeeded
 * - `crashed`: the worker crashed; recorded when another claim takes over the expired lease
 * - `cancelled`: an operator cancelled the delivery during the attempt, whose outcome is ignored
 */
export type AttemptOutcome = (typeof attemptOutcomes)[number];
