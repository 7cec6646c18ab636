-- Updates may_have_backlog, which handlers of gaveUp and emailSent always have. Processes call it with each report.
--
-- No index finds the rows of a handler by its name. So it reads the table once, and updates only the handlers that have
-- changed, by primary key.
CREATE OR REPLACE FUNCTION @schema@.note_backlogs()
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE handler record; changed text;
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  FOR handler IN
    SELECT h.channel, array_agg(h.destination) AS destinations, array_agg(h.may_have_backlog) AS noted, bool_or(h.subscribed OR starts_with(h.type, 'gave_up:') IS TRUE OR starts_with(h.type, 'email_sent:') IS TRUE) OR (
        SELECT true FROM @schema@.deliveries i
         WHERE i.channel = h.channel || '.incoming' AND i.ordering_key = h.name AND i.status = 'pending' ORDER BY i.ordinal LIMIT 1) IS TRUE AS may_have_backlog
      FROM @schema@.delivery_handlers h GROUP BY h.name, h.channel HAVING bool_or((h.subscribed OR starts_with(h.type, 'gave_up:') IS TRUE OR starts_with(h.type, 'email_sent:') IS TRUE) OR h.may_have_backlog)
  LOOP
    CONTINUE WHEN handler.may_have_backlog = ALL (handler.noted);
    -- With = ANY, a plan that was made for a small table reads all handlers of the channel.
    FOREACH changed IN ARRAY handler.destinations LOOP
      UPDATE @schema@.delivery_handlers SET may_have_backlog = handler.may_have_backlog WHERE ctid = (
        SELECT h.ctid FROM @schema@.delivery_handlers h
         WHERE h.channel = handler.channel AND h.destination = changed AND h.may_have_backlog <> handler.may_have_backlog FOR UPDATE SKIP LOCKED);
    END LOOP;
  END LOOP;
END $$;
