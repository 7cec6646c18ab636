/*
 * The SQL that the statements about waitlists share.
 *
 * The deliveries that wait for `perSecondPerTenant` are on their tenant's waitlist, in `delivery_waitlists`. Each is
 * also due in the future, so scans read neither it nor its tenant. That keeps the cost of a claim the same, however
 * many tenants wait, and a release that doesn't know the table still runs them all.
 *
 * An entry's `queued_at` is its place, which is when the delivery first fell due. The first few entries are the front.
 * Each of those is due shortly before a permit, and each permit moves the list up. The others are due at an estimate of
 * their turn. That only matters if the list stops moving, so a higher rate or a cancel leaves no permit unused.
 *
 * An entry is stale if its delivery has ended, or if something else has made it due at another time in the future.
 *
 * An entry's `id` is that of its delivery. For `latestOnly`, it comes from the key, so that a newer delivery takes the
 * place of the one that it replaces. Otherwise, a key that changes often would never reach the front.
 */

/** Returns SQL for an interval of this many ms. */
export const ms = (amount: string): string => `(${amount})::float8 * interval '1 ms'`;

/** How many deliveries one statement adds to a waitlist, and how many stale entries it deletes, at most. */
export const moveBatchSize = 1_000;

/**
 * Returns a query for the entry with this id, and its `position` in the table. It asks for the order of the primary
 * key. With an equality, a plan that is made while the table is empty may read all of another index that has the id.
 */
export const entryByIdSql = (schema: string, id: string): string => `
  SELECT w.ctid AS position, w.queued_at
    FROM ${schema}.delivery_waitlists w
   WHERE w.id BETWEEN ${id} AND ${id}
   ORDER BY w.id
   LIMIT 1`;

/** An SQL condition: the entry `w` is stale. `d` is its delivery, or has only nulls. */
export const isStale = `(d.status = 'pending' AND (d.due_at = w.due_at OR d.due_at <= now())) IS NOT TRUE`;

/** Returns the SQL join that finds the delivery `d` of the entry `w`. */
export const joinDelivery = (schema: string): string =>
  `LEFT JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = w.delivery_id LIMIT 1) d ON true`;

/** Returns a query for the first entries of the waitlist $rateKey. */
export const firstEntriesSql = (schema: string, limit: string): string => `
    SELECT w.ctid AS position, w.*
      FROM ${schema}.delivery_waitlists w
     WHERE w.rate_key = $rateKey::text
     ORDER BY w.queued_at, w.id
     LIMIT ${limit}`;
