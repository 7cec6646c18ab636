-- Frees the dedupe keys of these drafts whose deliveries have ended. Returns the other drafts with their deliveries,
-- and keeps those from starting until the commit.
--
-- It serves the handler option dedupeUntil: 'ended'. The recorder frees a key, and not the worker. It runs as its
-- owner, because a role that only records can neither lock nor update a delivery.
-- - A failed delivery with an ordering key keeps its dedupe key, because it blocks until an operator retries or cancels
--   it. The conditions are written so that no index matches.
-- - A delivery that waits is locked FOR KEY SHARE. Claims pass it over until the repeat has committed, and repeats
--   don't wait for each other. A running delivery isn't locked, because its outcome would have to wait.
-- - A draft with skips_lock locks nothing. Its transaction has no change that the delivery's run would have to see.
-- - Each key is settled before the next, in the order in which keys are inserted, so that two calls can't deadlock.
-- - A delivery that loses its key has the id of the newer one in dedupe_digest.
CREATE OR REPLACE FUNCTION @schema@.lock_or_free_keys(drafts json)
RETURNS TABLE (draft_id uuid, holder_id uuid)
LANGUAGE plpgsql STRICT SECURITY DEFINER ROWS 1
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
  draft record;
  holder record;
BEGIN
  IF NOT has_column_privilege(@schema@.caller(), '@schema@.deliveries', 'dedupe_key', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record dedupe keys can lock or free one.';
  END IF;
  FOR draft IN
    SELECT n.*
      FROM ROWS FROM (json_to_recordset(drafts) AS (id uuid, channel text, dedupe_key text, skips_lock boolean))
           WITH ORDINALITY AS n
     WHERE n.channel IN ('handlers', 'email.handlers') ORDER BY n.channel, n.dedupe_key, n.ordinality
  LOOP
    -- Reads the key again if another transaction has changed its delivery in the meantime.
    LOOP
      SELECT d.id, (d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL) AS keeps_key,
             d.claim_token IS NOT NULL AND d.lease_expires_at > clock_timestamp() AS is_running
        INTO holder FROM @schema@.deliveries d WHERE d.channel = draft.channel AND d.dedupe_key = draft.dedupe_key;
      EXIT WHEN NOT FOUND;
      IF NOT holder.keeps_key THEN
        UPDATE @schema@.deliveries d
           SET dedupe_key = NULL, dedupe_digest = draft.id::text
         WHERE d.id = holder.id AND d.dedupe_key || '' = draft.dedupe_key AND NOT (d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL);
        EXIT WHEN FOUND;
        CONTINUE;
      END IF;
      IF NOT holder.is_running AND draft.skips_lock IS NOT TRUE THEN
        PERFORM FROM @schema@.deliveries d WHERE d.id = holder.id AND (d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL) FOR KEY SHARE;
        CONTINUE WHEN NOT FOUND;
      END IF;
      RETURN QUERY SELECT draft.id, holder.id;
      EXIT;
    END LOOP;
  END LOOP;
END $$;
