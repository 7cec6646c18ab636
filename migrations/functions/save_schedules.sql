-- Stores and returns the rows that are new, or whose version follows the stored one. Does nothing for a role that may
-- not send.
CREATE OR REPLACE FUNCTION @schema@.save_schedules(cursors jsonb, of_application text)
RETURNS SETOF @schema@.delivery_schedules
LANGUAGE plpgsql SECURITY DEFINER ROWS 20
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN RETURN; END IF;
  RETURN QUERY
  INSERT INTO @schema@.delivery_schedules AS s
         (channel, name, version, expression, time_zone, application, declared_at, last_at, next_at, off_at, skipped_at)
  SELECT n.channel, n.name, n.version, n.expression, n."timeZone", left(of_application, 200),
         to_timestamp(n."declaredAt" / 1000), to_timestamp(n."lastAt" / 1000), to_timestamp(n."nextAt" / 1000),
         CASE WHEN n."isOff" THEN now() END, to_timestamp(n.skips / 1000)
    FROM jsonb_to_recordset(cursors)
      AS n (channel text, name text, version bigint, expression text, "timeZone" text, "declaredAt" float8, "lastAt" float8, "nextAt" float8,
            "isOff" boolean, skips float8)
   -- All processes lock rows in the same order.
   ORDER BY n.channel, n.name
  ON CONFLICT (channel, name) DO UPDATE
     SET (version, expression, time_zone, application, declared_at, last_at, next_at, off_at, skipped_at) =
         (EXCLUDED.version, EXCLUDED.expression, EXCLUDED.time_zone, EXCLUDED.application, EXCLUDED.declared_at, EXCLUDED.last_at, EXCLUDED.next_at,
          EXCLUDED.off_at, coalesce(EXCLUDED.skipped_at, s.skipped_at))
   WHERE s.version = EXCLUDED.version - 1
  RETURNING s.*;
END $$;
