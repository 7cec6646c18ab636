-- Adds the triggers and the distributed table that make commits atomic on Citus. Call it again if Citus or its first
-- worker came after the migration.
--
-- Only the coordinator can distribute a table. The table has its own schema, because Citus would copy that of a queue
-- to every node. The settings are restored for the migrations that follow in the transaction.
CREATE OR REPLACE FUNCTION @schema@.prepare_for_citus()
RETURNS void
LANGUAGE plpgsql
SET lock_timeout = '500ms'
AS $$
DECLARE name text;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus') THEN RETURN; END IF;
  IF (SELECT groupid FROM pg_dist_local_group) = 0 AND EXISTS (SELECT FROM pg_dist_node WHERE groupid <> 0)
     AND NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('nest_deliveries_citus.two_phase_commit')) THEN
    DECLARE
      wanted CONSTANT jsonb := '{"citus.enable_ddl_propagation": "off", "citus.use_citus_managed_tables": "off",
        "citus.enable_schema_based_sharding": "off", "citus.shard_replication_factor": "1"}';
      earlier CONSTANT jsonb := (SELECT jsonb_object_agg(key, current_setting(key, true)) FROM jsonb_each_text(wanted));
    BEGIN
      PERFORM set_config(key, value, true) FROM jsonb_each_text(wanted) WHERE earlier->>key IS NOT NULL;
      CREATE SCHEMA IF NOT EXISTS nest_deliveries_citus;
      CREATE TABLE IF NOT EXISTS nest_deliveries_citus.two_phase_commit (id integer PRIMARY KEY CHECK (false));
      GRANT USAGE ON SCHEMA nest_deliveries_citus TO PUBLIC;
      GRANT INSERT ON nest_deliveries_citus.two_phase_commit TO PUBLIC;
      PERFORM set_config('citus.enable_ddl_propagation', 'on', true);
      PERFORM create_distributed_table('nest_deliveries_citus.two_phase_commit', 'id', colocate_with => 'none', shard_count => 1);
      PERFORM set_config(key, value, true) FROM jsonb_each_text(earlier) WHERE value IS NOT NULL;
    EXCEPTION WHEN OTHERS THEN
      RAISE WARNING 'The distributed table nest_deliveries_citus.two_phase_commit was not created: %', SQLERRM;
    END;
  END IF;
  FOREACH name IN ARRAY '{webhook_receipts,webhook_messages,events,deliveries}'::text[] LOOP
    EXECUTE format($trigger$CREATE OR REPLACE TRIGGER commit_in_two_phases BEFORE INSERT OR UPDATE OR DELETE ON @schema@.%I
      WHEN (current_setting('deliveries.two_phases', true) IS DISTINCT FROM 'on' AND current_setting('deliveries.session', true) IS DISTINCT FROM 'own')
      EXECUTE FUNCTION @schema@.commit_in_two_phases()$trigger$, name);
  END LOOP;
END $$;
