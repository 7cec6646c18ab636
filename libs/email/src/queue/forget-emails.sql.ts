import {
  emptyEventsSql,
  eventDestination,
  GuardedStatement,
  isOpen,
  purgeMark,
  queuedEmailHandler,
  queuedEmailType,
  reactionType,
} from '../../../queue/src';

/** The types of a queued email's event and of its reactions, as an SQL list. */
const emailEventTypesSql = [
  queuedEmailType,
  ...(['emailSent', 'gaveUp'] as const).map((trigger) =>
    reactionType(trigger, eventDestination(queuedEmailHandler, queuedEmailType)),
  ),
]
  .map((type) => `'${type}'`)
  .join(', ');

/**
 * Empties the events of the queued emails to an address, and those of their reactions. A purge finds events through
 * their deliveries, but clean-up deletes those earlier. An event that still has a delivery is marked, and is emptied
 * after that one. Run it before the purge, which deletes the subjects that lead to the reactions.
 *
 * $2 the subjects of the address, as a JSON list
 */
export const forgetEmailEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(`emails AS MATERIALIZED (
  SELECT s.event_id FROM jsonb_array_elements_text($2::text::jsonb) AS given (name) CROSS JOIN LATERAL (
    SELECT s.event_id FROM ${schema}.delivery_subjects s
     WHERE s.name = given.name COLLATE "C" ORDER BY s.event_id OFFSET 0) s
   WHERE ${isOpen()}
), related AS MATERIALIZED (
  SELECT event_id FROM emails
   UNION
  SELECT c.event_id FROM emails CROSS JOIN LATERAL (
    SELECT c.event_id FROM ${schema}.delivery_causes c WHERE c.cause_event_id = emails.event_id OFFSET 0) c
), found AS MATERIALIZED (
  SELECT e.id, (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1) IS NULL AS has_ended
    FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT event_id FROM related)) AND e.type IN (${emailEventTypesSql})
), emptied AS (${emptyEventsSql(schema, 'SELECT id FROM found WHERE has_ended')}
), marked AS (
  INSERT INTO ${schema}.delivery_removals (event_id, removed_at) SELECT id, ${purgeMark} FROM found WHERE NOT has_ended
)`);
