import { claimable, claimedColumnsWithoutPosition } from '../../core/delivery/row';
import { channelPaused } from '../../channels/pause/pauses.sql';
import { asyncCommit, dueColumns, leaseDueRowsSql, recordCrashesSql } from './claim.sql';
import { toTimestamp } from './floor-ranges.sql';

/**
 * Claims deliveries that have neither an ordering key nor a lane, longest due first.
 *
 * - The check for a paused channel uses no column of the scan, so it runs once.
 * - `$dueFrom` is a lower bound for `due_at`, in microseconds since 1970. While any session holds a snapshot, vacuum
 *   can't remove the index entries of claimed rows, and without the bound every claim would read all of them.
 */
export const claimPlainSql = (schema: string): string => `
WITH
-- Locks the deliveries that have been due longest.
due AS MATERIALIZED (
  SELECT ${dueColumns}
    FROM ${schema}.deliveries d
   WHERE channel = $channel
     AND status = 'pending'
     AND ordering_key IS NULL
     AND lane = ''
     AND NOT ${channelPaused(schema, '$channel')}
     AND ${asyncCommit}
     AND ${claimable('d')}
     AND due_at >= ${toTimestamp('$dueFrom')}
   ORDER BY due_at
   LIMIT $slots
     FOR UPDATE SKIP LOCKED
),
${recordCrashesSql(schema)}
${leaseDueRowsSql(schema, claimedColumnsWithoutPosition)}`;
