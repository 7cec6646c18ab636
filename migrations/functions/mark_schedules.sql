-- Sets off_at or doubted_at, or clears skipped_at. It keeps the version, so it never delays a tick. Does nothing for a
-- role that may not send.
CREATE OR REPLACE FUNCTION @schema@.mark_schedules(marks jsonb)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE n record;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN RETURN; END IF;
  FOR n IN
    SELECT * FROM jsonb_to_recordset(marks) AS m (channel text, name text, version bigint, mark text, "offBy" text) ORDER BY m.channel, m.name
  LOOP
    CASE n.mark
      WHEN 'off' THEN
        UPDATE @schema@.delivery_schedules s SET off_at = now(), skipped_at = NULL
         WHERE s.channel = n.channel AND s.name = n.name AND s.version = n.version AND s.off_at IS NULL;
      WHEN 'doubted' THEN
        UPDATE @schema@.delivery_schedules s SET doubted_at = now(), doubted_for = n."offBy" WHERE s.channel = n.channel AND s.name = n.name;
      WHEN 'succeeded' THEN
        UPDATE @schema@.delivery_schedules s SET skipped_at = NULL WHERE s.channel = n.channel AND s.name = n.name;
    END CASE;
  END LOOP;
END $$;
