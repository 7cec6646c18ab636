import { GuardedStatement, isOpen } from '../database/guarded-statement';
import { eventDestination, reactionType } from '../delivery/handler-rows';
import { queuedEmailHandler, queuedEmailType } from '../delivery/queued-emails';
import { emptyEventsSql, purgeMark } from './clean-up.sql';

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
 * their deliveries, but clean-up deletes those earlier. No index leads to such an event, so this reads the whole table.
 * An event that still has a delivery is marked, and clean-up empties it after that one.
 *
 * $2 the hashes of the address, as a JSON list
 */
export const forgetEmailEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(`found AS MATERIALIZED (
  SELECT e.id, (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1) IS NULL AS has_ended
    FROM ${schema}.events e
   WHERE e.type IN (${emailEventTypesSql}) AND ${isOpen()}
     AND $2::text::jsonb ? coalesce(e.payload->>'toHash', e.payload->'payload'->>'toHash')
), emptied AS (${emptyEventsSql(schema, 'SELECT id FROM found WHERE has_ended')}
), marked AS (
  INSERT INTO ${schema}.delivery_removals (event_id, removed_at) SELECT id, ${purgeMark} FROM found WHERE NOT has_ended
)`);
