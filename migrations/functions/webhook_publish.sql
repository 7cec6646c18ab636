-- Stores messages and their deliveries to the endpoints that subscribe to them: all, or none if a key is taken.
--
-- The call is { at, event, traceparent, messages: [{ id, tenant, type, key, subject, body }] }, where at is the time in
-- the ids, in ms, and body is encrypted, in base64. It returns { now } and, unless at is off by more than 5 s, one of:
-- - stored: the ids of the messages that have subscribers, with the numbers of all deliveries and of the ordered ones
-- - taken: nothing was stored, because these messages have the keys of holders. It is empty if the keys are free by now
--
-- Keys are locked in sorted order, so that calls can't deadlock. Only a taken key needs the right to read messages.
-- Each is then looked up by itself, with sorting off, because a plan for a small table would read all messages of the
-- tenant.
CREATE OR REPLACE FUNCTION @schema@.webhook_publish(call jsonb)
RETURNS text
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan
SET jit = off
SET enable_hashjoin = on
SET enable_sort = on
AS $$
DECLARE
  now_ms CONSTANT float8 := date_part('epoch', clock_timestamp()) * 1000;
  wanted uuid[];
  stored uuid[];
  queued bigint;
  in_order uuid[];
  taken json;
BEGIN
  IF abs((call->>'at')::float8 - now_ms) > 5000 THEN RETURN json_build_object('now', now_ms); END IF;

  WITH given AS MATERIALIZED (
    SELECT * FROM ROWS FROM (jsonb_to_recordset(call->'messages') AS (id uuid, tenant text, type text, key text, subject text, body text))
             WITH ORDINALITY AS m (id, tenant, type, key, subject, body, nth)
  ), audience AS MATERIALIZED (
    SELECT m.tenant, m.type, e.lanes, e.ordered
      FROM (SELECT DISTINCT tenant, type FROM given) m
      JOIN LATERAL (SELECT array_agg(e.id::text ORDER BY e.id) AS lanes, array_agg(e.id::text) FILTER (WHERE e.ordered) AS ordered
                      FROM @schema@.webhook_endpoints e
                     WHERE e.tenant = m.tenant
                       AND (m.type = ANY (e.event_types) OR EXISTS (
                             SELECT FROM unnest(e.event_types) t WHERE right(t, 1) = '*' AND starts_with(m.type, left(t, -1))))) e
        ON e.lanes IS NOT NULL
  ), subscribed AS MATERIALIZED (
    SELECT m.*, a.lanes, a.ordered,
           CASE WHEN cardinality(a.lanes) = 1 THEN ARRAY[m.id]
                ELSE m.id || ARRAY (SELECT encode(substr(uuid_send(m.id), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid FROM generate_series(2, cardinality(a.lanes))) END AS ids
      FROM given m JOIN audience a USING (tenant, type)
  ), keyed AS (
    INSERT INTO @schema@.webhook_messages AS m (tenant, id, type, deliveries, key, subject, body)
    SELECT s.tenant, s.id, s.type, s.ids, s.key, s.subject, decode(s.body, 'base64') FROM subscribed s WHERE s.key IS NOT NULL ORDER BY s.tenant COLLATE "C", s.key COLLATE "C", s.id
    ON CONFLICT DO NOTHING
    RETURNING m.id
  ), unkeyed AS (
    INSERT INTO @schema@.webhook_messages AS m (tenant, id, type, deliveries, key, subject, body)
    SELECT s.tenant, s.id, s.type, s.ids, s.key, s.subject, decode(s.body, 'base64') FROM subscribed s WHERE s.key IS NULL
    RETURNING m.id
  ), message AS (
    SELECT id FROM keyed UNION ALL SELECT id FROM unkeyed
  ), planned AS MATERIALIZED (
    SELECT p.tenant, p.message, p.nth, p.id, p.lane,
           CASE WHEN p.lane = ANY (p.ordered) THEN @schema@.webhook_order_key(p.tenant, p.lane::uuid, p.subject) END AS ordering_key
      FROM (SELECT s.tenant, s.id AS message, s.nth, s.subject, s.ordered, unnest(s.ids) AS id, unnest(s.lanes) AS lane
              FROM subscribed s
             WHERE (SELECT count(*) FROM message) = (SELECT count(*) FROM subscribed)) p
  ), event AS (
    INSERT INTO @schema@.events (id, type, payload, delivery_ids, occurred_at)
    SELECT (call->>'event')::uuid, 'delivery_enqueued', '{"channel": "webhooks"}', array_agg(p.id), clock_timestamp()
      FROM planned p HAVING count(*) > 0
  ), delivery AS (
    INSERT INTO @schema@.deliveries
           (id, event_id, channel, destination, payload, ordering_key, ordinal, lane, tenant, traceparent, due_at, waiting_since, created_at)
    SELECT p.id, (call->>'event')::uuid, 'webhooks', 'endpoint ' || p.lane, jsonb_build_object('message', p.message), p.ordering_key,
           CASE WHEN p.ordering_key IS NOT NULL THEN 0 END, p.lane, p.tenant, call->>'traceparent', p.at, p.at, p.at
      FROM (SELECT *, clock_timestamp() AS at FROM planned) p
  )
  SELECT ARRAY (SELECT id FROM subscribed), ARRAY (SELECT id FROM message), (SELECT count(*) FROM planned),
         ARRAY (SELECT id FROM planned WHERE ordering_key IS NOT NULL ORDER BY nth)
    INTO wanted, stored, queued, in_order;
  IF cardinality(stored) = cardinality(wanted) THEN
    IF cardinality(in_order) > 0 THEN PERFORM @schema@.webhook_order_at_commit(in_order); END IF;
    RETURN json_build_object('now', now_ms, 'stored', stored, 'deliveries', queued, 'ordered', cardinality(in_order));
  END IF;

  -- Takes back what was stored. Also deletes holders that 1.0.0-rc.1 committed without their deliveries, and that were never sent.
  SET LOCAL enable_sort = off;
  DECLARE
    unsent record;
  BEGIN
    FOR unsent IN
      SELECT n.tenant, n.id FROM jsonb_to_recordset(call->'messages') AS n (id uuid, tenant text) WHERE n.id IN (SELECT unnest(stored))
       UNION ALL
      SELECT n.tenant, m.id FROM jsonb_to_recordset(call->'messages') AS n (tenant text, key text)
       CROSS JOIN LATERAL (SELECT m.id, m.type, m.deliveries, m.outcomes, m.body FROM @schema@.webhook_messages m
                          WHERE m.tenant = n.tenant AND m.key BETWEEN n.key AND n.key ORDER BY m.key LIMIT 1) m
       WHERE m.outcomes = '{}' AND (SELECT d.id FROM @schema@.deliveries d WHERE d.id = ANY (m.deliveries) LIMIT 1) IS NULL
    LOOP
      DELETE FROM @schema@.webhook_messages m WHERE m.tenant = unsent.tenant AND m.id = unsent.id AND m.outcomes = '{}';
    END LOOP;
  END;

  -- A body that is several times as long has other content. It is left out, so that the size of the answer follows that of the call.
  SELECT coalesce(json_agg(json_build_object('id', n.id, 'holder', m.id, 'type', m.type,
           'body', CASE WHEN octet_length(m.body) <= 4 * octet_length(n.body) + 1024 THEN encode(m.body, 'base64') END)), '[]')
    INTO taken
    FROM jsonb_to_recordset(call->'messages') AS n (id uuid, tenant text, key text, body text)
   CROSS JOIN LATERAL (SELECT m.id, m.type, m.deliveries, m.outcomes, m.body FROM @schema@.webhook_messages m
                          WHERE m.tenant = n.tenant AND m.key BETWEEN n.key AND n.key ORDER BY m.key LIMIT 1) m
   WHERE n.id IN (SELECT unnest(wanted));
  RETURN json_build_object('now', now_ms, 'taken', taken);
END $$;
