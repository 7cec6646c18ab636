// The SQL of a purge, which deletes the deliveries to a person, and empties the events that may be about that person.
// `libs/operations` chooses the deliveries. `incoming/purges.sql.ts` applies a purge to those that are prepared later.
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { isLatestOnly } from '../../core/delivery/handler-rows';
import { replaceOlderSql } from '../../channels/order/latest-only.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { emptyEventsSql, purgeMark } from './events.sql';

/**
 * Common table expressions that empty the events of the purged deliveries in `erased`, since the events may be about
 * the same person. Each event is emptied together with its last delivery: here, or later by clean-up.
 */
const forgetEventsSql = (schema: string): string => `caused AS MATERIALIZED (
  SELECT e.id, (SELECT d.id FROM ${schema}.deliveries d
                 WHERE d.id = ANY (e.delivery_ids) AND d.id NOT IN (SELECT id FROM erased) LIMIT 1) IS NULL AS is_last
    FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT event_id FROM erased)) AND e.type <> 'delivery_enqueued'
), emptied AS (${emptyEventsSql(schema, 'SELECT id FROM caused WHERE is_last')}
), marked AS (
  INSERT INTO ${schema}.delivery_removals (event_id, removed_at) SELECT id, ${purgeMark} FROM caused WHERE NOT is_last
)`;

/**
 * Common table expressions that purge deliveries, and list them as `erased`. Like a cancel, this replaces the older
 * deliveries of a `latestOnly` key, of which one would otherwise run. `newest_erased` lists the purged deliveries that
 * replace others.
 *
 * @param ids a query for the ids of the deliveries
 */
export const eraseSql = (schema: string, ids: string): string => `erased AS (
  DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (${ids}))
  RETURNING d.id, d.event_id, d.channel, d.ordering_key, d.ordinal, d.status
), newest_erased AS (
  SELECT DISTINCT ON (channel, ordering_key) * FROM erased
   WHERE ${isLatestOnly('erased')} AND status IN ('pending', 'failed')
   ORDER BY channel, ordering_key, ordinal DESC
), ${replaceOlderSql(schema, 'SELECT * FROM newest_erased', 'ALL', 'o.id NOT IN (SELECT id FROM erased)')},
${forgetEventsSql(schema)}`;

/**
 * Common table expressions that purge the repeats of dedupe keys, and empty their events like those of deliveries. They
 * follow {@link eraseSql}.
 *
 * Clean-up may be deleting such an event, because it has no delivery. Waiting for that could deadlock, so a locked
 * event is only marked.
 *
 * @param recipients SQL for an array of JSON values, one of which a recipient must contain
 * @param condition SQL without which nothing is purged
 */
export const eraseRepeatsSql = (
  schema: string,
  channel: string,
  recipients: string,
  condition: string,
): string => `repeat AS MATERIALIZED (
  SELECT ${schema}.purge_repeats(${channel}, recipient) AS event_id
    FROM unnest(${recipients}) recipient WHERE ${condition}
), repeated AS MATERIALIZED (
  SELECT e.id FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT event_id FROM repeat EXCEPT SELECT event_id FROM erased))
     AND e.type <> 'delivery_enqueued'
), idle AS MATERIALIZED (
  SELECT e.id FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT id FROM repeated))
     AND (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1) IS NULL
     FOR UPDATE SKIP LOCKED
), emptied_idle AS (${emptyEventsSql(schema, 'SELECT id FROM idle')}
), marked_repeated AS (
  INSERT INTO ${schema}.delivery_removals (event_id, removed_at)
  SELECT id, ${purgeMark} FROM (SELECT id FROM repeated EXCEPT SELECT id FROM idle) busy
)`;

/**
 * The statement that runs before the purge of a channel of handlers. It waits for a preparation of incoming deliveries
 * that is in progress, so that the purge sees them, and records the purge for later preparations. It also deletes the
 * recipient's schedules, and so waits for a tick that is being recorded.
 *
 * `$recipients` is an array of JSON values, one of which the recipient must contain.
 */
export const notePurgeSql = new NamedSql(
  ['token', 'channel', 'recipients'],
  (schema) =>
    `noted AS (SELECT ${schema}.purge_event_schedules($channel::text, recipient)
                      AND ${schema}.note_purge($channel::text, recipient) AS is_noted
                 FROM unnest($recipients::text::jsonb[]) recipient WHERE ${isOpen('$token')})`,
);

/** Builds the statement that runs {@link notePurgeSql} in the caller's transaction. */
export const notePurge = (schema: string): GuardedStatement =>
  new GuardedStatement(notePurgeSql.text(schema), { rows: 'SELECT is_noted FROM noted' });
