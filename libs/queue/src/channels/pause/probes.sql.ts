import { holdOfLaneSql, probeCount } from './lane-row.sql';
import { lockSeenLaneSql, versionColumns } from './parking.sql';

/** The number of probes at which counting stops. The delays between them have long stopped growing by then. */
const maxCountedProbes = 1_000;

/** SQL for the number of probes of the hold `h`, including the one that is being claimed. */
const nextProbeCountSql = `least(h.${probeCount}, ${maxCountedProbes}) + 1`;

/**
 * The SQL assignment that takes probes off the count of the hold `l`, so that the next one doesn't lengthen the delay.
 *
 * @param count an SQL expression
 */
export const uncountProbesSql = (count: string): string => `${probeCount} = greatest(-1, l.${probeCount} - ${count})`;

/**
 * Common table expressions that choose the probes among the deliveries that a claim has locked. `due` lists what may be
 * claimed: all that are not in a held lane, all that would expire during the hold, and one probe for each held lane
 * whose next probe is due. The following probe is scheduled in the same commit, so that two processes never probe a
 * lane at the same time.
 *
 * @param locked the name of the expression with the locked deliveries: `id`, `lane`, `due_at`, `held` (the lane is on
 *   hold) and `late` (the delivery would expire during the hold)
 * @param probeDelays the SQL parameter with the delays before the probes, from `Probing`
 */
export const chooseProbesSql = (schema: string, locked: string, probeDelays: string): string => `
-- The oldest delivery of each held lane whose next probe is due. The lane's row is locked.
chosen_probes AS MATERIALIZED (
  SELECT oldest.id, h.lane, h.position
    FROM (SELECT DISTINCT ON (lane) id, lane FROM ${locked} WHERE held AND NOT late ORDER BY lane, due_at) oldest
   CROSS JOIN LATERAL (${holdOfLaneSql(schema, '$channel', 'oldest.lane', `${versionColumns}, h.turn_at`)}) seen
   CROSS JOIN LATERAL (${lockSeenLaneSql(schema, 'seen.turn_at <= now()')}) h
),
-- Plans the following probe of those lanes.
next_probes AS (
  UPDATE ${schema}.delivery_lanes h
     SET turn_at = clock_timestamp()
           + (${probeDelays}::float8[])[least(${nextProbeCountSql} + 1, cardinality(${probeDelays}::float8[]))]
           * interval '1 ms',
         ${probeCount} = ${nextProbeCountSql}
    FROM chosen_probes
   WHERE h.ctid = chosen_probes.position
),
-- The deliveries to lease.
due AS MATERIALIZED (
  SELECT * FROM ${locked} WHERE NOT held OR late OR id IN (SELECT id FROM chosen_probes)
)`;
