import type { MigrationStep } from './step';

/** They run as their owner, so that a role that only reads the queue's state needs no new right. */
const asOwner = `STABLE LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off`;

/** The waitlists of `perSecondPerTenant`. They have their own table, because a step can't add an index to `deliveries`. */
export const waitlistsStep: MigrationStep = {
  version: 71,
  name: 'DeliveriesAddWaitlists1770768000000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_waitlists (
  id uuid PRIMARY KEY,
  rate_key text COLLATE "C" NOT NULL,
  delivery_id uuid NOT NULL,
  queued_at timestamptz NOT NULL,
  due_at timestamptz NOT NULL
)`,
    `CREATE INDEX delivery_waitlists_order_idx ON ${schema}.delivery_waitlists (rate_key, queued_at, id)`,
    `CREATE INDEX delivery_waitlists_last_idx ON ${schema}.delivery_waitlists (rate_key, due_at)`,
    `CREATE INDEX delivery_waitlists_due_idx ON ${schema}.delivery_waitlists (due_at)`,
    `COMMENT ON TABLE ${schema}.delivery_waitlists IS 'The deliveries that wait for perSecondPerTenant, in the order of their turns'`,
    `COMMENT ON COLUMN ${schema}.delivery_waitlists.id IS 'The id of the delivery, or a digest of its latestOnly key'`,
    `COMMENT ON COLUMN ${schema}.delivery_waitlists.rate_key IS 'The id of the rate of its handler and tenant in webhook_paces'`,
    `COMMENT ON COLUMN ${schema}.delivery_waitlists.queued_at IS 'When the delivery fell due, which is its place in the list'`,
    `COMMENT ON COLUMN ${schema}.delivery_waitlists.due_at IS 'The due time that the list has given the delivery'`,
    `COMMENT ON INDEX ${schema}.delivery_waitlists_order_idx IS 'For workers: the front of a list'`,
    `COMMENT ON INDEX ${schema}.delivery_waitlists_last_idx IS 'For workers: the last due time in a list, and for waitlists_of'`,
    `COMMENT ON INDEX ${schema}.delivery_waitlists_due_idx IS 'For workers: the lists that have stopped moving'`,

    // A role that may keep rate limits gets the same rights on the waitlists.
    `DO $grants$
DECLARE given record;
BEGIN
  FOR given IN
    SELECT DISTINCT r.privilege_type, CASE r.grantee WHEN 0 THEN 'PUBLIC' ELSE r.grantee::regrole::text END AS grantee
      FROM pg_catalog.pg_class c, pg_catalog.aclexplode(coalesce(c.relacl, pg_catalog.acldefault('r', c.relowner))) r
     WHERE c.oid = '${schema}.webhook_paces'::regclass
       AND r.grantee <> (SELECT w.relowner FROM pg_catalog.pg_class w WHERE w.oid = '${schema}.delivery_waitlists'::regclass)
  LOOP
    EXECUTE format('GRANT %s ON ${schema}.delivery_waitlists TO %s', given.privilege_type, given.grantee);
  END LOOP;
END $grants$`,

    `CREATE FUNCTION ${schema}.waitlists_of(of_handler text) RETURNS jsonb ${asOwner} AS $$
BEGIN
  RETURN (
    SELECT jsonb_build_object('tenants', count(*), 'waiting', sum(waiting), 'longest', max(waiting),
                              'overdueMs', greatest(0, date_part('epoch', now() - min(first_due)) * 1000))
      FROM (SELECT count(*) AS waiting, min(e.due_at) AS first_due
              FROM (SELECT w.rate_key, w.due_at FROM ${schema}.delivery_waitlists w
                     WHERE w.rate_key > 'tenant ' || of_handler || ' ' AND w.rate_key < 'tenant ' || of_handler || '!'
                     ORDER BY w.rate_key, w.due_at LIMIT 100000) e
             GROUP BY e.rate_key) l
    HAVING count(*) > 0);
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.waitlists_of TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.waitlists_of IS 'Sums up the first 100,000 entries in the waitlists of a handler. Null if it has none'`,

    `CREATE FUNCTION ${schema}.is_waitlisted(delivery uuid, ordering_key text, due timestamptz) RETURNS boolean ${asOwner} AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM ${schema}.delivery_waitlists w
     WHERE w.id IN (delivery, left(encode(sha256(convert_to(ordering_key, 'UTF8')), 'hex'), 32)::uuid)
       AND w.delivery_id = delivery AND w.due_at = due);
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.is_waitlisted TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.is_waitlisted IS 'Whether a delivery has its due time from the waitlist of its tenant'`,
  ],
};
