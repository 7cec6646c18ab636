import {
  type AttemptOutcome,
  type DeliveryStatus,
  handlerNameOf,
  hasHandlers,
  lastRun,
  type PendingState,
  runningSince,
  stateSql,
} from '../../../queue/src';
import type { MessageView } from './messages';
import { isIncomingSql, shownChannelSql } from './sql/incoming.sql';

/** A delivery in a list. */
export interface DeliverySummary {
  readonly id: string;
  readonly eventId: string;
  readonly channel: string;
  readonly destination: string;
  readonly lane: string | null;
  readonly orderingKey: string | null;
  readonly status: DeliveryStatus;
  /** Null unless it is pending. */
  readonly state?: PendingState | null;
  /** Whether it is being sent. Also true if its worker crashed, until another worker claims it. */
  readonly inFlight: boolean;
  readonly attempts: number;
  readonly lastError: string | null;
  readonly createdAt: Date;
  /** When a worker may claim it. The claim does not change this time. */
  readonly dueAt: Date;
  readonly retriedAt: Date | null;
  readonly settledAt: Date | null;
  readonly deadline: Date | null;
  /**
   * When the running attempt began, or the last run of a handler. Null, like the next three, in the stored runs of
   * 1.1.0 and earlier.
   */
  readonly startedAt?: Date | null;
  /** How long it had been due by then. Null once a retry is planned. */
  readonly waitedMs?: number | null;
  /** How long that run took. Null while it lasts. */
  readonly durationMs?: number | null;
  /** The host and process id of its worker, such as `worker-1:42`. Null while it lasts. */
  readonly process?: string | null;
  /** What kind of message it is: from its channel, or else the type of its event. */
  readonly title?: string | null;
  /**
   * What it is about, such as the id of an order: as recorded, as its channel describes it, or the subject of its
   * cause.
   */
  readonly subject?: string | null;
  /** The group of a queued email, or else the name of its template. Other deliveries have no label. */
  readonly label?: string;
  readonly customer?: string | null;
  /** The name of its receiver, as in `Receiver`. */
  readonly receiverName?: string;
  /** The name of its handler. Null for a delivery of another channel. */
  readonly handler?: string | null;
  /** The stored payload. A list has it only with `payloads: true`. */
  readonly payload?: unknown;
}

/**
 * A page of deliveries, newest first: by the time they ended, and pending ones by their creation. If the list includes
 * more than 5,000 pending deliveries, or must search through as many, it is ordered by id only, which starts with the
 * creation time in ms. With `state: 'scheduled'`, the soonest come first.
 */
export interface DeliveryPage {
  readonly deliveries: readonly DeliverySummary[];
  /** Pass it as `after` to get the next page; `undefined` on the last page. */
  readonly next: string | undefined;
  /**
   * Set if the search stopped early, which can happen with conditions that no index covers or with many pending
   * deliveries. Everything created since this instant was searched; older deliveries are on the next page. Null if the
   * search was complete.
   */
  readonly searchedTo: Date | null;
  /** When the page was read, by PostgreSQL's clock. Pass it to `begin` to leave out later deliveries. */
  readonly asOf: Date;
}

/** All details of a delivery. */
export interface DeliveryDetail extends DeliverySummary {
  readonly payload: unknown;
  readonly recipient: unknown;
  /** The last value that its handler passed to `setOutput`; null if there is none. */
  readonly output?: unknown;
  /** What its handler's `priority` returned, from 1 to 10. Missing without that option. */
  readonly priority?: number;
  /** Set while it has a `dedupeKey` that is free again once it has ended. */
  readonly dedupeUntil?: 'ended';
  /** The id of the newer delivery that has taken its `dedupeKey` after it had ended. It can't be retried then. */
  readonly dedupeKeyTakenBy?: string;
  readonly crashes: number;
  /**
   * Until when the last attempt may still reach the receiver. Set for deliveries that are in flight or were cancelled
   * in flight.
   */
  readonly leaseExpiresAt: Date | null;
  /** All attempts except successful sends, oldest first. */
  readonly attemptRows: readonly AttemptView[];
  /** The event that caused it; null if the event was deleted by hand. */
  readonly event: EventView | null;
  /** Operations by operators, oldest first. */
  readonly operations: readonly EventView[];
  /** The earlier delivery of its ordering key that it is waiting for, if any. */
  readonly blockedBy: BlockerView | null;
  /** What is sent, if the channel shows that instead of the payload, such as the body of a webhook. */
  readonly content?: unknown;
  /**
   * The exact body of a webhook or a received message: in base64 unless it is valid UTF-8. Null if it can't be read
   * here.
   */
  readonly body?: { readonly text: string; readonly encoding: 'utf8' | 'base64' } | null;
  /** The message with all of its deliveries, including this one. */
  readonly message?: MessageView | null;
}

