-- Records an event, unless its key exists or the quota is used up. Returns inserted, duplicate, conflict, full, unknown
-- (no such namespace) or busy (other transactions locked all free counters for ten seconds, or made changes that this
-- one cannot see). The transaction always stays usable.
--
-- It never waits for the lock of a counter, which could cause a deadlock. Each connection starts at a different
-- counter, so transactions rarely compete for one.
--
-- Under READ COMMITTED, taking a counter can't fail, so it happens outside the block that catches errors. Each such
-- block is a subtransaction, and a row that several of them have locked needs a multixact with all of them. The INSERT
-- still needs the block, because it may wait for another transaction with the same key.
CREATE OR REPLACE FUNCTION @schema@.webhook_enqueue(
  target text, target_channel text, event_key text, content text, message uuid, event uuid, sealed jsonb,
  lifetime float8, OUT outcome text, OUT message_id uuid
)
RETURNS record
LANGUAGE plpgsql
SET lock_timeout = '10s'
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
  sees_commits CONSTANT boolean := current_setting('transaction_isolation') = 'read committed';
  give_up_at CONSTANT timestamptz := clock_timestamp() + current_setting('lock_timeout')::interval;
  free smallint;
  counted boolean;
  stale boolean := false;
  first_locked boolean := false;
  surplus bigint;
BEGIN
  <<attempt>>
  LOOP
    SELECT d.id, CASE WHEN d.dedupe_digest = content THEN 'duplicate' ELSE 'conflict' END INTO message_id, outcome
      FROM @schema@.deliveries d WHERE d.channel = target_channel AND d.dedupe_key = event_key;
    IF FOUND THEN RETURN; END IF;

    FOR free IN
      SELECT p.place FROM @schema@.webhook_places p WHERE p.namespace = target AND p.used < p.room
       ORDER BY (p.place + pg_backend_pid()) % 32
    LOOP
      counted := false;
      IF sees_commits THEN
        PERFORM FROM @schema@.webhook_places p
          WHERE p.namespace = target AND p.place = free AND p.used < p.room FOR UPDATE SKIP LOCKED;
        CONTINUE WHEN NOT FOUND;
        UPDATE @schema@.webhook_places p SET used = p.used + 1 WHERE p.namespace = target AND p.place = free;
      END IF;
      BEGIN
        IF NOT sees_commits THEN
          PERFORM FROM @schema@.webhook_places p
            WHERE p.namespace = target AND p.place = free AND p.used < p.room FOR UPDATE SKIP LOCKED;
          CONTINUE WHEN NOT FOUND;
          UPDATE @schema@.webhook_places p SET used = p.used + 1 WHERE p.namespace = target AND p.place = free;
        END IF;
        counted := true;
        INSERT INTO @schema@.deliveries
               (id, event_id, channel, destination, lane, payload, due_at, deadline, dedupe_key, dedupe_digest, created_at)
        SELECT message, event, target_channel, target, target, sealed, t, t + lifetime * interval '1 ms', event_key, content, t
          FROM clock_timestamp() t
        ON CONFLICT (channel, dedupe_key) WHERE dedupe_key IS NOT NULL DO NOTHING;
        IF NOT FOUND THEN
          UPDATE @schema@.webhook_places p SET used = p.used - 1 WHERE p.namespace = target AND p.place = free;
          CONTINUE attempt;
        END IF;
        INSERT INTO @schema@.events (id, type, payload, delivery_ids, occurred_at)
        VALUES (event, 'delivery_enqueued', jsonb_build_object('channel', target_channel), ARRAY[message], clock_timestamp());
        outcome := 'inserted';
        message_id := message;
        RETURN;
      EXCEPTION
        WHEN serialization_failure OR deadlock_detected OR lock_not_available THEN
          outcome := 'busy';
          IF sees_commits THEN UPDATE @schema@.webhook_places p SET used = p.used - 1 WHERE p.namespace = target AND p.place = free; END IF;
          IF counted THEN RETURN; END IF;
          stale := true;
      END;
    END LOOP;

    IF NOT FOUND THEN
      -- Full, unless events were deleted by hand. That is corrected in the first counter, whose lock keeps others from doing it too.
      SELECT sum(p.used) - (SELECT count(*) FROM @schema@.deliveries d WHERE d.channel = target_channel) INTO surplus
        FROM @schema@.webhook_places p WHERE p.namespace = target;
      outcome := CASE WHEN surplus IS NULL THEN 'unknown' WHEN surplus <= 0 THEN 'full' END;
      IF outcome IS NOT NULL THEN RETURN; END IF;
      IF first_locked THEN
        UPDATE @schema@.webhook_places p SET used = p.used - least(p.used, surplus) WHERE p.namespace = target AND p.place = 0;
        CONTINUE;
      END IF;
      BEGIN
        PERFORM FROM @schema@.webhook_places p WHERE p.namespace = target AND p.place = 0 FOR UPDATE SKIP LOCKED;
        first_locked := FOUND;
        CONTINUE WHEN FOUND;
      EXCEPTION WHEN serialization_failure THEN
        stale := true;
      END;
    END IF;

    outcome := 'busy';
    IF stale OR clock_timestamp() > give_up_at THEN RETURN; END IF;
    PERFORM pg_sleep(0.01);
  END LOOP;
END $$;
