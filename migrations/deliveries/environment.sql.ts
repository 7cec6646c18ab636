/**
 * SQL condition: a production process would have marked the tables at its last report, if its release had known the
 * mark. The function `report_environment` has the same rule.
 */
export const reportsShowProduction = (schema: string): string => `EXISTS (
  SELECT FROM ${schema}.delivery_processes p
   WHERE p.is_production AND p.may_send AND p.channels <> '{}'
     AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes other
                      WHERE NOT other.is_production AND other.may_send AND other.channels <> '{}'
                        AND other.live_until > p.seen_at - interval '15 minutes'))`;
