-- Frees the dedupe keys of these drafts whose deliveries have ended. Returns the other drafts with their deliveries,
-- and keeps those from starting until the commit.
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
  IF NOT has_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.deliveries', 'dedupe_key', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record dedupe keys can lock or free one.';
  END IF;
  FOR draft IN
    SELECT n.* FROM ROWS FROM (json_to_recordset(drafts) AS (id uuid, channel text, dedupe_key text)) WITH ORDINALITY AS n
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
           SET dedupe_key = NULL, dedupe_digest = draft.id::text,
               deadline = CASE WHEN d.status = 'succeeded' THEN d.deadline ELSE least(d.deadline, d.settled_at) END
         WHERE d.id = holder.id AND d.dedupe_key || '' = draft.dedupe_key AND NOT (d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL);
        EXIT WHEN FOUND;
        CONTINUE;
      END IF;
      IF NOT holder.is_running THEN
        PERFORM FROM @schema@.deliveries d WHERE d.id = holder.id AND (d.status || '' = 'pending' OR d.status || '' = 'failed' AND d.ordering_key IS NOT NULL) FOR KEY SHARE;
        CONTINUE WHEN NOT FOUND;
      END IF;
      RETURN QUERY SELECT draft.id, holder.id;
      EXIT;
    END LOOP;
  END LOOP;
END $$;
