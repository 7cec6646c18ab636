import type { MigrationStep } from '../deliveries/step';

/** How far the time of new messages may be from the database's clock, in ms. */
const clockTolerance = 5_000;

/** Keys share this many locks, which is the default of `max_locks_per_transaction`. A power of two. */
const locks = 64;

/** A further UUID of version 7, with the time of the given one. */
const idBeside = (id: string): string =>
  `encode(substr(uuid_send(${id}), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid`;

/** Plans are kept for the session. Without these settings, one that was made for small tables would read all rows later. */
const byIndexes =
  'SET enable_seqscan = off SET enable_mergejoin = off SET plan_cache_mode = force_generic_plan SET jit = off';

/** Roles that only publish can't read or change deliveries, and must not need a new grant when a customer turns on order. */
const asOwner = 'SECURITY DEFINER SET search_path = pg_catalog, pg_temp';

/** The keys of an endpoint are next to each other in an index. The tenant counts, since another one may get the endpoint's id later. */
const keyFunction = (schema: string): string => `
CREATE FUNCTION ${schema}.webhook_order_key(tenant text, endpoint uuid, subject text) RETURNS text LANGUAGE sql STABLE AS $$
  SELECT 'subject/' || endpoint::text || '/' || left(encode(sha256(convert_to(tenant || ' ' || subject, 'UTF8')), 'hex'), 32)
$$`;

const atCommitFunction = (schema: string): string => `
CREATE FUNCTION ${schema}.webhook_order_at_commit(ids uuid[]) RETURNS void LANGUAGE plpgsql ${asOwner} AS $$
BEGIN
  -- Overrides an earlier SET CONSTRAINTS ALL IMMEDIATE.
  SET CONSTRAINTS ${schema}.webhook_take_ordinals DEFERRED;
  INSERT INTO ${schema}.webhook_unnumbered (xid, deliveries) VALUES (pg_current_xact_id(), ids);
END $$`;

/**
 * Runs during COMMIT. Its first call locks all keys of the transaction, in sorted order, and numbers all of its deliveries. The locks end
 * after the transaction has become visible, so the ordinals of a key rise in commit order.
 *
 * Ordinals start at the clock, in µs, because a snapshot of REPEATABLE READ may lack the last delivery. They never start below one that is
 * visible, because the clock may have been set back.
 */
const takeOrdinalsFunction = (schema: string): string => `
CREATE FUNCTION ${schema}.webhook_take_ordinals() RETURNS trigger LANGUAGE plpgsql ${asOwner} ${byIndexes} SET enable_hashjoin = off AS $$
DECLARE
  ids uuid[];
  now_us bigint;
BEGIN
  IF NOT EXISTS (SELECT FROM ${schema}.webhook_unnumbered u WHERE u.xid = NEW.xid AND u.id = NEW.id) THEN RETURN NULL; END IF;
  WITH taken AS (DELETE FROM ${schema}.webhook_unnumbered u WHERE u.xid = NEW.xid RETURNING u.id, u.deliveries)
  SELECT array_agg(d.id ORDER BY taken.id, d.nth) INTO ids FROM taken, unnest(taken.deliveries) WITH ORDINALITY AS d (id, nth);

  PERFORM pg_advisory_xact_lock(TG_RELID::integer, sorted.lock)
     FROM (SELECT DISTINCT hashtext(d.ordering_key) & ${locks - 1} AS lock
             FROM ${schema}.deliveries d WHERE d.id = ANY (ids) AND d.ordinal = 0 ORDER BY 1) sorted;

  now_us := extract(epoch FROM clock_timestamp()) * 1000000;
  WITH fresh AS MATERIALIZED (
    SELECT d.ordering_key, array_agg(d.id ORDER BY given.nth) AS ids
      FROM unnest(ids) WITH ORDINALITY AS given (id, nth) JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[given.id])
     WHERE d.ordinal = 0
     GROUP BY d.ordering_key
  ), begun AS MATERIALIZED (
    SELECT fresh.ids, greatest(now_us, (
             SELECT d.ordinal FROM ${schema}.deliveries d
              WHERE d.channel = 'webhooks' AND d.ordering_key = fresh.ordering_key AND (d.status IN ('pending', 'failed') OR d.blocks_key)
              ORDER BY d.ordinal DESC LIMIT 1)) AS last
      FROM fresh
  ), numbered AS MATERIALIZED (
    SELECT n.id, begun.last + n.nth AS ordinal FROM begun, unnest(begun.ids) WITH ORDINALITY AS n (id, nth)
  )
  UPDATE ${schema}.deliveries d SET ordinal = numbered.ordinal, ages_from_turn = true FROM numbered WHERE d.id = ANY (ARRAY[numbered.id]);
  RETURN NULL;
END $$`;

