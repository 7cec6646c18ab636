-- Begins the id of a purge with the hash of one of its values, by which was_purged finds it.
--
-- The primary key thereby serves as an index of values. It prefers the value with the fewest purges, because all may
-- share one, such as type: 'user'. A purge without values begins with zeros.
CREATE OR REPLACE FUNCTION @schema@.key_purge()
RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE chosen text;
BEGIN
  SELECT k.prefix INTO chosen FROM (SELECT left(encode(sha256(convert_to(leaf::text, 'UTF8')), 'hex'), 16) AS prefix
     FROM jsonb_path_query(NEW.recipient, 'strict $.** ? (@.type() == "string")') leaf) k
   ORDER BY (SELECT count(*) FROM (SELECT FROM @schema@.delivery_purges m WHERE m.id BETWEEN (k.prefix || repeat('0', 16))::uuid AND (k.prefix || repeat('f', 16))::uuid LIMIT 100) taken), k.prefix LIMIT 1;
  NEW.id := coalesce(chosen, repeat('0', 16)) || right(replace(NEW.id::text, '-', ''), 16);
  RETURN NEW;
END $$;
