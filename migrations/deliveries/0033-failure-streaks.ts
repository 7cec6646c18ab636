import type { MigrationStep } from './step';

/** They run as their owner, so that no role needs a new right. */
const asOwner = `LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off`;

const statusOf = (schema: string): string => `(SELECT d.status FROM ${schema}.deliveries d WHERE d.id = s.delivery_id)`;

/**
 * A replaced delivery passes its failures on to the one that replaces it. A trigger does that for every statement that replaces, also those
 * of 1.1.0. A streak counts only while its delivery is unfinished, so a success writes nothing.
 */
export const failureStreaksStep: MigrationStep = {
  version: 33,
  name: 'DeliveriesKeepFailureStreaks1767484800000',
  locks: { delivery_attempts: 'SHARE ROW EXCLUSIVE' },
  up: (schema) => [
    // A foreign key would make a claim wait for the lock of the newer delivery.
    `CREATE TABLE ${schema}.delivery_streaks (
  delivery_id uuid PRIMARY KEY,
  channel text COLLATE "C" NOT NULL,
  since timestamptz NOT NULL,
  failures integer NOT NULL,
  has_given_up boolean NOT NULL,
  error text NOT NULL,
  place text
)`,
    `CREATE INDEX delivery_streaks_channel_idx ON ${schema}.delivery_streaks (channel)`,
    `COMMENT ON TABLE ${schema}.delivery_streaks IS 'The failed attempts of the deliveries that this one has replaced, since the last success of their latestOnly key. Only its owner needs rights'`,
    `COMMENT ON COLUMN ${schema}.delivery_streaks.since IS 'waiting_since of the first delivery that failed'`,

    `CREATE FUNCTION ${schema}.pass_on_failures() RETURNS trigger ${asOwner} AS $$
BEGIN
  IF NEW.number = 1 AND NOT EXISTS (SELECT FROM ${schema}.delivery_streaks s WHERE s.delivery_id = NEW.delivery_id) THEN RETURN NULL; END IF;
  WITH inherited AS (
    DELETE FROM ${schema}.delivery_streaks s WHERE s.delivery_id = NEW.delivery_id RETURNING s.*
  ), failure AS (
    SELECT 0 AS number, channel, since, failures, has_given_up, error, place FROM inherited
     UNION ALL
    SELECT a.number, d.channel, d.waiting_since, 1, a.outcome = 'failed', a.error, a.place
      FROM ${schema}.deliveries d JOIN ${schema}.delivery_attempts a ON a.delivery_id = d.id
     WHERE d.id = NEW.delivery_id AND a.outcome IN ('retried', 'failed', 'crashed') AND a.error <> 'shutdown'
  )
  INSERT INTO ${schema}.delivery_streaks (delivery_id, channel, since, failures, has_given_up, error, place)
  SELECT right(NEW.error, 36)::uuid, channel, min(since) OVER (), sum(failures) OVER (), bool_or(has_given_up) OVER (), error, place
    FROM failure WHERE NEW.error ~ ':[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' ORDER BY number DESC LIMIT 1
  ON CONFLICT DO NOTHING;
  RETURN NULL;
END $$`,
    `COMMENT ON FUNCTION ${schema}.pass_on_failures IS 'Moves the streak of a replaced delivery to the newer one, and adds its failed attempts'`,
    `REVOKE EXECUTE ON FUNCTION ${schema}.pass_on_failures FROM PUBLIC`,
    `CREATE TRIGGER pass_on_failures AFTER INSERT ON ${schema}.delivery_attempts
  FOR EACH ROW WHEN (NEW.outcome = 'skipped' AND starts_with(NEW.error, 'replaced_by:')) EXECUTE FUNCTION ${schema}.pass_on_failures()`,

    `CREATE FUNCTION ${schema}.failure_streaks(of_channel text, most integer) RETURNS SETOF ${schema}.delivery_streaks STABLE ROWS 10 ${asOwner} AS $$
BEGIN
  IF NOT has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '${schema}.deliveries', 'SELECT') THEN RETURN; END IF;
  RETURN QUERY SELECT s.* FROM ${schema}.delivery_streaks s WHERE s.channel = of_channel AND ${statusOf(schema)} = 'pending' LIMIT most;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.failure_streaks TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.failure_streaks IS 'The streaks of pending deliveries, for roles that may read deliveries'`,

    `CREATE FUNCTION ${schema}.drop_ended_streaks(most integer) RETURNS integer ${asOwner} AS $$
DECLARE dropped integer;
BEGIN
  DELETE FROM ${schema}.delivery_streaks WHERE delivery_id = ANY (ARRAY (
    SELECT s.delivery_id FROM ${schema}.delivery_streaks s WHERE (${statusOf(schema)} IN ('pending', 'failed')) IS NOT TRUE
     LIMIT most FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS dropped = ROW_COUNT;
  RETURN dropped;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.drop_ended_streaks TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.drop_ended_streaks IS 'For clean-up: deletes the streaks of deliveries that have succeeded, or were cancelled or deleted'`,
  ],
};
