import type { MigrationStep } from './step';

/** SQL for a row of `delivery_handlers`: its deliveries always begin as incoming ones, and later events must not overtake them. */
const feedsBacklog = `(h.subscribed OR starts_with(h.type, 'gave_up:') IS TRUE)`;

/** Keeps the other events of a handler behind its reactions that are not prepared yet. */
export const reactionOrderStep: MigrationStep = {
  version: 37,
  name: 'DeliveriesOrderReactions1767830400000',
  up: (schema) => [
    `CREATE OR REPLACE FUNCTION ${schema}.note_backlogs() RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE handler record;
BEGIN
  FOR handler IN
    SELECT h.channel, h.name, bool_or${feedsBacklog} OR (
        SELECT true FROM ${schema}.deliveries i
         WHERE i.channel = h.channel || '.incoming' AND i.ordering_key = h.name AND i.status = 'pending' ORDER BY i.ordinal LIMIT 1) IS TRUE AS may_have_backlog
      FROM ${schema}.delivery_handlers h WHERE ${feedsBacklog} OR h.may_have_backlog GROUP BY h.channel, h.name
  LOOP
    UPDATE ${schema}.delivery_handlers SET may_have_backlog = handler.may_have_backlog WHERE ctid = ANY (ARRAY (
      SELECT h.ctid FROM ${schema}.delivery_handlers h
       WHERE h.channel = handler.channel AND h.name = handler.name AND h.may_have_backlog <> handler.may_have_backlog FOR UPDATE SKIP LOCKED));
  END LOOP;
END $$`,
    `COMMENT ON FUNCTION ${schema}.note_backlogs IS 'Updates may_have_backlog, which handlers of gaveUp always have. Processes call it with each report'`,
  ],
};
