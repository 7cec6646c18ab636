-- Copies the outcomes of deleted webhook deliveries into their messages.
--
-- It is a trigger, so that it also covers deletions by hand.
CREATE OR REPLACE FUNCTION @schema@.webhook_keep_outcomes()
RETURNS trigger
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
BEGIN
  -- Roles that delete only deliveries of other channels need no right to change messages.
  IF NOT EXISTS (SELECT FROM removed WHERE channel = 'webhooks') THEN RETURN NULL; END IF;
  -- With a plain equality of the tenants, the planner may read all messages and compare each with the whole batch.
  UPDATE @schema@.webhook_messages m SET outcomes = coalesce(m.outcomes, '{}') || r.outcomes
    FROM (SELECT tenant, (payload->>'message')::uuid AS message, jsonb_object_agg(id, jsonb_build_array(lane, status, last_error)) AS outcomes
            FROM removed
           WHERE channel = 'webhooks' AND payload->>'message' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
           GROUP BY 1, 2 ORDER BY 1, 2) r
   WHERE m.tenant = ANY (ARRAY[r.tenant]) AND m.id = r.message;
  RETURN NULL;
END $$;
