import { uncountProbesSql } from '../../channels/pause/probes.sql';
import { byId, laneConditions } from '../../core/delivery/row';

/*
 * An attempt that a person asks for is an extra one. `planned_at` remembers when the delivery would have been due. If
 * the attempt fails, it doesn't count, and the delivery is due at that time; see `settleSql`.
 *
 * `lane-row.sql.ts` explains the columns of a hold, such as `turn_at` and `parkings`.
 */

/**
 * SQL for the `planned_at` of a delivery `d` that is made due early: the time of its next regular attempt. A delivery
 * that is due anyway gets no extra attempt.
 *
 * @param otherwise SQL for the `planned_at` of such a delivery
 */
export const plannedAt = (otherwise = 'd.planned_at'): string =>
  `CASE WHEN d.due_at > now() THEN greatest(d.planned_at, d.due_at) ELSE ${otherwise} END`;

const { unparked, parked } = laneConditions('o');

/**
 * Common table expressions that make a pending delivery due before all others of its lane. If the lane is held, it is
 * parked and becomes an extra probe, which doesn't lengthen the time between probes. It waits only for a short hold
 * that keeps a rate limit.
 *
 * @param chosen name of an expression with the `id`, `channel` and `lane` of at most one locked delivery that is not
 *   being sent
 */
export const hurrySql = (schema: string, chosen: string): string => `probe AS (
  UPDATE ${schema}.delivery_lanes l
     SET turn_at = clock_timestamp(), look_at = clock_timestamp(), parkings = (l.parkings + 1) % 1000000,
         ${uncountProbesSql('(l.turn_at > now())::integer')}
    FROM ${chosen} c WHERE l.channel = c.channel AND l.lane = c.lane AND l.held_until > now()
  RETURNING l.held_until, l.reason
), hurried AS (
  UPDATE ${schema}.deliveries d
     SET planned_at = ${plannedAt('coalesce(d.planned_at, (SELECT d.due_at FROM probe))')},
         ready_at = statement_timestamp(),
         parked = d.parked OR (d.ordering_key IS NULL AND EXISTS (
           SELECT FROM probe WHERE reason <> 'postponed' OR held_until > now() + interval '5 s')),
         due_at = least(statement_timestamp(), d.due_at, (
           SELECT min(o.due_at) - interval '1 ms'
             FROM ((SELECT o.due_at FROM ${schema}.deliveries o
                     WHERE ${parked} AND o.channel = d.channel AND o.lane = d.lane AND o.id <> d.id
                     ORDER BY o.due_at LIMIT 1)
                    UNION ALL
                   (SELECT o.due_at FROM ${schema}.deliveries o
                     WHERE ${unparked} AND o.channel = d.channel AND o.tenant = d.tenant AND o.lane = d.lane
                       AND o.id <> d.id
                     ORDER BY o.due_at LIMIT 1)) o))
    FROM ${chosen} c
   WHERE ${byId('d', 'c.id')}
)`;
