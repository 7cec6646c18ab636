import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { maxNameLength } from '../story/names';
import { anyId } from './columns';

/** The parameters of {@link insertQuery}, which follow those of the caller's query. */
export const insertQueryParameters = [
  'token',
  'eventId',
  'channel',
  'maxDestinationLength',
  'maxPayloadBytes',
  'maxRecipientBytes',
  'maxLaneLength',
  'traceparent',
] as const;

/**
 * Inserts the deliveries that the caller's query produces, and adds their ids to their event, in one statement.
 *
 * - `absent` provides the columns that the query may omit: each name refers to the query's own column if it has one,
 *   otherwise to the column of `absent`.
 * - The query runs once. If any row is invalid, nothing is inserted.
 * - Ids are UUIDs of version 7 (RFC 9562, section 5.7): 48 bits of milliseconds over a random UUID, and the version.
 *   PostgreSQL has a function for them only from version 18 on.
 *
 * @param queryParameterCount number of parameters of `query`
 */
export const insertQuery = (
  schema: string,
  query: string,
  queryParameterCount: number,
  hasAccounts: boolean,
): GuardedStatement => {
  // `numberParameters` would also change the caller's SQL.
  const parameter = (name: (typeof insertQueryParameters)[number]): string =>
    `$${queryParameterCount + insertQueryParameters.indexOf(name) + 1}::text`;
  const token = parameter('token');
  const eventId = parameter('eventId');
  const parts = `
source AS MATERIALIZED (
  SELECT d.destination::text AS destination, d.payload::jsonb AS payload, d.recipient::jsonb AS recipient,
         coalesce(d.lane::text, '') AS lane, coalesce(d.tenant::text, '') AS tenant,
         d.not_before::timestamptz AS not_before, nullif(d.deadline::timestamptz, 'infinity') AS deadline
    FROM (SELECT NULL::jsonb AS recipient, NULL::text AS lane, NULL::text AS tenant, NULL::timestamptz AS not_before,
                 NULL::timestamptz AS deadline) AS absent
   CROSS JOIN LATERAL (SELECT destination, payload, recipient, lane, tenant, not_before, deadline FROM (${query}
   ) AS given) AS d
   WHERE ${isOpen(token)}
), refused AS MATERIALIZED (
  SELECT path FROM (
    SELECT CASE WHEN destination IS NULL
                  OR length(destination) NOT BETWEEN 1 AND ${parameter('maxDestinationLength')}::integer
                THEN 'destination'
                WHEN payload IS NULL
                  OR octet_length(payload::text) > ${parameter('maxPayloadBytes')}::integer
                  OR ${isTooDeepSql('payload')}
                THEN 'payload'
                WHEN octet_length(recipient::text) > ${parameter('maxRecipientBytes')}::integer
                  OR ${isTooDeepSql('recipient')}
                THEN 'recipient'
                WHEN length(lane) > ${parameter('maxLaneLength')}::integer
                THEN 'lane'
                WHEN length(tenant) > ${parameter('maxLaneLength')}::integer OR (tenant <> '' AND lane = '')
                THEN 'tenant'
                WHEN not_before >= timestamptz '10000-01-01 00:00+00'
                THEN 'not_before'
                WHEN deadline < timestamptz '1970-01-01 00:00+00' OR deadline >= timestamptz '10000-01-01 00:00+00'
                THEN 'deadline'
                END AS path
      FROM source) AS checked
   WHERE path IS NOT NULL
   LIMIT 1
), inserted AS (
  INSERT INTO ${schema}.deliveries
         (id, event_id, channel, destination, recipient, payload, due_at, deadline, lane, tenant, traceparent,
          created_at, waiting_since)
  SELECT encode(set_bit(set_bit(overlay(uuid_send(gen_random_uuid()) PLACING
           substring(int8send((extract(epoch FROM clock_timestamp()) * 1000)::bigint) FROM 3) FROM 1 FOR 6),
           52, 1), 53, 1), 'hex')::uuid,
         ${eventId}::uuid, ${parameter('channel')}, destination, recipient, payload,
         greatest(clock_timestamp(), not_before), deadline, lane, tenant, ${parameter('traceparent')},
         clock_timestamp(), greatest(clock_timestamp(), not_before)
    FROM source
   WHERE NOT EXISTS (SELECT 1 FROM refused)
  RETURNING id, lane, due_at${hasAccounts ? ', destination' : ''}
), listed AS (
  UPDATE ${schema}.events e
     SET delivery_ids = e.delivery_ids || (SELECT array_agg(id) FROM inserted)
   WHERE e.id = ${eventId}::uuid
     AND EXISTS (SELECT 1 FROM inserted)
)`;
  const accountsColumn = hasAccounts ? `, ${storeAccountsSql(schema, eventId)}` : '';
  const rows = `
SELECT (SELECT path FROM refused) AS refused, count(*)::integer AS inserted,
       (count(*) FILTER (WHERE lane <> '' AND due_at <= clock_timestamp()))::integer AS due_in_lanes,
       (count(*) FILTER (WHERE lane = '' AND due_at <= clock_timestamp()))::integer AS due${accountsColumn}
  FROM inserted`;
  return new GuardedStatement(parts, { rows, token });
};

/**
 * Builds the result column that stores the destinations of `inserted` as account names, by which operators find the
 * deliveries. Those that `storedName` would shorten are left out.
 */
const storeAccountsSql = (schema: string, eventId: string): string => `
       ${schema}.record_story('', (
         json_agg(json_build_object('event_id', ${eventId}, 'delivery_id', id, 'kind', 'account', 'name', destination))
         FILTER (WHERE length(destination) <= ${maxNameLength}))::text, NULL, NULL, NULL) AS named`;

/** Builds the SQL condition that a jsonb column is nested deeper than the 200 levels that the tables allow. */
const isTooDeepSql = (column: string): string => `jsonb_path_exists(${column}, '$.**{201}')`;

/** Deletes the events that a call recorded before it failed, and their deliveries. $2 is the list of event ids. */
export const deleteEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(
    `own AS (
  SELECT id, delivery_ids FROM ${schema}.events WHERE id = ${anyId('$2')} AND ${isOpen()}
), deleted AS (
  DELETE FROM ${schema}.deliveries WHERE id IN (SELECT unnest(delivery_ids) FROM own)
), deleted_event AS (
  DELETE FROM ${schema}.events WHERE id IN (SELECT id FROM own)
)`,
  );