/**
 * Wakes the first sleeper of a key. It takes another one if that is locked, since scans find the head of a key through any delivery that
 * is awake. Only if all are locked, it waits.
 */
const wakeFunction = (schema: string): string => {
  const wakeFirst = (lock: string): string => `UPDATE ${schema}.deliveries d SET asleep = false WHERE d.id = (
    SELECT s.id FROM ${schema}.deliveries s
     WHERE s.channel = OLD.channel AND s.ordering_key = OLD.ordering_key AND s.status IN ('pending', 'failed') AND s.asleep
     ORDER BY s.ordinal LIMIT 1 ${lock})`;
  return `
CREATE FUNCTION ${schema}.wake_next_in_key() RETURNS trigger LANGUAGE plpgsql ${byIndexes} SET enable_sort = off AS $$
BEGIN
  ${wakeFirst('FOR UPDATE SKIP LOCKED')};
  IF NOT FOUND THEN ${wakeFirst('FOR UPDATE')}; END IF;
  RETURN NULL;
END $$`;
};

const insertMessages = (schema: string): string =>
  `INSERT INTO ${schema}.webhook_messages AS m (tenant, id, type, deliveries, key, subject, body)
    SELECT s.tenant, s.id, s.type, s.ids, s.key, s.subject, decode(s.body, 'base64') FROM subscribed s`;

/**
 * The function of version 5, with the same argument and answer. Deliveries of a message with a subject to an ordered endpoint get an
 * ordering key, and the answer has their number as `ordered`.
 *
 * Endpoints are looked up once for each tenant and type. Only messages with a key can conflict, so only they are sorted and checked.
 */
const publishFunction = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.webhook_publish(call jsonb) RETURNS text LANGUAGE plpgsql ${byIndexes} SET enable_hashjoin = on AS $$
DECLARE
  now_ms CONSTANT float8 := date_part('epoch', clock_timestamp()) * 1000;
  wanted uuid[];
  stored uuid[];
  queued bigint;
  in_order uuid[];
  taken json;
