import { hasPrefix, noValuePrefix, prefixesSql, settings } from './0073-purge-keys';
import { caller } from './callers.sql';
import type { MigrationStep } from './step';

/** Replaces `was_purged`. If the statistics called the table empty, its `max` read the whole index of times. */
export const purgeLookupsStep: MigrationStep = {
  version: 75,
  name: 'DeliveriesFindLaterPurges1771113600000',
  up: (schema) => [
    `CREATE OR REPLACE FUNCTION ${schema}.was_purged(of_channel text, person jsonb, since timestamptz) RETURNS boolean STRICT
LANGUAGE plpgsql SECURITY DEFINER ${settings} SET enable_sort = off AS $$
DECLARE hashed jsonb;
BEGIN
  IF NOT has_table_privilege(${caller}, '${schema}.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  PERFORM FROM ${schema}.delivery_purges m WHERE m.purged_at >= since ORDER BY m.purged_at LIMIT 1;
  IF NOT FOUND THEN RETURN false; END IF;
  hashed := ${schema}.hashed_recipient(person);
  -- OFFSET keeps the planner from using the index of times.
  RETURN EXISTS (
    SELECT FROM (${prefixesSql('hashed')} UNION ALL SELECT ${noValuePrefix}) k
     CROSS JOIN LATERAL (SELECT m.* FROM ${schema}.delivery_purges m WHERE ${hasPrefix} OFFSET 0) p
     WHERE p.channel = of_channel AND p.purged_at >= since AND hashed @> p.recipient);
END $$`,
  ],
};
