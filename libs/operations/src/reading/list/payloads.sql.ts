import type { SqlRunner } from '../../../../queue/src';

/** A page ends with the delivery that takes its payloads above this size. A full one could otherwise have 256 MiB. */
const maxPagePayloadBytes = 16 * 1_048_576;

/**
 * Selects the payloads of deliveries as text, one by one in the order of their ids, until the page is full. That of a
 * deleted delivery is null.
 *
 * $1 ids
 */
const payloadsSql = (schema: string): string => `
WITH RECURSIVE page (place, payload, bytes) AS (
  SELECT 0, NULL::text, 0
   UNION ALL
  SELECT page.place + 1, next.payload, page.bytes + coalesce(octet_length(next.payload), 0)
    FROM page LEFT JOIN LATERAL (
      SELECT d.payload::text FROM ${schema}.deliveries d WHERE d.id = ($1::uuid[])[page.place + 1] OFFSET 0) next ON true
   WHERE page.place < cardinality($1::uuid[]) AND page.bytes < ${maxPagePayloadBytes}
)
SELECT payload FROM page WHERE place > 0`;

/**
 * Reads the payloads of as many of these deliveries as fit into about 16 MiB, and at least of the first.
 *
 * @returns the payloads in the order of the ids, with `undefined` for a delivery that has been deleted
 */
export async function readPayloads(run: SqlRunner, schema: string, ids: readonly string[]): Promise<unknown[]> {
  const rows = await run<{ payload: string | null }>(payloadsSql(schema), [ids]);
  return rows.map(({ payload }): unknown => (payload === null ? undefined : JSON.parse(payload)));
}
