-- For the recorder: stores lists of events and deliveries.
--
-- The lists are JSON arrays of rows whose values are text, and their rows get rising times. With payload_of, a row
-- names an earlier one with the same payload, so that an event for ten handlers is not sent eleven times.
--
-- It returns null if the transaction or savepoint of the token has ended. A null token is always valid.
CREATE OR REPLACE FUNCTION @schema@.record_many(token text, new_events text, new_deliveries text)
RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
  IF strpos(coalesce(current_setting('deliveries.open', true), ''), token) = 0 THEN RETURN NULL; END IF;
  IF new_events <> '[]' THEN
    INSERT INTO @schema@.events (id, type, payload, actor, delivery_ids, occurred_at)
    SELECT n.id, n.type, n.payload::jsonb, n.actor, n.delivery_ids::uuid[], clock_timestamp()
      FROM json_to_recordset(new_events::json) AS n (id uuid, type text, payload text, actor text, delivery_ids text);
  END IF;
  IF new_deliveries <> '[]' THEN
    INSERT INTO @schema@.deliveries (id, event_id, channel, destination, recipient, payload, lane, tenant, ordering_key, ordinal, traceparent,
         deadline, due_at, waiting_since, created_at)
    SELECT n.id, n.event_id, n.channel, n.destination, n.recipient::jsonb,
           coalesce(n.payload, (SELECT jsonb_object_agg(s.id, s.payload) FROM json_to_recordset(new_deliveries::json) AS s (id text, payload text)
                                 WHERE s.payload IS NOT NULL) ->> n.payload_of)::jsonb,
           n.lane, n.tenant, n.ordering_key, n.ordinal,
           n.traceparent, n.deadline, greatest(clock_timestamp(), n.due_at), greatest(clock_timestamp(), n.waiting_since), clock_timestamp()
      FROM json_to_recordset(new_deliveries::json) AS n (id uuid, event_id uuid, channel text, destination text, recipient text,
           payload text, payload_of text, lane text, tenant text, ordering_key text, ordinal bigint, traceparent text, deadline timestamptz,
           due_at timestamptz, waiting_since timestamptz);
  END IF;
  RETURN '[]';
END $$;
