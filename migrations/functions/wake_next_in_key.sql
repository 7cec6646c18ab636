-- Wakes the next sleeping delivery of an ordering key when the one before it has ended or was deleted.
--
-- It takes another sleeper if the first is locked, because scans find the head of a key through any delivery that is
-- awake. It waits only if all are locked.
CREATE OR REPLACE FUNCTION @schema@.wake_next_in_key()
RETURNS trigger
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan
SET jit = off
SET enable_sort = off
AS $$
BEGIN
  UPDATE @schema@.deliveries d SET asleep = false WHERE d.id = (
    SELECT s.id FROM @schema@.deliveries s
     WHERE s.channel = OLD.channel AND s.ordering_key = OLD.ordering_key AND s.status IN ('pending', 'failed') AND s.asleep
     ORDER BY s.ordinal LIMIT 1 FOR UPDATE SKIP LOCKED);
  IF NOT FOUND THEN UPDATE @schema@.deliveries d SET asleep = false WHERE d.id = (
    SELECT s.id FROM @schema@.deliveries s
     WHERE s.channel = OLD.channel AND s.ordering_key = OLD.ordering_key AND s.status IN ('pending', 'failed') AND s.asleep
     ORDER BY s.ordinal LIMIT 1 FOR UPDATE); END IF;
  RETURN NULL;
END $$;
