import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';

/**
 * Returns the positions of the claims that a cancel or another worker has taken away. A success removes the token too,
 * and a transactional handler commits that before it returns.
 */
export const revokedClaimsSql = new NamedSql(
  ['ids', 'tokens'],
  (schema) => `
SELECT c.position::integer
  FROM unnest($ids::uuid[], $tokens::uuid[]) WITH ORDINALITY AS c (id, token, position)
  JOIN ${schema}.deliveries d ON ${byId('d', 'c.id')}
 WHERE d.claim_token IS DISTINCT FROM c.token AND d.status || '' <> 'succeeded'`,
);

/**
 * Ends the leases that a cancel has kept, and makes a delivery due whose retry waits for its lease. The token is gone,
 * so the number of the attempt tells whether the lease is still that of this claim.
 */
export const endCancelledLeasesSql = new NamedSql(
  ['ids', 'attempts'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT d.id
    FROM unnest($ids::uuid[], $attempts::integer[]) AS c (id, attempt)
    JOIN ${schema}.deliveries d ON ${byId('d', 'c.id')}
   WHERE d.attempts = c.attempt AND d.claim_token IS NULL AND d.lease_expires_at > clock_timestamp()
   ORDER BY c.id
     FOR UPDATE OF d
)
UPDATE ${schema}.deliveries d
   SET lease_expires_at = NULL,
       due_at = CASE WHEN d.status = 'pending' AND d.due_at = d.lease_expires_at
                     THEN greatest(clock_timestamp(), d.waiting_since) ELSE d.due_at END
  FROM locked
 WHERE ${byId('d', 'locked.id')}
RETURNING d.status`,
);
