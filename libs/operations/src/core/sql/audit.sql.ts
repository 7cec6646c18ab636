import { shownChannelSql } from './incoming.sql';

/** The event type of the audit entry for each kind of change, and the SQL key-value pairs of its payload. */
const auditEntryFormats = {
  cancel: { type: 'delivery_cancelled', payloadPairs: `'was', was, 'inFlight', in_flight` },
  retry: {
    type: 'delivery_retried',
    payloadPairs: `'restartedBehind', (SELECT count(*) FROM behind b
                                        WHERE b.channel = changed.channel AND b.ordering_key = changed.ordering_key)`,
  },
} as const;

/**
 * Returns the CTE `remembered`, which inserts an audit entry for each delivery in the CTE `changed`. `actor` and
 * `event` (the entry's id) are SQL expressions.
 */
export const auditEntriesSql = (
  schema: string,
  kind: keyof typeof auditEntryFormats,
  actor: string,
  event: string,
): string => `remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT ${event}, '${auditEntryFormats[kind].type}',
         jsonb_build_object('channel', ${shownChannelSql('channel')}, ${auditEntryFormats[kind].payloadPairs}),
         ${actor}, id, true, clock_timestamp()
    FROM changed
)`;

/**
 * Returns a subquery for the ids of the operations that changed a delivery.
 *
 * @param id an SQL expression for the delivery's id
 */
export function operationsOfDeliverySql(schema: string, id: string): string {
  return `
    SELECT p.operation FROM ${schema}.delivery_operation_parts p
     WHERE p.last_id >= ${id} AND p.first_id <= ${id} AND ${id} = ANY (p.ids[1:p.taken]) AND ${id} <> ALL (p.skipped)`;
}
