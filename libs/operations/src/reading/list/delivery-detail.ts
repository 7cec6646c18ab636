import {
  dedupeKeyTakenBySql,
  headSql,
  isDedupedUntilEndedSql,
  DeliveryNotFoundError,
  onlyRow,
  type OwnDatabase,
  type SqlRunner,
} from '../../../../queue/src';
import { operationsOfDeliverySql } from '../../core/sql/audit.sql';
import { eventColumns, runColumns, summaryColumns, type DeliveryDetail, parseDetailTimes } from '../../core/views';
import { isUuid } from '../../core/conditions';

/**
 * A delivery with its attempts, event and operations, in one snapshot. `blockedBy` is the first unfinished delivery of
 * its key, unless that is the delivery itself. $1 id
 */
export const showSql = (schema: string): string => `
SELECT ${summaryColumns}, ${runColumns}, d.payload, d.output, d.recipient, d.crashes,
       d.lease_expires_at AS "leaseExpiresAt",
       json_strip_nulls(json_build_object('dedupeUntil', CASE WHEN ${isDedupedUntilEndedSql} THEN 'ended' END,
                                          'dedupeKeyTakenBy', ${dedupeKeyTakenBySql})) AS dedupe,
       (SELECT coalesce(json_agg(json_strip_nulls(to_json(a)) ORDER BY a.number), '[]')
          FROM (SELECT a.number, a.started_at AS "startedAt", a.ended_at AS "endedAt", a.outcome, a.error,
                       a.error_class AS "errorClass", a.place, a.details->>'message' AS message,
                       a.details->>'stack' AS stack, a.details->'statusCode' AS "statusCode"
                  FROM ${schema}.delivery_attempts a WHERE a.delivery_id = d.id) a) AS "attemptRows",
       (SELECT to_json(e) FROM (SELECT ${eventColumns} FROM ${schema}.events e WHERE e.id = d.event_id) e) AS event,
       (SELECT coalesce(json_agg(e ORDER BY e."occurredAt"), '[]')
          FROM (SELECT ${eventColumns} FROM ${schema}.events e WHERE e.delivery_id = d.id
                 UNION ALL
                SELECT ${eventColumns} FROM ${schema}.events e
                 WHERE e.id IN (${operationsOfDeliverySql(schema, 'd.id')})) e) AS operations,
       (SELECT to_json(b)
          FROM (${headSql(
            schema,
            `h.id, h.status, h.claim_token IS NOT NULL AS "inFlight", h.attempts, h.last_error AS "lastError",
             h.due_at AS "dueAt"`,
          )}) b
         WHERE d.status = 'pending') AS "blockedBy"
  FROM ${schema}.deliveries d
 WHERE d.id = $1`;

/** A row of {@link showSql}. The optional fields are in an object, which omits those that don't apply. */
interface DetailRow extends DeliveryDetail {
  readonly dedupe: Pick<DeliveryDetail, 'dedupeUntil' | 'dedupeKeyTakenBy'>;
}

/** Finds out why no delivery has an id: clean-up abandoned its ordering key, or the id belongs to an event. $1 id */
export const wasAbandonedSql = (schema: string): string => `
SELECT EXISTS (
  SELECT FROM ${schema}.events e WHERE e.delivery_id = $1 AND e.type = 'deliveries_abandoned') AS abandoned,
       EXISTS (SELECT FROM ${schema}.events e WHERE e.id = $1) AS "isEvent",
       (SELECT d.id FROM ${schema}.events e JOIN ${schema}.deliveries d ON d.id = e.delivery_ids[1]
         WHERE e.id = $1 AND cardinality(e.delivery_ids) = 1) AS "onlyDelivery"`;

/** What is known about an id that no delivery has. */
interface UnknownIdRow {
  readonly abandoned: boolean;
  readonly isEvent: boolean;
  readonly onlyDelivery: string | null;
}

/**
 * Throws a `DeliveryNotFoundError` that explains why the id is unknown. It runs a separate statement, in order to see
 * the commit of a clean-up that the first statement had to wait for.
 */
export async function throwNotFound(run: SqlRunner, schema: string, id: string): Promise<never> {
  const rows = await run<UnknownIdRow>(wasAbandonedSql(schema), [id]);
  const { abandoned, isEvent, onlyDelivery } = onlyRow(rows);
  const advice = onlyDelivery
    ? `To see its only delivery, run "npx nest-deliveries show ${onlyDelivery}".`
    : `To find its deliveries, run "npx nest-deliveries search ${id}".`;
  throw new DeliveryNotFoundError(
    id,
    abandoned,
    undefined,
    isEvent ? `This is the id of an event. ${advice}` : undefined,
  );
}

/** Reads one delivery with its attempts, its event and the operations that changed it. */
export async function readDetail(database: OwnDatabase, schema: string, id: string): Promise<DeliveryDetail> {
  if (!isUuid(id)) throw new DeliveryNotFoundError(String(id), false);
  return database.read(async (run) => {
    const [row] = await run<DetailRow>(showSql(schema), [id]);
    if (!row) return throwNotFound(run, schema, id);
    const { dedupe, ...detail } = row;
    return parseDetailTimes({ ...detail, ...dedupe });
  });
}
