// Statements that give the tables the history which a plan skips. $1 the start of the traffic
const timeOf = (ms: string): string => `$1::timestamptz + ${ms}::float8 * interval '1 ms'`;

/** Gives the deliveries the attempts and due times of a list of `Retry` in $2, and the error of a real attempt. */
export const backdateRetriesSql = `
WITH sample AS (
  SELECT * FROM deliveries.deliveries WHERE last_error IS NOT NULL ORDER BY backoff_min_ms LIMIT 1
), retry AS (
  UPDATE deliveries.deliveries d
     SET attempts = cardinality(r."failedAtMs"),
         created_at = ${timeOf('r."failedAtMs"[1]')},
         waiting_since = ${timeOf('r."failedAtMs"[1]')},
         due_at = ${timeOf('r."dueAtMs"')},
         backoff_due_at = CASE WHEN sample.backoff_min_ms IS NOT NULL THEN ${timeOf('r."dueAtMs"')} END,
         backoff_min_ms = sample.backoff_min_ms,
         last_error = sample.last_error
    FROM sample, json_to_recordset($2) AS r (id integer, "failedAtMs" float8[], "dueAtMs" float8)
   WHERE d.payload::text::integer = r.id
  RETURNING d.id, d.last_error, r."failedAtMs"
)
INSERT INTO deliveries.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT retry.id, number, ${timeOf('at_ms')}, ${timeOf('at_ms')}, 'retried', retry.last_error
  FROM retry, unnest(retry."failedAtMs") WITH ORDINALITY AS attempt (at_ms, number)`;

/**
 * Lets the receivers that have accepted nothing have failed from the start. It asks the deliveries, because a process
 * may report a success seconds later, and that report would then end an outage which the plan doesn't have.
 */
export const backdateReceiversSql = `
UPDATE deliveries.delivery_receivers r
   SET failing_since = $1, failures = 100
 WHERE NOT EXISTS (
         SELECT FROM deliveries.deliveries d WHERE d.channel = r.channel AND d.lane = r.lane AND d.status = 'succeeded')`;
