import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';

/**
 * Reserves permits, the times at which sends may begin under a rate limit. `next_at` is the first free permit of a key,
 * and unused permits are not saved up. The commit doesn't wait for the disk: a crash loses half a second of permits at
 * most. For a key without a row, the statement inserts one and returns nothing.
 *
 * The arrays have one element for each key. `gap` is the time between two permits, and `ahead` the time until the first
 * free one, both in ms. A key gets as many of its requested permits as lie within `$maxAheadMs`.
 */
export const reserveSql = new NamedSql(
  ['keys', 'intervalsMs', 'permitCounts', 'maxAheadMs'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT p.id, p.next_at FROM ${schema}.webhook_paces p
   WHERE p.id = ANY ($keys::text[]) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
   ORDER BY p.id
     FOR UPDATE
), free AS MATERIALIZED (
  SELECT id, next_at, clock_timestamp() AS now FROM locked
), reserved AS MATERIALIZED (
  SELECT free.id, greatest(free.next_at, free.now) AS first, w.gap, ahead, free.now,
         least(w.count, greatest(0, floor(($maxAheadMs::float8 - ahead) / w.gap) + 1))::integer AS permits
    FROM free JOIN unnest($keys::text[], $intervalsMs::float8[], $permitCounts::integer[]) AS w (id, gap, count)
      ON w.id = free.id
   CROSS JOIN greatest(0, date_part('epoch', free.next_at - free.now) * 1000) AS ahead
), moved AS (
  UPDATE ${schema}.webhook_paces p SET next_at = r.first + r.permits * r.gap * interval '1 ms' FROM reserved r
   WHERE ${byId('p', 'r.id')} AND r.permits > 0
), added AS (
  INSERT INTO ${schema}.webhook_paces (id, next_at)
  SELECT id, clock_timestamp() FROM unnest($keys::text[]) AS id WHERE id NOT IN (SELECT id FROM locked) ORDER BY id
  ON CONFLICT DO NOTHING
)
SELECT id, date_part('epoch', now) * 1000 AS now, ahead, permits FROM reserved`,
);

/** The permits that {@link reserveSql} has reserved for one key. */
export interface ReservedRow {
  /** The key. */
  readonly id: string;
  /** The time of the reservation by the database's clock, in ms since 1970. */
  readonly now: number;
  /** The time from `now` until the first permit, in ms. */
  readonly ahead: number;
  /** The number of reserved permits, which can be lower than the number requested. */
  readonly permits: number;
}
