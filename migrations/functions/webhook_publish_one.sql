-- Like webhook_publish, for one message.
--
-- Its simple statements take PostgreSQL a third fewer instructions. It leaves a wrong clock, a taken key and ordered
-- endpoints to webhook_publish. The entries are the subscriptions that match the type.
-- - Without home, it returns null if the transaction of the token has ended.
-- - With home, it is the first statement of a call, and returns <xid>=<answer>. If the transaction hasn't written yet,
--   or the database is not home, it only enters the transaction, and returns <xid> <home of this database>.
CREATE OR REPLACE FUNCTION @schema@.webhook_publish_one(
  token text, home text, at_ms text, event text, span text, message text, owner text, kind text, entries text,
  once text, about text, sealed text
)
RETURNS text
LANGUAGE plpgsql
SET enable_seqscan = off
SET plan_cache_mode = force_generic_plan
AS $$
#variable_conflict use_variable
DECLARE
  moment CONSTANT timestamptz := clock_timestamp();
  now_ms CONSTANT float8 := date_part('epoch', moment) * 1000;
  prefix text;
  lanes uuid[];
  ids uuid[];
BEGIN
  IF home IS NULL THEN
    IF strpos(coalesce(current_setting('deliveries.open', true), ''), token) = 0 THEN RETURN NULL; END IF;
  ELSE
    prefix := pg_current_xact_id_if_assigned()::text || '=';
    IF prefix IS NULL OR home <> current_database() || '/' || '@schema@.deliveries'::regclass::oid::text THEN
      prefix := set_config('deliveries.open', concat(current_setting('deliveries.open', true), token), true);
      RETURN concat(pg_current_xact_id(), ' ', current_database(), '/', '@schema@.deliveries'::regclass::oid);
    END IF;
  END IF;

  <<simple>>
  BEGIN
    EXIT simple WHEN abs(at_ms::float8 - now_ms) > 5000;
    IF about IS NULL THEN
      lanes := ARRAY (SELECT e.id FROM @schema@.webhook_endpoints e WHERE e.tenant = owner AND e.event_types && entries::text[] ORDER BY e.id);
    ELSE
      lanes := ARRAY (SELECT CASE WHEN NOT e.ordered THEN e.id END FROM @schema@.webhook_endpoints e WHERE e.tenant = owner AND e.event_types && entries::text[] ORDER BY e.id);
      EXIT simple WHEN array_position(lanes, NULL) IS NOT NULL;
    END IF;
    IF lanes[1] IS NULL THEN RETURN concat(prefix, '{"now": ', now_ms, ', "stored": []}'); END IF;

    ids := ARRAY[message::uuid];
    -- Further UUIDs of version 7, with the time of the message.
    WHILE cardinality(ids) < cardinality(lanes) LOOP
      ids := ids || encode(substr(uuid_send(ids[1]), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid;
    END LOOP;
    IF once IS NULL THEN
      INSERT INTO @schema@.webhook_messages (tenant, id, type, deliveries, key, subject, body)
      VALUES (owner, message::uuid, kind, ids, once, about, decode(sealed, 'base64'));
    ELSE
      INSERT INTO @schema@.webhook_messages (tenant, id, type, deliveries, key, subject, body)
      VALUES (owner, message::uuid, kind, ids, once, about, decode(sealed, 'base64')) ON CONFLICT DO NOTHING;
      EXIT simple WHEN NOT FOUND;
    END IF;
    INSERT INTO @schema@.events (id, type, payload, delivery_ids, occurred_at)
    VALUES (event::uuid, 'delivery_enqueued', '{"channel": "webhooks"}', ids, moment);
    IF lanes[2] IS NULL THEN
      INSERT INTO @schema@.deliveries (id, event_id, channel, destination, payload, lane, tenant, traceparent, due_at, waiting_since, created_at)
      VALUES (ids[1], event::uuid, 'webhooks', 'endpoint ' || lanes[1]::text, ('{"message": "' || message || '"}')::jsonb, lanes[1]::text, owner, span, moment, moment, moment);
    ELSE
      INSERT INTO @schema@.deliveries (id, event_id, channel, destination, payload, lane, tenant, traceparent, due_at, waiting_since, created_at)
      SELECT d.id, event::uuid, 'webhooks', 'endpoint ' || d.lane, ('{"message": "' || message || '"}')::jsonb, d.lane, owner, span, moment, moment, moment
        FROM (SELECT unnest(ids) AS id, unnest(lanes)::text AS lane) d;
    END IF;
    RETURN concat(prefix, '{"now": ', now_ms, ', "stored": ["', message, '"], "deliveries": ', cardinality(ids), '}');
  END;

  -- The process may call again.
  IF home IS NOT NULL THEN PERFORM set_config('deliveries.open', concat(current_setting('deliveries.open', true), token), true); END IF;
  RETURN concat(prefix, @schema@.webhook_publish(jsonb_build_object('at', at_ms::float8, 'event', event, 'traceparent', span,
    'messages', jsonb_build_array(jsonb_build_object('id', message, 'tenant', owner, 'type', kind, 'key', once, 'subject', about, 'body', sealed)))));
END $$;
