import { NamedSql } from '../../database/connections/named-sql';

/**
 * The result of writing an output. `locked` means that the row was skipped, and says nothing about the claim token.
 * `gone` means that the token no longer matches, which is final, because tokens are never reused.
 */
export type OutputWriteResult = 'stored' | 'locked' | 'gone';

/**
 * Stores the outputs of running attempts, and returns an {@link OutputWriteResult} for each. It skips locked rows,
 * because a purge in a long transaction would otherwise block the outputs of all other deliveries.
 */
export const storeOutputsSql = new NamedSql(
  ['ids', 'tokens', 'outputs'],
  (schema) => `
WITH
given AS MATERIALIZED (
  SELECT * FROM unnest($ids::uuid[], $tokens::uuid[], $outputs::text[]) WITH ORDINALITY AS o (id, token, output, n)
),
-- Locks the deliveries that still have the token of their attempt.
locked AS MATERIALIZED (
  SELECT d.ctid, o.n, o.output
    FROM given o
   CROSS JOIN LATERAL (
      SELECT d.ctid
        FROM ${schema}.deliveries d
       WHERE d.id = o.id
         AND d.claim_token = o.token
         FOR UPDATE SKIP LOCKED) d
),
stored AS (
  UPDATE ${schema}.deliveries d
     SET output = l.output::jsonb
    FROM locked l
   WHERE d.ctid = l.ctid
  RETURNING l.n
)
SELECT CASE WHEN o.n IN (SELECT n FROM stored) THEN 'stored'
            WHEN (SELECT count(*) FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token) = 0
            THEN 'gone'
            ELSE 'locked' END AS answer
  FROM given o ORDER BY o.n`,
);
