-- Gives each subscribed handler an incoming delivery. It runs at the commit, so that ordinals follow the order of
-- commits.
--
-- A delivery that moves to the incoming channel loses its dedupe key until it is prepared. Keys are unique only within
-- a channel, so a repeat would otherwise fail its commit. A delivery with a dedupe key therefore only moves if it has
-- an ordering key, and needs its place. libs/queue/src/upkeep/incoming/README.md explains the whole path.
CREATE OR REPLACE FUNCTION @schema@.fan_out()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
SET plan_cache_mode = force_generic_plan
AS $$
DECLARE
  handler record;
  delivery uuid;
  has_key boolean;
  place tid := NEW.ctid;
  -- The start of the COMMIT, so all events of a transaction have the same.
  committed_at timestamptz := statement_timestamp();
BEGIN
  -- A restore without the schema inserts old events. A recent one may be due to a clock that was set back, so it only counts as restored
  -- without row_security, which the scripts of pg_dump turn off.
  IF NEW.audit OR NEW.occurred_at < now() - interval '1 hour' OR NEW.occurred_at < now() AND current_setting('row_security') = 'off' THEN RETURN NULL; END IF;
  FOR handler IN
    SELECT h.channel, h.channel || '.incoming' AS incoming, h.name, h.destination, h.subscribed
      FROM @schema@.delivery_handlers h WHERE h.type = NEW.type AND (h.subscribed OR h.may_have_backlog)
  LOOP
    SELECT d.id, d.ordering_key IS NOT NULL INTO delivery, has_key FROM @schema@.deliveries d
     WHERE d.id = ANY (NEW.delivery_ids) AND d.destination = handler.destination AND d.channel || '' IN (handler.channel, handler.incoming);
    IF NOT handler.subscribed THEN
      CONTINUE WHEN has_key IS NOT TRUE;
      CONTINUE WHEN NOT (
        SELECT true FROM @schema@.deliveries i
         WHERE i.channel = handler.channel || '.incoming' AND i.ordering_key = handler.name AND i.status = 'pending' ORDER BY i.ordinal LIMIT 1) IS TRUE;
      -- Only a live process that has the handler would prepare the delivery.
      CONTINUE WHEN NOT EXISTS (
        SELECT FROM @schema@.delivery_processes p
         WHERE p.live_until > now() AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', handler.channel, 'destination', handler.destination)));
    END IF;
    IF delivery IS NOT NULL THEN
      -- The recorder has the handler too. Its delivery must not overtake those that wait to be prepared.
      UPDATE @schema@.deliveries d
         SET channel = handler.incoming, dedupe_key = NULL, dedupe_digest = NULL, lane = handler.name, tenant = handler.name, ordering_key = handler.name,
             ordinal = @schema@.next_incoming_ordinal(), due_at = d.created_at, waiting_since = d.created_at, ready_at = greatest(d.created_at, committed_at)
       WHERE d.id = delivery AND d.created_at >= now() AND (d.dedupe_key IS NULL OR d.ordering_key IS NOT NULL);
      IF FOUND THEN
        -- Only the primary key has this order.
        DELETE FROM @schema@.delivery_subjects WHERE ctid = ANY (ARRAY (
          SELECT s.ctid FROM @schema@.delivery_subjects s WHERE s.event_id = NEW.id AND s.delivery_id = delivery ORDER BY s.kind));
      END IF;
      CONTINUE;
    END IF;

    -- A UUID of version 7 with the time of the event.
    delivery := encode(substr(uuid_send(NEW.id), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid;
    -- Reading the index would make SERIALIZABLE transactions conflict, so it is only used if the row has moved.
    UPDATE @schema@.events e SET delivery_ids = e.delivery_ids || delivery WHERE e.ctid = place RETURNING e.ctid INTO place;
    IF NOT FOUND THEN UPDATE @schema@.events e SET delivery_ids = e.delivery_ids || delivery WHERE e.id = NEW.id; END IF;
    -- The recorder has deleted the event again.
    EXIT WHEN NOT FOUND;
    INSERT INTO @schema@.deliveries (id, event_id, channel, destination, lane, payload, ordering_key, ordinal, due_at, waiting_since, created_at, ready_at)
    VALUES (delivery, NEW.id, handler.incoming, handler.destination, handler.name, coalesce(NEW.empty_payload, NEW.payload),
            handler.name, @schema@.next_incoming_ordinal(), NEW.occurred_at, NEW.occurred_at, NEW.occurred_at, greatest(NEW.occurred_at, committed_at));
  END LOOP;
  RETURN NULL;
END $$;
