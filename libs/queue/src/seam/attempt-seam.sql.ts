import { NamedSql } from '../database/connections/named-sql';

/** Selects the deliveries that have had an attempt with this error since their last retry. $1 ids · $2 error */
export const findWithErrorSql = (schema: string): string => `
SELECT d.id FROM ${schema}.deliveries d
 WHERE d.id = ANY ($1::uuid[])
   AND (SELECT bool_or(a.error = $2) FROM ${schema}.delivery_attempts a
         WHERE a.delivery_id = d.id AND a.number > d.attempts_at_retry)`;

// The column for the progress of a delivery is named after its first use.

/** Reads how far the earlier attempts of a delivery have got. $1 id */
export const readProgressSql = (schema: string): string => `
SELECT d.email_progress AS progress FROM ${schema}.deliveries d WHERE d.id = $1::uuid`;

/**
 * Stores how far an attempt has got, if the row still has the claim's token. Once its main part is done, the delivery
 * leaves its ordering key, so that the next one can start. `was_done` says whether that was so before.
 */
export const storeProgressSql = new NamedSql(
  ['id', 'token', 'progress', 'doneField', 'isDone'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT d.id, (d.email_progress ? $doneField::text) IS TRUE AS was_done
    FROM ${schema}.deliveries d WHERE d.id = $id::uuid AND d.claim_token = $token::uuid FOR UPDATE
)
UPDATE ${schema}.deliveries d
   SET email_progress = $progress::text::jsonb,
       ordering_key = CASE WHEN NOT $isDone::boolean THEN d.ordering_key END,
       ordinal = CASE WHEN NOT $isDone::boolean THEN d.ordinal END,
       ages_from_turn = CASE WHEN NOT $isDone::boolean THEN d.ages_from_turn END,
       asleep = CASE WHEN NOT $isDone::boolean THEN d.asleep END
  FROM locked l
 WHERE d.id = $id::uuid
RETURNING l.was_done`,
);

/** Sets `last_error` of a running delivery, to show operators why its attempt is still in flight. */
export const markUnansweredSql = new NamedSql(
  ['id', 'attempt', 'error'],
  (schema) => `
UPDATE ${schema}.deliveries SET last_error = $error WHERE id = $id AND attempts = $attempt AND claim_token IS NOT NULL`,
);

/**
 * Replaces the failure of a prolonged attempt with an answer that came afterwards. `corrected` is false while that
 * failure is not written yet. There is no row once an operator has changed the delivery.
 */
export const correctFailureSql = new NamedSql(
  ['id', 'attempt', 'status', 'error'],
  (schema) => `
WITH corrected AS (
  UPDATE ${schema}.deliveries SET status = $status, last_error = $error, settled_at = clock_timestamp()
   WHERE id = $id AND attempts = $attempt AND status = 'failed' RETURNING id
)
SELECT true AS corrected FROM corrected
 UNION ALL
SELECT false FROM ${schema}.deliveries WHERE id = $id AND attempts = $attempt AND claim_token IS NOT NULL`,
);
