-- Ends the subscriptions of a handler, except those of live processes, and marks it as retired if none runs it. Returns
-- the event types of those that it ended.
--
-- The mark lets clean-up tell a retired handler from one that restarts. A process that runs the handler again removes
-- it with its first report.
CREATE OR REPLACE FUNCTION @schema@.unsubscribe_handler(handler text)
RETURNS SETOF text
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  UPDATE @schema@.delivery_handlers h SET settings = h.settings || '{"isRetired": true}'
   WHERE h.name = handler
     AND NOT EXISTS (SELECT FROM @schema@.delivery_processes p
                      WHERE p.live_until > now() AND p.may_send
                        AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name, 'runs', true)));
  -- An automatic subscription stays while the handler runs and its recorder lacks it, because it would only come back.
  RETURN QUERY
  UPDATE @schema@.delivery_handlers h SET subscribed = false
   WHERE h.name = handler AND h.subscribed
     AND NOT EXISTS (SELECT FROM @schema@.delivery_processes p
                      WHERE p.live_until > now() AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination, 'subscribed', true))
                         OR h.recorded_by IS NOT NULL AND h.recorded_by <> ALL (h.applications) AND h.settings @> '{"subscribe": "automatic"}'
                        AND p.live_until > now() AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination, 'runs', true)))
  RETURNING h.type;
END $$;