BEGIN
  IF abs((call->>'at')::float8 - now_ms) > ${clockTolerance} THEN RETURN json_build_object('now', now_ms); END IF;

  WITH given AS MATERIALIZED (
    SELECT * FROM ROWS FROM (jsonb_to_recordset(call->'messages') AS (id uuid, tenant text, type text, key text, subject text, body text))
             WITH ORDINALITY AS m (id, tenant, type, key, subject, body, nth)
  ), audience AS MATERIALIZED (
    SELECT m.tenant, m.type, e.lanes, e.ordered
      FROM (SELECT DISTINCT tenant, type FROM given) m
      JOIN LATERAL (SELECT array_agg(e.id::text ORDER BY e.id) AS lanes, array_agg(e.id::text) FILTER (WHERE e.ordered) AS ordered
                      FROM ${schema}.webhook_endpoints e
                     WHERE e.tenant = m.tenant
                       AND (m.type = ANY (e.event_types) OR EXISTS (
                             SELECT FROM unnest(e.event_types) t WHERE right(t, 1) = '*' AND starts_with(m.type, left(t, -1))))) e
        ON e.lanes IS NOT NULL
  ), subscribed AS MATERIALIZED (
    SELECT m.*, a.lanes, a.ordered,
           CASE WHEN cardinality(a.lanes) = 1 THEN ARRAY[m.id]
                ELSE m.id || ARRAY (SELECT ${idBeside('m.id')} FROM generate_series(2, cardinality(a.lanes))) END AS ids
      FROM given m JOIN audience a USING (tenant, type)
  ), keyed AS (
    ${insertMessages(schema)} WHERE s.key IS NOT NULL ORDER BY s.tenant COLLATE "C", s.key COLLATE "C", s.id
    ON CONFLICT DO NOTHING
    RETURNING m.id
  ), unkeyed AS (
    ${insertMessages(schema)} WHERE s.key IS NULL
    RETURNING m.id
  ), message AS (
    SELECT id FROM keyed UNION ALL SELECT id FROM unkeyed
  ), planned AS MATERIALIZED (
    SELECT p.tenant, p.message, p.nth, p.id, p.lane,
           CASE WHEN p.lane = ANY (p.ordered) THEN ${schema}.webhook_order_key(p.tenant, p.lane::uuid, p.subject) END AS ordering_key
      FROM (SELECT s.tenant, s.id AS message, s.nth, s.subject, s.ordered, unnest(s.ids) AS id, unnest(s.lanes) AS lane
              FROM subscribed s
             WHERE (SELECT count(*) FROM message) = (SELECT count(*) FROM subscribed)) p
  ), event AS (
    INSERT INTO ${schema}.events (id, type, payload, delivery_ids, occurred_at)
    SELECT (call->>'event')::uuid, 'delivery_enqueued', '{"channel": "webhooks"}', array_agg(p.id), clock_timestamp()
      FROM planned p HAVING count(*) > 0
  ), delivery AS (
    INSERT INTO ${schema}.deliveries
           (id, event_id, channel, destination, payload, ordering_key, ordinal, lane, tenant, traceparent, due_at, waiting_since, created_at)
    SELECT p.id, (call->>'event')::uuid, 'webhooks', 'endpoint ' || p.lane, jsonb_build_object('message', p.message), p.ordering_key,
           CASE WHEN p.ordering_key IS NOT NULL THEN 0 END, p.lane, p.tenant, call->>'traceparent', p.at, p.at, p.at
      FROM (SELECT *, clock_timestamp() AS at FROM planned) p
  )
  SELECT ARRAY (SELECT id FROM subscribed), ARRAY (SELECT id FROM message), (SELECT count(*) FROM planned),
         ARRAY (SELECT id FROM planned WHERE ordering_key IS NOT NULL ORDER BY nth)
    INTO wanted, stored, queued, in_order;
  IF cardinality(stored) = cardinality(wanted) THEN
    IF cardinality(in_order) > 0 THEN PERFORM ${schema}.webhook_order_at_commit(in_order); END IF;
    RETURN json_build_object('now', now_ms, 'stored', stored, 'deliveries', queued, 'ordered', cardinality(in_order));
  END IF;

  -- Takes back what was stored. Also deletes holders that 1.0.0-rc.1 committed without their deliveries, and that were never sent.
  DELETE FROM ${schema}.webhook_messages m
   USING jsonb_to_recordset(call->'messages') AS n (id uuid, tenant text)
   WHERE m.tenant = n.tenant AND m.id = n.id AND n.id IN (SELECT unnest(stored));
  DELETE FROM ${schema}.webhook_messages m
   USING jsonb_to_recordset(call->'messages') AS n (tenant text, key text)
   WHERE m.tenant = n.tenant AND m.key = n.key AND m.outcomes = '{}'
     AND NOT EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.id = ANY (m.deliveries));

  -- A body that is several times as long has other content. It is left out, so that the size of the answer follows that of the call.
  SELECT coalesce(json_agg(json_build_object('id', n.id, 'holder', m.id, 'type', m.type,
           'body', CASE WHEN octet_length(m.body) <= 4 * octet_length(n.body) + 1024 THEN encode(m.body, 'base64') END)), '[]')
    INTO taken
    FROM jsonb_to_recordset(call->'messages') AS n (id uuid, tenant text, key text, body text)
    JOIN ${schema}.webhook_messages m ON m.tenant = n.tenant AND m.key = n.key
   WHERE n.id IN (SELECT unnest(wanted));
  RETURN json_build_object('now', now_ms, 'taken', taken);
