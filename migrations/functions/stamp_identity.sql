-- Keeps database_identity.written_by equal to the xmin of its row.
--
-- That tells an upgrade in place from a restore.
CREATE OR REPLACE FUNCTION @schema@.stamp_identity()
RETURNS trigger
LANGUAGE plpgsql
AS $$
BEGIN
  NEW.written_by := pg_catalog.pg_current_xact_id();
  RETURN NEW;
END $$;
