-- webhook_publish, called by a handler.
CREATE OR REPLACE FUNCTION @schema@.webhook_publish_caused(call jsonb)
RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
  RETURN @schema@.record_story(@schema@.webhook_publish(call), NULL, '{' || (call->>'event') || '}', call->'cause'->>'eventId', call->'cause'->>'id');
END $$;
