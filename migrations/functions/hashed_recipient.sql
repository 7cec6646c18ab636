-- Replaces each key and value by its SHA-256. One result contains another exactly if the recipients do.
CREATE OR REPLACE FUNCTION @schema@.hashed_recipient(part jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET jit = off
AS $$
BEGIN
  IF jsonb_typeof(part) = 'object' THEN
    RETURN (SELECT coalesce(jsonb_object_agg(encode(sha256(convert_to(key, 'UTF8')), 'base64'), @schema@.hashed_recipient(value)), '{}') FROM jsonb_each(part));
  ELSIF jsonb_typeof(part) = 'array' THEN
    RETURN (SELECT coalesce(jsonb_agg(@schema@.hashed_recipient(value)), '[]') FROM jsonb_array_elements(part));
  END IF;
  RETURN to_jsonb(encode(sha256(convert_to(part::text, 'UTF8')), 'base64'));
END $$;
