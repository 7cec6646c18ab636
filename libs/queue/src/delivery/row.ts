import type { Delivery } from './delivery';
import type { Outcome } from './outcome';
import { handlerMemberOf, shownTenantOf } from './handler-rows';

/** A delivery that this process may send until its lease expires. */
export interface Claim {
  readonly delivery: Delivery;
  /**
   * Identifies the claim, together with the delivery's id. All deliveries claimed by one statement share a token: a new
   * one for each row would take a tenth of the time of a claim.
   */
  readonly token: string;
  /** Number of the attempt, from 1. */
  readonly attempt: number;
  /** The same, counted from the last operator retry. */
  readonly attemptSinceRetry: number;
  /** Number of attempts whose worker crashed. */
  readonly crashes: number;
  /** The time from which its age is counted, by the database's clock, in ms since 1970. */
  readonly waitingSince: number;
  /** Its lane is held, and a success ends the hold. */
  readonly inHeldLane: boolean;
  /** The span that recorded it, as a W3C `traceparent`; null for none. */
  readonly traceparent: string | null;
  /** When it was claimed, by the database's clock, in ms since 1970. */
  readonly claimedAt: number;
  /** `performance.now()` just before the claim statement was sent. */
  readonly askedAt: number;
  /** When it was due before it was claimed, in microseconds since 1970. */
  readonly wasDueAt: number;
  /** Set if its handler has given it a tenant or a priority: its group and member in scans and shares. See `ScanLayout`. */
  readonly sharesAs?: { readonly group: string; readonly member: string } | undefined;
  /** Set when the channel is called, by `performance.now()`. */
  calledAt?: number;
  /** Set when it has got a slot of a worker. */
  slot?: SlotWaits;
  /**
   * Set if a `StartLimit` applies to it. Waits for a place in that limit, or resolves to the outcome that postpones the
   * delivery.
   */
  enterLimit?: (maxWaitMs: number) => Promise<Outcome | undefined>;
  /** Set when the send has written its success in its own transaction. */
  isSettled?: boolean;
  /** The output of a transactional handler as JSON, which is written with its success. */
  output?: string | undefined;
  /** Set when the send has thrown. `method` names the handler's or channel's method. */
  thrown?: { readonly error: unknown; readonly method: string };
  /** Of an extra attempt: when the next regular one is due, in ms since 1970. Otherwise null. */
  readonly plannedAt: number | null;
}

/** How an attempt tells its worker what it waits for, so that the worker claims only what can start soon. */
export interface SlotWaits {
  /** The channel waits for a turn under the rate limit of the delivery's lane. */
  paces(perSecond: number): void;
  /**
   * The wait is over, or has made room for others.
   *
   * @param restMs for how long a further delivery of the lane would be claimed too early for its turn
   */
  gotTurn(restMs?: number): void;
}

/** What the row of an attempt keeps of a thrown value. */
export interface ThrownError {
  readonly class: string;
  /**
   * Such as `CrmClient.call (src/crm.ts:42)`. Only the name of the handler's or channel's method if the stack has no
   * better.
   */
  readonly place: string;
  /** The message and the stack only with `errorDetails`. */
  readonly details?: { readonly statusCode?: number; readonly message?: string; readonly stack?: string };
}

/** Where a delivery stands in the queue. */
export interface QueuePosition {
  readonly channel: string;
  readonly ordering_key: string | null;
  /** Empty for none. */
  readonly lane: string;
  /** Empty without a lane. */
  readonly tenant: string;
}

/** A claimed delivery, as the statement returns it. */
export interface ClaimRow extends QueuePosition {
  readonly id: string;
  readonly event_id: string;
  readonly destination: string;
  readonly recipient: unknown;
  readonly payload: unknown;
  readonly attempts: number;
  readonly attempts_at_retry: number;
  readonly crashes: number;
  /** In ms since 1970, as a number: parsing a date takes the driver four times as long. */
  readonly created_ms: number;
  readonly waiting_ms: number;
  readonly retried_at: Date | null;
  readonly deadline: Date | null;
  readonly traceparent: string | null;
  readonly was_due_us: number;
  readonly planned_ms: number | null;
  readonly claimed_ms: number;
  /** Only returned by statements that claim from held lanes. */
  readonly held?: boolean;
}

const placeColumns: Record<keyof QueuePosition, string> = {
  channel: 'd.channel',
  ordering_key: 'd.ordering_key',
  lane: 'd.lane',
  tenant: 'd.tenant',
};

/** SQL for the other columns of a {@link ClaimRow}. `d` is the claimed row, and `due` what the claim read of it before. */
const otherColumns: Record<keyof Omit<ClaimRow, keyof QueuePosition | 'held'>, string> = {
  id: 'd.id',
  event_id: 'd.event_id',
  destination: 'd.destination',
  recipient: 'd.recipient',
  payload: 'd.payload',
  attempts: 'd.attempts',
  attempts_at_retry: 'd.attempts_at_retry',
  crashes: 'd.crashes',
  created_ms: `date_part('epoch', d.created_at) * 1000`,
  waiting_ms: `date_part('epoch', d.waiting_since) * 1000`,
  retried_at: 'd.retried_at',
  deadline: 'd.deadline',
  traceparent: 'd.traceparent',
  was_due_us: '(extract(epoch FROM due.due_at) * 1000000)::float8',
  planned_ms: `date_part('epoch', d.planned_at) * 1000`,
  claimed_ms: `date_part('epoch', clock_timestamp()) * 1000`,
};
const columns = { ...placeColumns, ...otherColumns };
const select = (some: Record<string, string>): string =>
  Object.entries(some)
    .map(([name, sql]) => `${sql} AS ${name}`)
    .join(', ');

