-- The ordering key of a subject at an endpoint. It contains only a digest of the subject.
--
-- The keys of an endpoint are next to each other in an index. The tenant counts, because another one may get the
-- endpoint's id later.
CREATE OR REPLACE FUNCTION @schema@.webhook_order_key(tenant text, endpoint uuid, subject text)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT 'subject/' || endpoint::text || '/' || left(encode(sha256(convert_to(tenant || ' ' || subject, 'UTF8')), 'hex'), 32)
$$;
