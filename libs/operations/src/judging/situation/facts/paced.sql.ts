/** Selects those of some receivers whose deliveries wait for a rate limit. $1 channels · $2 their lanes, or null */
export const pacedSql = (schema: string): string => `
SELECT r.channel, r.lane FROM unnest($1::text[], $2::text[]) AS r (channel, lane)
 WHERE ${schema}.is_paced(r.channel, r.lane)`;
