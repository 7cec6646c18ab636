// The statements about claims that a process has already made: they check, renew, mark or give back a claim, or correct
// the count of crashes. `../settle/settle.sql.ts` stores the outcomes.
import { byId, stillPending } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';

/**
 * Returns the positions of the claims that are still valid, from 1. The leases and the deliveries' deadlines are
 * compared with the database's clock. $1 ids · $2 tokens
 */
export const areValidSql = (schema: string): string => `
SELECT json_agg(c.n) AS valid
  FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS c (id, token, n)
  JOIN ${schema}.deliveries d ON ${byId('d', 'c.id')} AND d.claim_token = c.token
 WHERE d.lease_expires_at > clock_timestamp() AND (d.deadline IS NULL OR d.deadline > clock_timestamp())`;

/** Renews the lease of a claim from now on, if its token still matches. */
export const renewSql = new NamedSql(
  ['id', 'token', 'leaseMs'],
  (schema) => `
UPDATE ${schema}.deliveries d SET lease_expires_at = clock_timestamp() + $leaseMs::float8 * interval '1 ms'
 WHERE ${byId('d', '$id::uuid')} AND d.claim_token = $token::uuid AND ${stillPending('d')}
RETURNING d.id`,
);

/** Stores that the attempt of a suspect has begun alone, as a run that has no times yet. */
export const markAloneSql = new NamedSql(
  ['id', 'token'],
  (schema) => `
UPDATE ${schema}.deliveries d SET run_attempt = d.attempts, run_started_at = NULL, run_ms = NULL, run_process = NULL
 WHERE ${byId('d', '$id::uuid')} AND d.claim_token = $token::uuid`,
);

/**
 * Gives claims back as if they had not been made: one attempt fewer, and due again. Like every write after a claim, it
 * checks the token. Like every statement that locks several rows, it locks them in id order.
 *
 * @param others further assignments, each after a comma
 */
const returnClaimsSql = (schema: string, others = ''): string => `
WITH given AS (
  SELECT * FROM unnest($ids::uuid[], $tokens::uuid[], $dueUs::float8[]) AS g (id, token, due_us)
), locked AS MATERIALIZED (
  SELECT d.id, g.token, g.due_us
    FROM ${schema}.deliveries d JOIN given g ON ${byId('d', 'g.id')} AND g.token = d.claim_token
   ORDER BY g.id
     FOR UPDATE OF d
)
UPDATE ${schema}.deliveries d
   SET claim_token = NULL, lease_expires_at = NULL, attempts = d.attempts - 1,
       run_attempt = nullif(d.run_attempt, d.attempts),
       planned_at = CASE WHEN d.planned_at > now() THEN d.planned_at END,
       due_at = timestamptz 'epoch' + locked.due_us * interval '1 us'${others}
  FROM locked
 WHERE ${byId('d', 'locked.id')}
RETURNING d.id, locked.token`;

/** Gives claims back, and keeps their last errors. */
export const giveBackSql = new NamedSql(['ids', 'tokens', 'dueUs'], returnClaimsSql);

/**
 * Gives back the claim of a delivery that has asked to wait, and clears its last error. The delivery is no longer
 * failing, so no alert may count it by an earlier error.
 */
export const postponeSql = new NamedSql(['ids', 'tokens', 'dueUs'], (schema) =>
  returnClaimsSql(schema, ', last_error = NULL'),
);

/**
 * Undoes the crash that a later claim counted when it took over the attempt. Run it after that claim was noticed, so
 * that the row of the attempt is visible.
 *
 * $1 id · $2 number of the attempt
 */
export const uncountCrashSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET crashes = d.crashes - 1
 WHERE d.id = $1 AND d.crashes > 0 AND d.attempts_at_retry < $2
   AND EXISTS (SELECT FROM ${schema}.delivery_attempts a
                WHERE a.delivery_id = $1 AND a.number = $2 AND a.outcome = 'crashed')`;
