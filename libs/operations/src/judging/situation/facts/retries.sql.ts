import { channelsWithHandlers } from '../../../../../monitoring/src';
import { handlerNameSql, isWaiting } from '../../../../../queue/src';
import { withErrorRange } from '../../../core/sql/pending.sql';

/** The maximum number of a channel's retries that are read. No index has their lanes, so each costs a row. */
const maxCountedRetries = 1_000;

/** Selects the `RetryFacts` of each channel that has retries, the largest first. $1 channels */
export const retriesSql = (schema: string): string => `
SELECT c.channel, retries.*
  FROM unnest($1::text[]) AS c (channel)
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS count,
          count(*) = ${maxCountedRetries} AS capped,
          CASE WHEN min(d.lane) = max(d.lane) THEN min(d.lane) END AS lane,
          mode() WITHIN GROUP (ORDER BY d.last_error) AS error,
          min(d.last_error) = max(d.last_error) AS "sameError"
     FROM (SELECT CASE WHEN c.channel = ANY ('{${channelsWithHandlers.join()}}')
                       THEN ${handlerNameSql('d.destination')} ELSE d.lane END AS lane,
                  d.last_error
             FROM ${schema}.deliveries d
            WHERE ${withErrorRange.where} AND d.channel = c.channel AND ${isWaiting}
            LIMIT ${maxCountedRetries}) d) retries
 WHERE retries.count > 0
 ORDER BY retries.count DESC, c.channel`;
