-- For the recorder: stores one event with one delivery.
--
-- All arguments are text, because clients encode other types differently. It returns null if the transaction or
-- savepoint of the token has ended. A null token is always valid.
--
-- PostgreSQL keeps the plans of a function for the session, also behind a pooler and for clients that prepare nothing.
CREATE OR REPLACE FUNCTION @schema@.record_one(
  token text, event_id text, event_type text, event_payload text, actor text, id text, channel text, destination text,
  recipient text, payload text, lane text, tenant text, ordering_key text, ordinal text, traceparent text,
  deadline text, not_before text
)
RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
  IF strpos(coalesce(current_setting('deliveries.open', true), ''), token) = 0 THEN RETURN NULL; END IF;
  INSERT INTO @schema@.events (id, type, payload, actor, delivery_ids, occurred_at)
  VALUES (event_id::uuid, event_type, event_payload::jsonb, actor, ARRAY[id::uuid], statement_timestamp());
  INSERT INTO @schema@.deliveries (id, event_id, channel, destination, recipient, payload, lane, tenant, ordering_key, ordinal, traceparent,
         deadline, due_at, waiting_since, created_at)
  VALUES (id::uuid, event_id::uuid, channel, destination, recipient::jsonb, payload::jsonb, lane, tenant, ordering_key, ordinal::bigint,
          traceparent, deadline::timestamptz, greatest(statement_timestamp(), not_before::timestamptz),
          greatest(statement_timestamp(), not_before::timestamptz), statement_timestamp());
  RETURN '[]';
END $$;
