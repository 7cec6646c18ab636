// The statement that reads how long rate limits still hold lanes. `lane-row.sql.ts` explains the columns of a hold.
import { NamedSql } from '../../database/connections/named-sql';
import { lanePaused } from './pauses.sql';
import { holdOfLaneSql, isLongHold } from './lane-row.sql';

/**
 * SQL condition: a rate limit has caused the hold `h`, of a lane whose rate has the row `pace`.
 *
 * Such a hold is stored as `postponed`, like the application's own postponements, because processes of the last release
 * report every other reason as a fault. It is short, and ends near the rate's next free permit or earlier. The pauses
 * of a learned rate are not in `next_at`.
 */
const isRateHoldSql = `h.reason = 'postponed'
        AND NOT (${isLongHold('h')})
        AND (h.held_until < pace.next_at + interval '1 s' OR pace.learned IS NOT NULL)`;

/**
 * Returns the time in ms until the first of these lanes may send again, or null if all are paused or held for another
 * reason than their rate. A lane whose hold has just ended may send at once.
 *
 * `OFFSET 0` keeps the planner from turning the lookup of each rate into a join, which may read the whole table.
 */
export const rateHoldsSql = new NamedSql(
  ['channel', 'lanes', 'rateKeys'],
  (schema) => `
SELECT min(coalesce(date_part('epoch', h.held_until - now()) * 1000, 0)) AS wait_ms
  FROM unnest($lanes::text[], $rateKeys::text[]) AS given (lane, rate_key)
  LEFT JOIN LATERAL (${holdOfLaneSql(schema, '$channel', 'given.lane')}) h ON h.held_until > now()
  LEFT JOIN LATERAL (SELECT * FROM ${schema}.webhook_paces WHERE id = given.rate_key OFFSET 0) pace ON true
 WHERE NOT ${lanePaused(schema, '$channel', 'given.lane')}
   AND (h.lane IS NULL OR ${isRateHoldSql})`,
);
