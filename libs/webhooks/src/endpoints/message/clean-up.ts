import { MAX, NIL } from 'uuid';
import { type CleanUpBatch, NamedSql, type SqlQuery, toQuery } from '../../../../queue/src';
import { forceIndexScansSql, lowestAttemptKey, lastOfAttemptsSql } from './batches';

/** Maximum number of rows that one transaction looks at. */
const batchSize = 1_000;

/**
 * Deletes a batch of old messages whose deliveries have been deleted. It follows the primary key, tenant by tenant, and
 * needs no further index. Returns the last message of a full batch.
 */
const deleteOldMessagesSql = new NamedSql(
  ['retentionMs', 'afterTenant', 'afterId'],
  (schema) => `
WITH RECURSIVE t AS (
  (SELECT m.tenant FROM ${schema}.webhook_messages m WHERE (m.tenant, m.id) > ($afterTenant::text, $afterId::uuid)
    ORDER BY m.tenant, m.id LIMIT 1)
  UNION ALL
  SELECT (SELECT m.tenant FROM ${schema}.webhook_messages m WHERE m.tenant > t.tenant ORDER BY m.tenant LIMIT 1)
    FROM t WHERE t.tenant IS NOT NULL
), old AS MATERIALIZED (
  SELECT o.* FROM t CROSS JOIN LATERAL (
    SELECT m.ctid, m.tenant, m.id, m.deliveries FROM ${schema}.webhook_messages m
     WHERE m.tenant = t.tenant AND m.id > CASE t.tenant WHEN $afterTenant THEN $afterId::uuid ELSE '${NIL}' END
       AND m.id < ${uuidAtAgeSql('$retentionMs')}
     ORDER BY m.id LIMIT ${batchSize}) o
   LIMIT ${batchSize}
), ended AS MATERIALIZED (
  SELECT m.ctid FROM ${schema}.webhook_messages m
   WHERE m.ctid = ANY (ARRAY (
           SELECT old.ctid FROM old
            WHERE (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (old.deliveries) LIMIT 1) IS NULL))
     FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_messages m WHERE m.ctid = ANY (ARRAY (SELECT ctid FROM ended))
)
SELECT tenant, id FROM old ORDER BY tenant, id OFFSET ${batchSize - 1}`,
);

/** Deletes a batch of old attempts, and those of removed endpoints. Returns the last attempt of a full batch. */
const deleteOldAttemptsSql = new NamedSql(
  ['retentionMs', 'afterEndpoint', 'afterMessage', 'afterAt'],
  (schema) => `
WITH RECURSIVE e AS (
  (SELECT a.endpoint_id FROM ${schema}.webhook_attempts a
    WHERE (a.endpoint_id, a.message_id, a.started_at)
          > ($afterEndpoint::uuid, $afterMessage::uuid, $afterAt::timestamptz)
    ORDER BY a.endpoint_id LIMIT 1)
  UNION ALL
  SELECT (SELECT a.endpoint_id FROM ${schema}.webhook_attempts a WHERE a.endpoint_id > e.endpoint_id
           ORDER BY a.endpoint_id LIMIT 1)
    FROM e WHERE e.endpoint_id IS NOT NULL
), owner AS MATERIALIZED (
  SELECT e.endpoint_id, CASE e.endpoint_id WHEN $afterEndpoint THEN $afterMessage::uuid ELSE '${NIL}' END AS since,
         coalesce((SELECT ${uuidAtAgeSql('$retentionMs')} FROM ${schema}.webhook_endpoints w
                    WHERE w.id = e.endpoint_id),
                  '${MAX}') AS until
    FROM e WHERE e.endpoint_id IS NOT NULL
), old AS MATERIALIZED (
  SELECT o.* FROM owner CROSS JOIN LATERAL (
    SELECT a.ctid, a.endpoint_id, a.message_id, a.started_at FROM ${schema}.webhook_attempts a
     WHERE a.endpoint_id = owner.endpoint_id AND a.message_id >= owner.since AND a.message_id < owner.until
     ORDER BY a.message_id, a.started_at LIMIT ${batchSize}) o
   LIMIT ${batchSize}
), deleted AS (
  DELETE FROM ${schema}.webhook_attempts a WHERE a.ctid = ANY (ARRAY (SELECT ctid FROM old))
)
${lastOfAttemptsSql(batchSize)}`,
);

/** Deletes a batch of rate limits that haven't been used for a day. They are full again, so they need no row. */
const deleteIdleLimitsSql = (schema: string): string => `
WITH old AS MATERIALIZED (
  SELECT p.id FROM ${schema}.webhook_paces p WHERE p.next_at < clock_timestamp() - interval '1 day'
   LIMIT ${batchSize} FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.webhook_paces p WHERE p.id = ANY (ARRAY (SELECT id FROM old)) RETURNING 1
)
SELECT count(*)::integer AS count FROM deleted`;

/**
 * SQL for the smallest UUID of version 7 of a time, which is given as an age in ms. As a subquery, it can bound an
 * index scan.
 */
function uuidAtAgeSql(age: string): string {
  const ms = `(date_part('epoch', clock_timestamp()) * 1000 - ${age}::float8)::bigint`;
  return `(SELECT rpad(lpad(to_hex(${ms}), 12, '0') || '70008', 32, '0')::uuid)`;
}

/**
 * Returns a clean-up step that runs a statement with a keyset cursor. Each batch continues after the row that the last
 * one returned, so that rows which stay, and deleted ones in the index, are read once per pass.
 */
function keysetCleanUpStep<Key extends object>(start: Key, queryAfter: (key: Key) => SqlQuery): CleanUpBatch {
  let after = start;
  return async (run) => {
    await run(forceIndexScansSql);
    const { text, values } = queryAfter(after);
    const [last] = await run<Key>(text, values);
    after = last ?? start;
    return last !== undefined;
  };
}

/**
 * Returns the clean-up steps that delete old messages, attempts and rate limits.
 *
 * @param retentionMs how long messages and attempts are kept
 */
export const messageCleanUpSteps = (schema: string, retentionMs: () => number): CleanUpBatch[] => [
  keysetCleanUpStep({ tenant: '', id: NIL }, ({ tenant, id }) =>
    toQuery(schema, deleteOldMessagesSql, { retentionMs: retentionMs(), afterTenant: tenant, afterId: id }),
  ),
  keysetCleanUpStep(lowestAttemptKey, (key) =>
    toQuery(schema, deleteOldAttemptsSql, {
      retentionMs: retentionMs(),
      afterEndpoint: key.endpoint_id,
      afterMessage: key.message_id,
      afterAt: key.started_at,
    }),
  ),
  async (run) => {
    const [deleted] = await run<{ count: number }>(deleteIdleLimitsSql(schema));
    return deleted?.count === batchSize;
  },
];
