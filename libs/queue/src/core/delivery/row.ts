import type { Delivery } from './delivery';
import type { Outcome } from './outcome';
import { handlerMemberOf, shownTenantOf } from './handler-rows';

/** A delivery that this process may send until its lease expires. */
export interface Claim {
  readonly delivery: Delivery;
  /**
   * The fencing token, which identifies the claim together with the delivery's id. All deliveries claimed by one
   * statement share a token: a new one for each row would take a tenth of the time of a claim.
   */
  readonly token: string;
  /** Number of the attempt, from 1. */
  readonly attempt: number;
  /** Number of the attempt, counted from the last retry by an operator. */
  readonly attemptSinceRetry: number;
  /** Number of attempts whose worker crashed. */
  readonly crashes: number;
  /** The time from which its age is counted, by the database's clock, in ms since 1970. */
  readonly waitingSince: number;
  /** Whether the delivery's lane is on hold. A success then ends the hold. */
  readonly inHeldLane: boolean;
  /** The span that recorded it, as a W3C `traceparent`; null for none. */
  readonly traceparent: string | null;
  /** When it was claimed, by the database's clock, in ms since 1970. */
  readonly claimedAt: number;
  /** `performance.now()` just before the claim statement was sent. */
  readonly askedAt: number;
  /**
   * When it was due before it was claimed, in microseconds since 1970. When it leaves its tenant's waitlist, this
   * becomes the time at which it first fell due, so that it keeps its place if it is returned.
   */
  wasDueAt: number;
  /**
   * The delivery's group and member in scans and shares, if its handler has given it a tenant or a priority. See
   * `ScanLayout`.
   */
  readonly sharesAs?: { readonly group: string; readonly member: string } | undefined;
  /** When the next regular attempt is due, in ms since 1970, if this is an extra attempt. Otherwise null. */
  readonly plannedAt: number | null;
  /** The end of its last random backoff, in ms since 1970, which a catch-up may have cut short. Null for none. */
  readonly backoffDueAt: number | null;
  /** How often a catch-up has brought its retry forward. */
  readonly earlyAttempts: number;
  /** The result of the channel's `Tuning.reads`, if the claim has read it. */
  readonly extra?: unknown;
}

/** What a channel has said about an attempt, or that a shutdown has interrupted it. */
export type SendOutcome = Outcome | { readonly type: 'interrupted'; readonly kind: string };

/** Whether the claim's delivery has an ordering key. */
export const isOrdered = (claim: Claim): boolean => claim.delivery.orderingKey !== null;

/** Returns the column `tenant` of a claim's delivery. For a handler, it begins with the handler's name. */
export const storedTenantOf = ({ sharesAs, delivery }: Claim): string => sharesAs?.member ?? delivery.tenant ?? '';

/**
 * Estimates the database's clock, in ms since 1970: the time of the claim, plus the time that has passed since then by
 * the monotonic clock.
 */
export const databaseNow = (claim: Claim): number => claim.claimedAt + (performance.now() - claim.askedAt);

/** How an attempt tells its worker what it waits for, so that the worker claims only what can start soon. */
export interface SlotWaits {
  /** Whether the worker belongs to a drain, which must not wait for the end of a long pause. */
  readonly isInDrain: boolean;
  /** Reports that the channel waits for a permit under the rate limit of the delivery's lane. */
  paces(perSecond: number): void;
  /**
   * Reports that the wait for a permit is over, or no longer keeps other deliveries waiting.
   *
   * @param restMs for how long a further delivery of the lane would be claimed too early for its permit
   */
  gotPermit(restMs?: number): void;
}

/** What is stored about a thrown value in the row of its attempt. */
export interface ThrownError {
  readonly class: string;
  /**
   * Where it was thrown, such as `CrmClient.call (src/crm.ts:42)`. If the stack has no useful frame, this is the name
   * of the handler's or channel's method.
   */
  readonly place: string;
  /** Further details. The message and the stack are only stored with the option `errorDetails`. */
  readonly details?: { readonly statusCode?: number; readonly message?: string; readonly stack?: string };
}

/** The columns that say where a delivery waits in the queue: its channel, ordering key, lane and tenant. */
export interface QueuePosition {
  readonly channel: string;
  readonly ordering_key: string | null;
  /** The lane; empty for none. */
  readonly lane: string;
  /** The tenant; empty without a lane. */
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
  /** The creation time in ms since 1970. It is a number, because parsing a date takes the driver four times as long. */
  readonly created_ms: number;
  readonly waiting_ms: number;
  readonly retried_at: Date | null;
  readonly deadline: Date | null;
  readonly traceparent: string | null;
  readonly was_due_us: number;
  readonly planned_ms: number | null;
  readonly backoff_due_ms: number | null;
  readonly early_attempts: number | null;
  readonly claimed_ms: number;
  /** Whether the lane is on hold. Statements that don't claim from held lanes omit it. */
  readonly held?: boolean;
  /** The result of the channel's `Tuning.reads`. Only a claim by id and a scan that claims ahead return it. */
  readonly extra?: unknown;
}

/** SQL for each column of a {@link QueuePosition}, read from the delivery `d`. */
const positionColumns: Record<keyof QueuePosition, string> = {
  channel: 'd.channel',
  ordering_key: 'd.ordering_key',
  lane: 'd.lane',
  tenant: 'd.tenant',
};

/**
 * SQL for the columns of a {@link ClaimRow} besides its queue position. `d` is the claimed row, and `due` is what the
 * claim read of it before.
 */
