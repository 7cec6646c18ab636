// A replay must find the purges that match a recipient without reading all others. A step can't add an index to a table
// that grows, so the primary key serves as one: the id of a purge begins with the hash of one of its values. A recipient
// that contains the purge has that value too, so one range for each of the recipient's values finds all candidates.
import { caller } from './callers.sql';
import type { MigrationStep } from './step';

/** Plans are cached, and one that was made while the table was small would read all of it later. */
export const settings =
  'SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off';

/** The prefix of a purge that has no values, and so could match any recipient. */
export const noValuePrefix = `repeat('0', 16)`;

/** Selects the `prefix` of ids for each value in a result of `hashed_recipient`. */
export const prefixesSql = (hashed: string): string =>
  `SELECT left(encode(sha256(convert_to(leaf::text, 'UTF8')), 'hex'), 16) AS prefix
     FROM jsonb_path_query(${hashed}, 'strict $.** ? (@.type() == "string")') leaf`;

/** SQL condition: the id of the purge `m` begins with `k.prefix`. */
export const hasPrefix = `m.id BETWEEN (k.prefix || repeat('0', 16))::uuid AND (k.prefix || repeat('f', 16))::uuid`;

/**
 * Gives new purges such ids. It is a trigger, so that it also applies to a purge that has waited for this step's lock.
 * It prefers the value with the fewest purges, because all may share one, such as `type: 'user'`.
 */
export const purgeKeysStep: MigrationStep = {
  version: 73,
  name: 'DeliveriesKeyPurges1770940800000',
  locks: { delivery_purges: 'SHARE ROW EXCLUSIVE' },
  up: (schema) => [
    `CREATE FUNCTION ${schema}.key_purge() RETURNS trigger LANGUAGE plpgsql ${settings} AS $$
DECLARE chosen text;
BEGIN
  SELECT k.prefix INTO chosen FROM (${prefixesSql('NEW.recipient')}) k
   ORDER BY (SELECT count(*) FROM (SELECT FROM ${schema}.delivery_purges m WHERE ${hasPrefix} LIMIT 100) taken), k.prefix LIMIT 1;
  NEW.id := coalesce(chosen, ${noValuePrefix}) || right(replace(NEW.id::text, '-', ''), 16);
  RETURN NEW;
END $$`,
    `COMMENT ON FUNCTION ${schema}.key_purge IS 'Begins the id of a purge with the hash of one of its values, by which was_purged finds it'`,
    `CREATE TRIGGER key_purge BEFORE INSERT OR UPDATE OF recipient ON ${schema}.delivery_purges
FOR EACH ROW EXECUTE FUNCTION ${schema}.key_purge()`,

    `CREATE FUNCTION ${schema}.was_purged(of_channel text, person jsonb, since timestamptz) RETURNS boolean STRICT
LANGUAGE plpgsql SECURITY DEFINER ${settings} AS $$
DECLARE hashed jsonb;
BEGIN
  IF NOT has_table_privilege(${caller}, '${schema}.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  IF ((SELECT max(m.purged_at) FROM ${schema}.delivery_purges m) >= since) IS NOT TRUE THEN RETURN false; END IF;
  hashed := ${schema}.hashed_recipient(person);
  -- OFFSET keeps the planner from using the index of times.
  RETURN EXISTS (
    SELECT FROM (${prefixesSql('hashed')} UNION ALL SELECT ${noValuePrefix}) k
     CROSS JOIN LATERAL (SELECT m.* FROM ${schema}.delivery_purges m WHERE ${hasPrefix} OFFSET 0) p
     WHERE p.channel = of_channel AND p.purged_at >= since AND hashed @> p.recipient);
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.was_purged TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.was_purged IS 'Whether a purge of a channel has matched this recipient at or after a time'`,
  ],
};

/** Gives the stored purges such ids, through the trigger. It reads them all, so it must stay a step without table locks. */
export const oldPurgesStep: MigrationStep = {
  version: 74,
  name: 'DeliveriesKeyOldPurges1771027200000',
  up: (schema) => [`UPDATE ${schema}.delivery_purges SET recipient = recipient`],
};
