// Messages that fail at a disabled endpoint aren't reported. The application has heard that the endpoint is disabled,
// and each further message would cause an event for ever.
import { v7 as uuidv7 } from 'uuid';
import type { PayloadOf } from '../../../../deliveries/src';
import { type BuiltInEvent, type BuiltInEventSource, byId, webhookErrors } from '../../../../queue/src';
import { messageIdOf } from '../../core/sign/values';
import { endpointByIdSql } from '../message/endpoint-by-id.sql';
import { webhookMessageFailed } from './endpoint-events';

/**
 * How the id of each `webhook_message_failed` ends. A message's cause keeps only this id, and clean-up may delete the
 * event itself during the days in which that message is retried.
 */
const failureIdSuffix = 'fa11ed00';

/** How many handlers may lie between a failure and a message that counts as its consequence. */
const maxCauseDepth = 50;

/** SQL that converts text to a UUID, or to null. A delivery from `enqueue` can have any lane and payload. */
const toUuidSql = (text: string): string =>
  `CASE WHEN ${text} ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' THEN (${text})::uuid END`;

/** SQL condition: a handler of a failure has published the delivery `d`, by itself or through further handlers. */
const followsFailureSql = (schema: string): string => `EXISTS (
  WITH RECURSIVE up (event_id, depth) AS (
    SELECT d.event_id, 0
     UNION ALL
    SELECT c.cause_event_id, up.depth + 1
      FROM up CROSS JOIN LATERAL (SELECT * FROM ${schema}.delivery_causes c WHERE c.event_id = up.event_id LIMIT 1) c
     WHERE up.depth < ${maxCauseDepth})
  SELECT FROM up WHERE up.depth > 0 AND up.event_id::text LIKE '%${failureIdSuffix}')`;

/** Selects the ended deliveries that the application hears of. $1 ids */
const lostMessagesSql = (schema: string): string => `
SELECT d.id, d.event_id, d.traceparent, d.last_error, d.settled_at, d.message, e.id AS endpoint_id, e.tenant,
       m.type, m.subject
  FROM unnest($1::uuid[]) AS n (id)
 CROSS JOIN LATERAL (
    SELECT d.*, ${toUuidSql("d.payload->>'message'")} AS message, ${toUuidSql('d.lane')} AS endpoint
      FROM ${schema}.deliveries d WHERE ${byId('d', 'n.id')} LIMIT 1) d
 CROSS JOIN LATERAL (${endpointByIdSql(schema, 'd.endpoint')}) e
 CROSS JOIN LATERAL (
    SELECT m.type, m.subject FROM ${schema}.webhook_messages m WHERE m.tenant = e.tenant AND m.id = d.message LIMIT 1
  ) m
 WHERE e.tenant = d.tenant AND NOT d.payload ? 'test' AND d.last_error <> '${webhookErrors.endpointDisabled}'
   AND NOT ${followsFailureSql(schema)}`;

/** A row of {@link lostMessagesSql}. */
interface LostMessage {
  readonly id: string;
  readonly event_id: string;
  readonly traceparent: string | null;
  readonly last_error: string;
  readonly settled_at: Date;
  readonly message: string;
  readonly endpoint_id: string;
  readonly tenant: string;
  readonly type: string;
  readonly subject: string | null;
}

function toFailureEvent(lost: LostMessage): BuiltInEvent {
  const payload: PayloadOf<typeof webhookMessageFailed> = {
    tenant: lost.tenant,
    endpointId: lost.endpoint_id,
    messageId: messageIdOf(lost.message),
    type: lost.type,
    subject: lost.subject,
    error: lost.last_error,
    failedAt: lost.settled_at.toISOString(),
  };
  return {
    id: uuidv7().slice(0, -failureIdSuffix.length) + failureIdSuffix,
    payload,
    subject: lost.subject ?? lost.endpoint_id,
    owner: lost.tenant,
    cause: { id: lost.id, eventId: lost.event_id },
    traceparent: lost.traceparent,
  };
}

/** Describes `webhook_message_failed` for deliveries that have failed, or were given up in an endpoint's order. */
export const failureEvents: BuiltInEventSource = {
  type: webhookMessageFailed.type,
  describe: async (run, schema, ids) => (await run<LostMessage>(lostMessagesSql(schema), [ids])).map(toFailureEvent),
};
