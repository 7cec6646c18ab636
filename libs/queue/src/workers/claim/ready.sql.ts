import { isLatestOnly } from '../../core/delivery/handler-rows';
import { byId, stillPending } from '../../core/delivery/row';

/*
 * Scans only read deliveries that are ready: they were due when they were recorded, or a worker has since found them
 * due. Any write that moves `due_at` further makes a delivery scheduled again, whichever release or person makes it.
 * The conditions repeat the predicates of `deliveries_ready_lanes_idx`, `deliveries_ready_keys_idx` and
 * `deliveries_scheduled_idx`.
 */

/** SQL for the time at which the delivery `d` was recorded or last found due. */
const readyAt = 'coalesce(d.ready_at, d.created_at)';
/** An SQL condition: the delivery `d` is pending, and was due when it was recorded or last made ready. */
const isReady = `${stillPending('d')} AND d.due_at <= ${readyAt}`;

/** An SQL condition: the delivery `d` has a lane but no ordering key, and is ready and not parked. */
export const readyInLane = `d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND ${isReady}`;

/**
 * An SQL condition: the delivery `d` has an ordering key, and is ready and awake, or cancelled and still blocking its
 * key. It need not be the head.
 */
export const readyInKey = `d.ordering_key IS NOT NULL AND (${isReady} AND d.asleep IS NOT TRUE OR d.blocks_key)`;

/**
 * An SQL condition: the pending delivery `d` has a lane or an ordering key, and is neither ready nor parked, such as a
 * retry that no worker has found due yet.
 */
export const awaitsItsTime = `d.due_at > ${readyAt} AND ${stillPending('d')} AND NOT d.parked
     AND (d.lane <> '' OR d.ordering_key IS NOT NULL)`;

/** The SQL parts of {@link becameDue}. */
interface BecameDueParts {
  /** Default: `$channel`. */
  readonly channel?: string | undefined;
  /** Further conditions on the delivery `d`, each after ` AND `. */
  readonly and?: string | undefined;
  /** The column to select. Default: `d.id`. */
  readonly column?: string;
}

/** Returns a query for the scheduled deliveries of a channel that have become due. */
const becameDue = (
  schema: string,
  { channel = '$channel', and = '', column = 'd.id' }: BecameDueParts = {},
): string => `
  SELECT ${column}
    FROM ${schema}.deliveries d
   WHERE d.channel = ${channel}
     AND ${awaitsItsTime}
     AND d.due_at <= now()${and}
   ORDER BY d.due_at`;

/**
 * Returns an SQL condition: scheduled deliveries have become due, so that {@link makeReadySql} has work. It avoids
 * EXISTS, for which a bitmap scan might collect all of them first.
 */
export const anyBecameDue = (schema: string, channel?: string, and?: string): string =>
  `(${becameDue(schema, { channel, and })} LIMIT 1) IS NOT NULL`;

/** Returns SQL for the earliest due time of the scheduled deliveries that have become due, or null. */
export const firstBecameDue = (schema: string): string => `(${becameDue(schema, { column: 'd.due_at' })} LIMIT 1)`;

/**
 * Returns a query for the due deliveries of a channel that have a `latestOnly` key. It reads none that are scheduled
 * for later.
 */
export const dueLatestOnlySql = (schema: string, channel: string): string => `
  SELECT d.id FROM ${schema}.deliveries d
   WHERE d.channel = ${channel} AND ${readyInKey} AND ${stillPending('d')} AND ${isLatestOnly('d')}
   UNION ALL (${becameDue(schema, { channel, and: ` AND ${isLatestOnly('d')}` })})`;

/** Marks scheduled deliveries that have become due as ready, so that scans find them. $most limits their number. */
export const makeReadySql = (schema: string): string => `
WITH
-- The scheduled deliveries that have been due longest, locked.
found AS MATERIALIZED (${becameDue(schema)}
   LIMIT $most
     FOR UPDATE SKIP LOCKED
),
-- Moves them into the indexes that scans read.
ready AS (
  UPDATE ${schema}.deliveries d
     SET ready_at = now()
    FROM found
   WHERE ${byId('d', 'found.id')}
  RETURNING d.ordering_key
)
SELECT count(*) FILTER (WHERE ordering_key IS NULL) > 0 AS lane,
       count(ordering_key) > 0 AS ordered
  FROM ready`;