/** One stored attempt of a delivery. */
export interface AttemptView {
  readonly number: number;
  readonly startedAt: Date;
  readonly endedAt: Date;
  readonly outcome: AttemptOutcome;
  readonly error: string;
  /** The class of what the attempt threw, or its type if that was no `Error`. */
  readonly errorClass?: string;
  /** Where in the application it was thrown, such as `CrmClient.call (src/crm.ts:42)`. */
  readonly place?: string;
  /** The HTTP or SMTP status of what was thrown, such as 550. Kept for the last three attempts. */
  readonly statusCode?: number;
  /** The error's message, kept for the last three attempts with `errorDetails`. Like `stack`, it can hold secrets. */
  readonly message?: string;
  readonly stack?: string;
}

/** A stored event: one that the application recorded, or an entry of the audit trail. */
export interface EventView {
  readonly id: string;
  readonly type: string;
  readonly payload: unknown;
  readonly actor: string | null;
  readonly occurredAt: Date;
}

/** The earlier delivery of an ordering key that another delivery waits for. */
export interface BlockerView {
  readonly id: string;
  readonly status: DeliveryStatus;
  readonly inFlight: boolean;
  readonly attempts: number;
  readonly lastError: string | null;
  readonly dueAt: Date;
}

/** SQL for the stored fields of a {@link DeliverySummary} of `d`. */
export const summaryColumns = `d.id, d.event_id AS "eventId", ${shownChannelSql('d.channel')} AS channel, d.destination,
       nullif(d.lane, '') AS lane,
       CASE WHEN NOT ${isIncomingSql('d.channel')} THEN d.ordering_key END AS "orderingKey",
       d.status, ${stateSql} AS state, d.claim_token IS NOT NULL AS "inFlight", d.attempts, d.last_error AS "lastError",
       d.created_at AS "createdAt", d.due_at AS "dueAt", d.retried_at AS "retriedAt", d.settled_at AS "settledAt",
       d.deadline`;

/** SQL for the fields of a {@link DeliverySummary} that describe the run of `d`. */
export const runColumns = `coalesce(${runningSince}, ${lastRun.startedAt}) AS "startedAt",
       round(coalesce(date_part('epoch', ${runningSince} - d.due_at) * 1000, ${lastRun.waited})) AS "waitedMs",
       round(${lastRun.took}) AS "durationMs", ${lastRun.process} AS process`;

/** The name of a delivery's handler. Undefined in other channels. */
export const handlerOf = ({
  channel,
  destination,
}: {
  readonly channel: string;
  readonly destination: string | null;
}): string | undefined => (hasHandlers(channel) && destination !== null ? handlerNameOf(destination) : undefined);

/** SQL for an {@link EventView} of `e`. */
export const eventColumns = 'e.id, e.type, e.payload, e.actor, e.occurred_at AS "occurredAt"';

/** Converts the time of an event that was read as JSON into a `Date`. */
const parseEventTime = (event: EventView): EventView => ({ ...event, occurredAt: new Date(event.occurredAt) });

/** Converts the times in a delivery's nested values, which are read as JSON, into `Date`s. */
export const parseDetailTimes = (row: DeliveryDetail): DeliveryDetail => ({
  ...row,
  attemptRows: row.attemptRows.map((attempt) => ({
    ...attempt,
    startedAt: new Date(attempt.startedAt),
    endedAt: new Date(attempt.endedAt),
  })),
  event: row.event && parseEventTime(row.event),
  operations: row.operations.map(parseEventTime),
  // An incoming delivery waits for a process, not for the one before it.
  blockedBy:
    row.blockedBy && row.orderingKey !== null ? { ...row.blockedBy, dueAt: new Date(row.blockedBy.dueAt) } : null,
});

/** An exact count, unless there were too many to count within about a second. */
export interface CappedCount {
  readonly count: number;
  /** Whether there are more than `count`. */
  readonly capped: boolean;
}
