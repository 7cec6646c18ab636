import { caller } from './callers.sql';
import type { MigrationStep } from './step';

/** The function runs as its owner, because a role that only records can neither lock nor update a delivery. */
const asOwner = `LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off`;

/**
 * SQL condition: the delivery `d` keeps its key. A failed one with an ordering key does, because it blocks that key
 * until an operator retries or cancels it. It is written so that no index matches.
 */
const keepsKey = `(d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL)`;

/**
 * Adds the function behind the handler option `dedupeUntil: 'ended'`. The recorder frees a key, and not the worker, so
 * it doesn't matter which release stores an outcome.
 *
 * - A delivery that waits is locked `FOR KEY SHARE`. Claims lock `FOR UPDATE SKIP LOCKED`, so they pass it over until
 *   the repeat has committed, and repeats don't wait for each other. A running delivery isn't locked, because its
 *   outcome would have to wait.
 * - Each key is settled before the next, in the order in which keys are inserted, so that two calls can't deadlock.
 * - A delivery that loses its key has the id of the newer one in `dedupe_digest`.
 * - A failed or cancelled delivery that loses its key gets a past deadline, for which 1.9.0 refuses to retry it.
 */
export const endedKeysStep: MigrationStep = {
  version: 70,
  name: 'DeliveriesFreeEndedKeys1770681600000',
  up: (schema) => [
    `CREATE FUNCTION ${schema}.lock_or_free_keys(drafts json) RETURNS TABLE (draft_id uuid, holder_id uuid) STRICT ROWS 1 ${asOwner} AS $$
DECLARE
  draft record;
  holder record;
BEGIN
  IF NOT has_column_privilege(${caller}, '${schema}.deliveries', 'dedupe_key', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record dedupe keys can lock or free one.';
  END IF;
  FOR draft IN
    SELECT n.* FROM ROWS FROM (json_to_recordset(drafts) AS (id uuid, channel text, dedupe_key text)) WITH ORDINALITY AS n
     WHERE n.channel IN ('handlers', 'email.handlers') ORDER BY n.channel, n.dedupe_key, n.ordinality
  LOOP
    -- Reads the key again if another transaction has changed its delivery in the meantime.
    LOOP
      SELECT d.id, ${keepsKey} AS keeps_key,
             d.claim_token IS NOT NULL AND d.lease_expires_at > clock_timestamp() AS is_running
        INTO holder FROM ${schema}.deliveries d WHERE d.channel = draft.channel AND d.dedupe_key = draft.dedupe_key;
      EXIT WHEN NOT FOUND;
      IF NOT holder.keeps_key THEN
        UPDATE ${schema}.deliveries d
           SET dedupe_key = NULL, dedupe_digest = draft.id::text,
               deadline = CASE WHEN d.status = 'succeeded' THEN d.deadline ELSE least(d.deadline, d.settled_at) END
         WHERE d.id = holder.id AND d.dedupe_key || '' = draft.dedupe_key AND NOT ${keepsKey};
        EXIT WHEN FOUND;
        CONTINUE;
      END IF;
      IF NOT holder.is_running THEN
        PERFORM FROM ${schema}.deliveries d WHERE d.id = holder.id AND ${keepsKey} FOR KEY SHARE;
        CONTINUE WHEN NOT FOUND;
      END IF;
      RETURN QUERY SELECT draft.id, holder.id;
      EXIT;
    END LOOP;
  END LOOP;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.lock_or_free_keys TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.lock_or_free_keys IS 'Frees the dedupe keys of these drafts whose deliveries have ended. Returns the other drafts with their deliveries, and keeps those from starting until the commit'`,
  ],
};