END $$`;

/** Messages in order per subject. `libs/webhooks/src/order/README.md` explains the design. */
export const orderStep: MigrationStep = {
  version: 13,
  name: 'DeliveriesOrderWebhooks1765756800000',
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD ages_from_turn boolean, ADD asleep boolean`,
    `COMMENT ON COLUMN ${schema}.deliveries.ages_from_turn IS 'Its maxAge starts with its first attempt, so it does not expire behind other deliveries of its ordering key'`,
    `COMMENT ON COLUMN ${schema}.deliveries.asleep IS 'True: it waits behind a delivery that has failed or is retried much later, and scans skip it. False: its end wakes the next one of its ordering key'`,

    // No release before this one reads the index.
    `DROP INDEX ${schema}.deliveries_ready_keys_idx`,
    `CREATE INDEX deliveries_ready_keys_idx ON ${schema}.deliveries (channel, tenant, lane, ordering_key)
  WHERE ordering_key IS NOT NULL AND (status || '' = 'pending' AND due_at <= coalesce(ready_at, created_at) AND asleep IS NOT TRUE OR blocks_key)`,
    `COMMENT ON INDEX ${schema}.deliveries_ready_keys_idx IS 'For claims of ordered deliveries: the tenants, lanes and keys in which something is due and awake, or a cancelled delivery has to be released'`,

    wakeFunction(schema).trimStart(),
    `CREATE TRIGGER wake_after_end AFTER UPDATE OF status, ordering_key ON ${schema}.deliveries FOR EACH ROW
  WHEN (NOT OLD.asleep AND (NEW.status = 'succeeded' OR NEW.status = 'cancelled' OR NEW.ordering_key IS NULL))
  EXECUTE FUNCTION ${schema}.wake_next_in_key()`,
    `CREATE TRIGGER wake_after_delete AFTER DELETE ON ${schema}.deliveries FOR EACH ROW
  WHEN (NOT OLD.asleep AND (OLD.status = 'pending' OR OLD.status = 'failed')) EXECUTE FUNCTION ${schema}.wake_next_in_key()`,

    `CREATE TABLE ${schema}.webhook_unnumbered (
  xid xid8 NOT NULL,
  id bigint GENERATED ALWAYS AS IDENTITY,
  deliveries uuid[] NOT NULL,
  PRIMARY KEY (xid, id)
)`,
    `COMMENT ON TABLE ${schema}.webhook_unnumbered IS 'Deliveries to ordered endpoints that get their ordinals when their transaction commits. No row outlasts its transaction, and only its owner needs rights'`,

    keyFunction(schema).trimStart(),
    `COMMENT ON FUNCTION ${schema}.webhook_order_key IS 'The ordering key of a subject at an endpoint. It contains only a digest of the subject'`,
    takeOrdinalsFunction(schema).trimStart(),
    `CREATE CONSTRAINT TRIGGER webhook_take_ordinals AFTER INSERT ON ${schema}.webhook_unnumbered
  DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ${schema}.webhook_take_ordinals()`,
    `REVOKE ALL ON FUNCTION ${schema}.webhook_take_ordinals FROM PUBLIC`,
    atCommitFunction(schema).trimStart(),
    `COMMENT ON FUNCTION ${schema}.webhook_order_at_commit IS 'Numbers these new deliveries, whose ordinal is 0, when the transaction commits'`,
    publishFunction(schema).trimStart(),
  ],
};