const deliveryColumns: Record<keyof Omit<ClaimRow, keyof QueuePosition | 'held' | 'extra'>, string> = {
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
  backoff_due_ms: `date_part('epoch', d.backoff_due_at) * 1000`,
  early_attempts: 'd.early_attempts',
  claimed_ms: `date_part('epoch', clock_timestamp()) * 1000`,
};
/** SQL for each column that a claim returns, by the column's name. */
const claimColumnSql = { ...positionColumns, ...deliveryColumns };
/** Formats SQL expressions, given by their column names, as the list of a SELECT or RETURNING. */
const selectList = (sqlByColumn: Record<string, string>): string =>
  Object.entries(sqlByColumn)
    .map(([name, sql]) => `${sql} AS ${name}`)
    .join(', ');

/** The SQL columns that a claim returns for each delivery, as a {@link ClaimRow}. */
export const claimedColumns = selectList(claimColumnSql);

/**
 * The SQL columns of a {@link ClaimRow} without its position in the queue, for a claim that knows the position.
 * Returning it takes 1 % of a claim's time.
 */
export const claimedColumnsWithoutPosition = selectList(deliveryColumns);

/** An SQL list with a NULL for each of {@link claimedColumns}, for a result row that is no claimed delivery. */
export const nullClaimColumns = Object.keys(claimColumnSql)
  .map(() => 'NULL')
  .join(', ');

/**
 * Builds a {@link Claim} from the row that a claim statement returned.
 *
 * @param askedAt `performance.now()` before the statement was sent
 */
export function claimOf(
  row: Omit<ClaimRow, keyof QueuePosition>,
  position: QueuePosition,
  token: string,
  askedAt: number,
): Claim {
  const isMember = handlerMemberOf(position.channel, position.lane, position.tenant) !== undefined;
  return {
    // Frozen, because the channel receives it, and it is read again when the outcome is written.
    delivery: Object.freeze({
      id: row.id,
      eventId: row.event_id,
      channel: position.channel,
      destination: row.destination,
      recipient: row.recipient,
      payload: row.payload,
      orderingKey: position.ordering_key,
      lane: position.lane === '' ? null : position.lane,
      tenant: position.tenant === '' ? null : shownTenantOf(position.channel, position.lane, position.tenant),
      createdAt: new Date(row.created_ms),
      retriedAt: row.retried_at,
      deadline: row.deadline,
    }),
    sharesAs: isMember ? { group: position.lane, member: position.tenant } : undefined,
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
    backoffDueAt: row.backoff_due_ms,
    earlyAttempts: row.early_attempts ?? 0,
    extra: row.extra,
  };
}

/** Whether a person asked for this attempt: it is an extra one, or a retry has made the delivery due. */
export function isManual({ plannedAt, attemptSinceRetry, wasDueAt, delivery: { retriedAt } }: Claim): boolean {
  if (plannedAt !== null) return true;
  const wasDueAtMs = wasDueAt / 1_000;
  return retriedAt !== null && attemptSinceRetry === 1 && wasDueAtMs < retriedAt.getTime() + 2;
}

/**
 * How a claim finds a delivery: by due time (`plain`), by lane (`lane`), or as the head of its ordering key
 * (`ordered`). Each path has its own statement and index.
 */
export const claimPaths = ['plain', 'lane', 'ordered'] as const;

/** How a claim finds a delivery: by due time, by lane, or as the head of its ordering key. */
export type ClaimPath = (typeof claimPaths)[number];

/** The paths whose claims scan tenants and their lanes. */
export const scanPaths = ['lane', 'ordered'] as const satisfies ClaimPath[];

/** A claim path whose claims scan tenants and their lanes. */
export type ScanPath = (typeof scanPaths)[number];

/**
 * Returns the path on which a delivery with this ordering key and lane is claimed.
 *
 * @param lane empty or null for none
 */
export function claimPathOf(orderingKey: string | null, lane: string | null): ClaimPath {
  if (orderingKey !== null) return 'ordered';
  return lane ? 'lane' : 'plain';
}

/** Formats UUIDs or numbers as a PostgreSQL array literal. This is faster than `pg`, which escapes each element. */
export const toArrayLiteral = (values: readonly (string | number)[]): string => `{${values.join(',')}}`;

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
 * SQL conditions for the unordered pending deliveries in lanes, as in the predicates of `deliveries_lanes_idx` and
 * `deliveries_parked_idx`. Each such delivery is either parked, because its lane is held, or unparked; handlers don't
 * park. Unlike claims, the conditions include deliveries that are not due.
 */
export const laneConditions = (alias: string): { unparked: string; parked: string } => {
  const inLane = `${alias}.status = 'pending' AND ${alias}.ordering_key IS NULL AND ${alias}.lane <> ''`;
  return { unparked: `${inLane} AND NOT ${alias}.parked`, parked: `${inLane} AND ${alias}.parked` };
};

/** SQL condition: the delivery has no running lease. It may still have a token, if its worker was killed. */
export const unleased = (alias: string): string =>
  `(${alias}.lease_expires_at IS NULL OR ${alias}.lease_expires_at <= now())`;

/** SQL condition: a pending delivery can be claimed, because it is due and has no running lease. */
export const claimable = (alias: string): string => `${alias}.due_at <= now() AND ${unleased(alias)}`;

/**
 * SQL for the deliveries that block their ordering key: pending and failed ones, and cancelled ones whose attempt may
 * still reach the receiver. The first of them by ordinal is the head of the key. It repeats the predicate of
 * `deliveries_unfinished_idx`, so that the planner can use that index.
 */
export const unfinished = (alias: string): string =>
  `${alias}.ordering_key IS NOT NULL AND (${alias}.status IN ('pending', 'failed') OR ${alias}.blocks_key)`;