/** What a claim returns of each delivery. */
export const claimedColumns = select(columns);

/** The same without the place, for a claim that knows it. Returning it takes 1 % of a claim's time. */
export const plainColumns = select(otherColumns);

/** NULL for each of {@link claimedColumns}. */
export const noColumns = Object.keys(columns)
  .map(() => 'NULL')
  .join(', ');

/** @param askedAt `performance.now()` before the statement was sent */
export function claimOf(
  row: Omit<ClaimRow, keyof QueuePosition>,
  place: QueuePosition,
  token: string,
  askedAt: number,
): Claim {
  const isMember = handlerMemberOf(place.channel, place.lane, place.tenant) !== undefined;
  return {
    // Frozen, because the channel receives it, and it is read again when the outcome is written.
    delivery: Object.freeze({
      id: row.id,
      eventId: row.event_id,
      channel: place.channel,
      destination: row.destination,
      recipient: row.recipient,
      payload: row.payload,
      orderingKey: place.ordering_key,
      lane: place.lane === '' ? null : place.lane,
      tenant: place.tenant === '' ? null : shownTenantOf(place.channel, place.lane, place.tenant),
      createdAt: new Date(row.created_ms),
      retriedAt: row.retried_at,
      deadline: row.deadline,
    }),
    sharesAs: isMember ? { group: place.lane, member: place.tenant } : undefined,
    token,
    attempt: row.attempts,
    attemptSinceRetry: row.attempts - row.attempts_at_retry,
    crashes: row.crashes,
    waitingSince: row.waiting_ms,
    inHeldLane: row.held ?? false,
    traceparent: row.traceparent,
    claimedAt: row.claimed_ms,
    askedAt,
    wasDueAt: row.was_due_us,
    plannedAt: row.planned_ms,
  };
}

/** Whether a person asked for this attempt: it is an extra one, or a retry has made the delivery due. */
export const isManual = ({ plannedAt, attemptSinceRetry, wasDueAt, delivery: { retriedAt } }: Claim): boolean =>
  plannedAt !== null || (retriedAt !== null && attemptSinceRetry === 1 && wasDueAt / 1_000 < retriedAt.getTime() + 2);

/**
 * How a claim finds a delivery: by due time (`plain`), by lane (`lane`), or as the head of its ordering key
 * (`ordered`). Each path has its own statement and index.
 */
export const claimPaths = ['plain', 'lane', 'ordered'] as const;

export type ClaimPath = (typeof claimPaths)[number];

/** The paths whose claims scan tenants and their lanes. */
export const scanPaths = ['lane', 'ordered'] as const satisfies ClaimPath[];

export type ScanPath = (typeof scanPaths)[number];

/** @param lane empty or null for none */
export function claimPathOf(orderingKey: string | null, lane: string | null): ClaimPath {
  if (orderingKey !== null) return 'ordered';
  return lane ? 'lane' : 'plain';
}

/** UUIDs or numbers as an array parameter. Faster than passing the list to `pg`, which escapes each element. */
export const arrayOf = (values: readonly (string | number)[]): string => `{${values.join(',')}}`;

/**
 * SQL for `d.id = x.id` that makes the planner look up each id in the primary key.
 *
 * If a table was analyzed while it was empty, the planner expects one row, and considers reading the whole primary key
 * as cheap as a lookup. Plans are cached, so a claim then reads every finished delivery for each one that it takes. A
 * plain equality can become a merge join or a hash join, which read all rows. This condition can't.
 */
export const byId = (alias: string, id: string): string => `${alias}.id = ANY (ARRAY[${id}])`;

/**
 * SQL that checks whether a row found by its id is still pending, written so that no index matches. A plan made while
 * the table is empty considers any matching index as good as the primary key. The plan is cached, and would later read
 * all pending deliveries for each row.
 */
export const stillPending = (alias: string): string => `${alias}.status || '' = 'pending'`;

/**
 * SQL for unordered pending deliveries in lanes, as in the predicates of `deliveries_lanes_idx` and
 * `deliveries_parked_idx`. Each is either parked, because its lane is held, or not; handlers don't park. Unlike claims,
 * they include what is not due.
 */
export const laneConditions = (alias: string): { unparked: string; parked: string } => {
  const inLane = `${alias}.status = 'pending' AND ${alias}.ordering_key IS NULL AND ${alias}.lane <> ''`;
  return { unparked: `${inLane} AND NOT ${alias}.parked`, parked: `${inLane} AND ${alias}.parked` };
};

/** SQL for a delivery without a running lease. It still has a token if its worker was killed. */
export const unleased = (alias: string): string =>
  `(${alias}.lease_expires_at IS NULL OR ${alias}.lease_expires_at <= now())`;

/** SQL for a pending delivery that can be claimed: it is due, and no lease is running. */
export const claimable = (alias: string): string => `${alias}.due_at <= now() AND ${unleased(alias)}`;

/**
 * SQL for the deliveries that block their ordering key: pending and failed ones, and cancelled ones whose attempt may
 * still reach the receiver. The first of them by ordinal is the head of the key. It repeats the predicate of
 * `deliveries_unfinished_idx`, so that the planner can use that index.
 */
export const unfinished = (alias: string): string =>
  `${alias}.ordering_key IS NOT NULL AND (${alias}.status IN ('pending', 'failed') OR ${alias}.blocks_key)`;
