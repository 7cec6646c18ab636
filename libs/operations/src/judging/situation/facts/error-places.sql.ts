import { handlerNameSql, lastErrorPlaceSql } from '../../../../../queue/src';

/** The maximum number of different errors whose places in the code are looked up. */
const maxErrors = 20;
/** The maximum number of deliveries that are read for each error and status. */
const maxRowsPerError = 200;
/** How many of a handler's newest deliveries with an error must agree on the place where it was thrown. */
const sampleSize = 10;

/**
 * Selects where in its code each handler throws the given errors, as `ErrorPlaceFacts`.
 *
 * $1 channels · $2 an error for each
 */
export const errorPlacesSql = (schema: string): string => `
SELECT e.channel, d.handler, e.error, s.status, min(p.place) AS place
  FROM (SELECT DISTINCT * FROM unnest($1::text[], $2::text[]) AS e (channel, error) LIMIT ${maxErrors}) e
 CROSS JOIN unnest('{pending,failed}'::text[]) AS s (status)
 CROSS JOIN LATERAL (
   SELECT d.*, row_number() OVER (PARTITION BY d.handler ORDER BY d.id DESC) AS nth FROM (
     (SELECT d.id, ${handlerNameSql('d.destination')} AS handler, d.last_error, NULL AS inherited
        FROM ${schema}.deliveries d
       WHERE d.status = s.status AND d.channel = e.channel AND d.last_error = e.error
       ORDER BY coalesce(d.settled_at, d.created_at) DESC LIMIT ${maxRowsPerError})
      UNION ALL
     SELECT k.delivery_id,
            (SELECT ${handlerNameSql('d.destination')} FROM ${schema}.deliveries d WHERE d.id = k.delivery_id),
            k.error, k.place
       FROM ${schema}.failure_streaks(e.channel, ${maxRowsPerError}) k
      WHERE s.status = 'pending' AND k.error = e.error) d) d
 CROSS JOIN LATERAL (SELECT coalesce(${lastErrorPlaceSql(schema)}, d.inherited) AS place OFFSET 0) p
 WHERE d.nth <= ${sampleSize}
 GROUP BY 1, 2, 3, 4 HAVING min(p.place) = max(p.place)`;
