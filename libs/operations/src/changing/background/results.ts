import type { Operation, OperationResults } from './operation';

/** The maximum number of deliveries that are read to count an operation's results. Reading them takes about 10 ms. */
const maxCountedDeliveries = 2_000;

/**
 * Counts how many deliveries of each operation have succeeded, failed again or still wait. An operation only queues
 * deliveries, so its results come from their rows. Those that succeeded before their turn in a `send` count too.
 *
 * $1 operations that have ended · $2 only those that ended in the last ten minutes
 */
export const resultsSql = (schema: string): string => `
SELECT o.id, count(*) FILTER (WHERE d.status = 'succeeded')::integer AS succeeded,
       count(*) FILTER (WHERE d.status = 'failed' OR d.failed_again)::integer AS failed,
       count(*) FILTER (WHERE d.status = 'pending' AND NOT d.failed_again)::integer AS waiting,
       count(*) = ${maxCountedDeliveries} AND o.done > ${maxCountedDeliveries} AS capped
  FROM ${schema}.delivery_operations o
 CROSS JOIN LATERAL (
    SELECT d.*
      FROM ${schema}.delivery_operation_parts p CROSS JOIN unnest(p.ids[1:p.taken]) AS taken (id)
     CROSS JOIN LATERAL (
        SELECT d.status, d.status = 'pending' AND coalesce((
                 SELECT a.ended_at >= o.started_at FROM ${schema}.delivery_attempts a
                  WHERE a.delivery_id = d.id ORDER BY a.number DESC LIMIT 1), false) AS failed_again
          FROM ${schema}.deliveries d WHERE d.id = taken.id LIMIT 1) d
     WHERE p.operation = o.id AND (taken.id <> ALL (p.skipped) OR (o.kind = 'send' AND d.status = 'succeeded'))
     LIMIT ${maxCountedDeliveries}) d
 WHERE o.id = ANY ($1::uuid[]) AND (NOT $2::boolean OR o.ended_at > now() - interval '10 minutes')
 GROUP BY o.id`;

/** What to do about the deliveries that an operation has left, because their receiver kept failing. */
export const adviceAfterGivingUp =
  'Fix the cause, then repeat the action. If only those that were tried are at fault, repeat it now: it tries other ones.';

/** Whether every delivery that the operation changed is known to have succeeded. */
export const hasSucceeded = ({ results, done }: Operation): boolean =>
  results !== undefined && results.succeeded >= done;

/**
 * Summarises an operation's results, as in `2 succeeded, 105 failed again.` The text is empty if the results are
 * unknown, or if all deliveries have succeeded.
 */
export function resultsText(operation: Operation): string {
  if (!operation.results || hasSucceeded(operation)) return '';
  const { succeeded, failed, waiting, capped }: OperationResults = operation.results;
  const outcomes = [
    { count: succeeded, label: 'succeeded' },
    { count: failed, label: 'failed again' },
    { count: waiting, label: 'not attempted yet' },
  ];
  const parts = outcomes
    .filter(({ count }) => count > 0)
    .map(({ count, label }) => `${count.toLocaleString('en-GB')} ${label}`);
  if (parts.length === 0) return '';
  const prefix = capped ? `Of ${maxCountedDeliveries.toLocaleString('en-GB')} that were checked, ` : '';
  return `${prefix}${parts.join(', ')}.`;
}
