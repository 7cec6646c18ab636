-- For the recorder: stores one event for handlers, and leases its deliveries if they may run. Skips the check of pauses
-- if checked_in names this database.
--
-- All arguments are text, because clients encode other types differently. libs/queue/src/recording/lease/README.md
-- explains why it is safe to skip the check.
CREATE OR REPLACE FUNCTION @schema@.record_leased(
  token text, event_id text, event_type text, event_payload text, actor text, id_list text, lane_list text,
  destination_list text, traceparent text, claim_token text, lease_ms text, checked_in text
)
RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
  moment timestamptz := statement_timestamp();
  event uuid := event_id::uuid;
  claim uuid := claim_token::uuid;
  lease_end timestamptz := moment + lease_ms::float8 * interval '1 ms';
  body jsonb := event_payload::jsonb;
  ids uuid[] := id_list::uuid[];
  lanes text[] := lane_list::text[];
  destinations text[] := destination_list::text[];
  -- A pooler can switch to a copy with the same names and ids, but its server has started at another time.
  here bigint := hashnameextended(current_database(), (date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint);
BEGIN
  IF strpos(coalesce(current_setting('deliveries.open', true), ''), token) = 0 THEN RETURN NULL; END IF;
  -- First, because this insert decides whether a subscription's trigger runs at the commit.
  INSERT INTO @schema@.events (id, type, payload, actor, delivery_ids, occurred_at)
  VALUES (event, event_type, body, actor, ids, moment);
  body := coalesce(body, 'null');
  -- An older snapshot may miss a pause or a subscription. A role that only records may not write a lease.
  IF current_setting('transaction_isolation') = 'read committed' AND has_table_privilege('@schema@.deliveries'::regclass, 'INSERT') THEN
    IF checked_in = here::text AND current_setting('deliveries.fans_out', true) IS DISTINCT FROM 'on'
       OR NOT @schema@.closed_handlers(event_type) && array_append(lanes, '') THEN
      -- For few handlers, a loop costs less than one INSERT from the arrays.
      FOR n IN 1 .. cardinality(ids) LOOP
        INSERT INTO @schema@.deliveries (id, event_id, channel, destination, payload, lane, tenant, traceparent, due_at, waiting_since, created_at, claim_token, lease_expires_at, attempts)
        VALUES (ids[n], event, 'handlers', destinations[n], body, lanes[n], lanes[n], traceparent, moment, moment, moment, claim, lease_end, 1);
      END LOOP;
      RETURN concat(pg_current_xact_id(), ' ', (extract(epoch FROM moment) * 1000000)::bigint, ' ', here, ' ', body);
    END IF;
  END IF;
  FOR n IN 1 .. cardinality(ids) LOOP
    INSERT INTO @schema@.deliveries (id, event_id, channel, destination, payload, lane, tenant, traceparent, due_at, waiting_since, created_at)
    VALUES (ids[n], event, 'handlers', destinations[n], body, lanes[n], lanes[n], traceparent, moment, moment, moment);
  END LOOP;
  RETURN '[]';
END $$;
