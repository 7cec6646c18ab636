import { maxBatchedBodyBytes } from '../message/large-bodies';
import { tryCastUuidSql } from '../message/cast-uuid.sql';
import { endpointByIdSql } from '../message/endpoint-by-id.sql';
import type { CurrentRow } from '../endpoint/endpoint-store';
import { healthSql } from '../endpoint/health.sql';
import type { SealedEndpointColumns } from './opened-endpoints';
import { subscribesSql } from '../catalog/subscription';

/** Everything that one attempt reads from the database: the sealed endpoint and the sealed message. */
export interface Shipment extends SealedEndpointColumns, Pick<CurrentRow, 'per_second' | 'health' | 'now'> {
  readonly is_subscribed: boolean;
  /** Whether the endpoint is ordered and the message has a subject. */
  readonly expects_order: boolean;
  /** The message's event type, or null if the message was deleted. */
  readonly type: string | null;
  /** The sealed body. Null if the message was deleted, or is too large to be read in a batch. */
  readonly body: string | null;
}

/**
 * Selects the {@link Shipment} of an endpoint and a message. The tenant comes from the endpoint's row, so that a
 * delivery whose lane was changed finds no message. LIMIT keeps both conditions in the index lookup: among many small
 * tenants, a plain join is planned by the tenant alone, and reads all messages of a large one.
 */
const shipmentSql = (schema: string, endpoint: string, message: string): string => `
SELECT e.id, e.tenant, to_json(e.schemes)::text AS schemes, e.per_second::float8 AS per_second,
       e.sealed::text AS sealed, ${healthSql} AS health, ${subscribesSql('m.type')} AS is_subscribed,
       e.ordered AND m.subject IS NOT NULL AS expects_order,
       date_part('epoch', clock_timestamp()) * 1000 AS now, m.type,
       CASE WHEN octet_length(m.body) <= ${maxBatchedBodyBytes} THEN m.body END AS body
  FROM (${endpointByIdSql(schema, endpoint)}) e
  LEFT JOIN LATERAL (SELECT m.type, m.subject, m.body FROM ${schema}.webhook_messages m
                      WHERE m.tenant = e.tenant AND m.id = ${message} LIMIT 1) m ON true`;

/** Reads the shipments of a batch, numbered by their position in it. $1 endpoints · $2 messages */
export const shipmentsSql = (schema: string): string => `
SELECT wanted.number::integer AS number, s.*
  FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS wanted (endpoint, message, number)
 CROSS JOIN LATERAL (${shipmentSql(schema, 'wanted.endpoint', 'wanted.message')}) s`;

/** The shipment of a delivery `d` as JSON, or null if it has no endpoint or message. */
export const shipmentOfDeliverySql = (schema: string): string =>
  `(SELECT to_json(s)
      FROM (${shipmentSql(schema, tryCastUuidSql('d.lane'), tryCastUuidSql(`(d.payload->>'message')`))}) s
     WHERE s.type IS NOT NULL)`;
