import { minPauseMs } from './learned-rate';
import { NamedSql } from '../../database/connections/named-sql';

/** SQL for the database's clock, in ms since 1970. */
const nowMs = `date_part('epoch', clock_timestamp()) * 1000`;

/** SQL for the time of the receiver's last known acceptance, in ms since 1970. */
const acceptedAtMs = `date_part('epoch', p.accepted_at) * 1000`;

/** SQL condition that always holds. It makes the commit skip the wait for the disk, during which the row is locked. */
const commitsAtOnce = `set_config('synchronous_commit', 'off', true) = 'off'`;

/**
 * Adds the requests that a receiver has accepted to its row, and returns what all processes know about it. A request
 * counts for the round in which it began.
 *
 * `$agesMs` says how long ago each request began. `$msSinceAccepted` is null if this process has seen no acceptance.
 */
export const syncRateSql = new NamedSql(
  ['key', 'agesMs', 'msSinceAccepted'],
  (schema) => `
INSERT INTO ${schema}.webhook_paces AS p (id, next_at, accepted_at)
SELECT $key::text, clock_timestamp(), clock_timestamp() - $msSinceAccepted::float8 * interval '1 ms'
 WHERE ${commitsAtOnce}
ON CONFLICT (id) DO UPDATE
   SET accepted_at = greatest(p.accepted_at, excluded.accepted_at),
       accepted = p.accepted + (SELECT count(*) FROM unnest($agesMs::float8[]) AS age
                                 WHERE ${nowMs} - age > (p.learned->>'cutAt')::float8)
RETURNING learned::text AS learned, accepted, ${acceptedAtMs} AS accepted_at, ${nowMs} AS now`,
);

/**
 * Stores a learned rate by compare-and-set, and returns no row if another process was first. It hands out no permits
 * during the shortest pause, after which every process has read the rate again. A longer pause is not in `next_at`,
 * where it would also delay a `perSecond` that is set meanwhile.
 */
export const storeRateSql = new NamedSql(
  ['key', 'learned', 'previous'],
  (schema) => `
UPDATE ${schema}.webhook_paces p
   SET learned = $learned::jsonb,
       accepted = CASE WHEN p.learned->'cutAt' = $learned::jsonb->'cutAt' THEN p.accepted ELSE 0 END,
       next_at = greatest(p.next_at, clock_timestamp() + interval '${minPauseMs} ms')
 WHERE p.id = $key::text AND p.learned IS NOT DISTINCT FROM $previous::jsonb AND ${commitsAtOnce}
RETURNING learned::text AS learned, accepted, ${acceptedAtMs} AS accepted_at, ${nowMs} AS now`,
);
