-- Makes Citus commit this transaction in two phases if it also writes to another node.
--
-- Citus does not count ordinary tables when it chooses how to commit, so the rows of the queue could be lost after
-- another node has committed. An empty insert into a distributed table makes it use two phases.
CREATE OR REPLACE FUNCTION @schema@.commit_in_two_phases()
RETURNS trigger
LANGUAGE plpgsql
AS $$
BEGIN
  IF pg_catalog.to_regclass('nest_deliveries_citus.two_phase_commit') IS NOT NULL THEN
    INSERT INTO nest_deliveries_citus.two_phase_commit SELECT n FROM pg_catalog.generate_series(1, 0) n;
    PERFORM pg_catalog.set_config('deliveries.two_phases', 'on', true);
  END IF;
  RETURN NULL;
END $$;
