import type { MigrationStep } from './step';

/**
 * Lets every role call the functions for repeats, also where the owner revokes `EXECUTE` by default. They replace
 * statements that needed only a right on `deliveries`, and each checks that its caller has this right. Version 62 could
 * find only the roles that are named in the table's grants, and so missed those with `pg_read_all_data`.
 */
export const publicRepeatsStep: MigrationStep = {
  version: 63,
  name: 'DeliveriesOpenRepeatsToReaders1770076800000',
  up: (schema) => [
    `DO $grants$
DECLARE called regprocedure;
BEGIN
  -- A grant on the function of another owner would fail the migration.
  FOR called IN
    SELECT p.oid FROM pg_catalog.pg_proc p
     WHERE p.pronamespace = '${schema}'::regnamespace AND p.proname IN ('repeats_of', 'record_repeats', 'purge_repeats')
       AND NOT pg_catalog.has_function_privilege('public', p.oid, 'EXECUTE') AND pg_catalog.pg_has_role(p.proowner, 'USAGE')
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', called);
  END LOOP;
END $grants$`,
  ],
};
