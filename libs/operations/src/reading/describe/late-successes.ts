import { deliveryTimeStartMs, isMissingRight, type OwnDatabase, RequestTimeoutError } from '../../../../queue/src';
import { minuteMs } from '../../../../utils/src';
import type { MessageDelivery } from '../../core/messages';
import type { DeliverySummary } from '../../core/views';

/** A success at the first attempt counts as prompt if it comes within this time. */
export const promptWithinMs = minuteMs;
/** The maximum number of a delivery's attempts whose errors are compared. */
const maxComparedAttempts = 100;
/** The timeout for reading those errors. */
const errorsTimeoutMs = 1_000;

/** What a delivery went through before its success. */
export type LateSuccess = Pick<MessageDelivery, 'deliveryMs' | 'failedAttempts'>;

/** A delivery with the start of its `maxAge`. */
export interface WaitedDelivery extends DeliverySummary {
  readonly waitingSince: Date;
}

/** A row of {@link errorsSql}. */
interface ErrorsRow {
  readonly id: string;
  readonly lastError: string | null;
  /** The number of compared attempts, if all have the same error. */
  readonly sameCount: number | null;
}

/** Selects the errors of each delivery's last attempts. A success has no row among them. $1 ids */
const errorsSql = (schema: string): string => `
SELECT given.id, errors.* FROM unnest($1::uuid[]) AS given (id) CROSS JOIN LATERAL (
  SELECT (array_agg(a.error ORDER BY a.number DESC))[1] AS "lastError",
         CASE WHEN min(a.error) = max(a.error) THEN count(*)::integer END AS "sameCount"
    FROM (SELECT a.number, a.error FROM ${schema}.delivery_attempts a
           WHERE a.delivery_id = given.id ORDER BY a.number DESC LIMIT ${maxComparedAttempts}) a) errors`;

/** Describes those of the deliveries that have succeeded late or after retries, by id. It takes at most one statement. */
export async function readLateSuccesses(
  database: OwnDatabase,
  schema: string,
  deliveries: readonly WaitedDelivery[],
): Promise<Map<string, LateSuccess>> {
  const successes = deliveries.filter(({ status, lastError }) => status === 'succeeded' && lastError === null);
  const retriedIds = successes.filter(({ attempts }) => attempts > 1).map(({ id }) => id);
  const errors = new Map((await readErrors(database, schema, retriedIds)).map((row) => [row.id, row]));
  const lateSuccesses = new Map<string, LateSuccess>();
  for (const delivery of successes) {
    const { id, attempts, settledAt, waitingSince } = delivery;
    if (settledAt === null) continue;
    const deliveryMs = Math.max(0, settledAt.getTime() - deliveryTimeStartMs(delivery, waitingSince.getTime()));
    const count = attempts - 1;
    const { lastError = null, sameCount = null } = errors.get(id) ?? {};
    const failedAttempts = { count, lastError, sameError: sameCount === count };
    if (count > 0) lateSuccesses.set(id, { deliveryMs, failedAttempts });
    else if (deliveryMs >= promptWithinMs) lateSuccesses.set(id, { deliveryMs });
  }
  return lateSuccesses;
}

/** Returns no rows if the role may not read attempts or that takes too long, because the counts are useful alone. */
async function readErrors(database: OwnDatabase, schema: string, ids: readonly string[]): Promise<ErrorsRow[]> {
  if (ids.length === 0) return [];
  try {
    return await database.rows<ErrorsRow>(errorsSql(schema), [ids], errorsTimeoutMs);
  } catch (error) {
    if (isMissingRight(error) || error instanceof RequestTimeoutError) return [];
    throw error;
  }
}
