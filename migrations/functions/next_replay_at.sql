-- When a replay has work to do. Null for a role that may not continue replays.
CREATE OR REPLACE FUNCTION @schema@.next_replay_at()
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT has_table_privilege('@schema@.delivery_replays', 'UPDATE') THEN RETURN NULL; END IF;
  RETURN (SELECT min(r.next_at) FROM @schema@.delivery_replays r WHERE r.ended_at IS NULL);
END $$;
