import { incomingOfSql } from './handler-rows';

/** SQL expressions for the values of an incoming delivery. */
export interface IncomingValues {
  readonly id: string;
  readonly eventId: string;
  /** The channel that the delivery moves to when it is prepared. */
  readonly channel: string;
  /** The handler's name. */
  readonly handler: string;
  readonly destination: string;
  readonly payload: string;
  /** The delivery's place in the handler's backlog. Default: the end. */
  readonly ordinal?: string;
  /** The time that counts as the commit of its event. Default: the start of the transaction. */
  readonly committedAt?: string;
  readonly traceparent?: string;
}

/**
 * Builds the `INSERT … SELECT` of incoming deliveries, to which the caller adds `FROM`. Such a delivery needs no code
 * of its handler: a process that has the handler prepares it later. The trigger `fan_out` writes the same columns.
 *
 * The handler's name is the ordering key, so that its backlog is prepared in the order of the ordinals.
 */
export function insertIncomingSql(schema: string, values: IncomingValues): string {
  const { id, eventId, channel, handler, destination, payload } = values;
  const { ordinal = `${schema}.next_incoming_ordinal()`, committedAt = 'now()', traceparent = 'NULL' } = values;
  return `
  INSERT INTO ${schema}.deliveries
         (id, event_id, channel, destination, payload, traceparent,
          lane, tenant, ordering_key, ordinal,
          created_at, waiting_since, due_at, ready_at)
  SELECT ${id}, ${eventId}, ${incomingOfSql(channel)}, ${destination}, ${payload}, ${traceparent},
         ${handler}, ${handler}, ${handler}, ${ordinal},
         ${committedAt}, ${committedAt}, ${committedAt}, ${committedAt}`;
}
