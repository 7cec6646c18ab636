import {
  cancelLocked,
  dedupeKeyTakenBySql,
  isReplacedTickSql,
  lockByIds,
  restartAgeBehindSql,
  retryLocked,
  sendLocked,
} from '../../../../queue/src';
import { Parameters } from '../../core/sql/parameters';
import { cancellable, retryable } from '../../reading/list/selection';
import type { OperationKind } from './operation';

/** A batch of deliveries that one statement retries, sends, cancels or restores. */
interface BatchChange {
  readonly kind: OperationKind;
  /** The ids of at most 500 deliveries. Changing that many takes about 20 ms, while others wait for the locks. */
  readonly ids: readonly string[];
  /** The time when the operation began. Deliveries that were created or ended later are left out. */
  readonly asOf: Date;
  readonly restartAgeBehind: boolean;
}

/** The row that `changeSql` returns: what happened to the deliveries of the batch. */
export interface BatchResult {
  /** Ids of the changed deliveries. */
  readonly changed: readonly string[];
  /** Channels in which deliveries may have become due. */
  readonly channels: readonly string[];
  /** Whether one of the changed deliveries was being sent. */
  readonly wasInFlight: boolean;
  /** Ids of deliveries that another session has locked. */
  readonly busy: readonly string[];
  /** The number of deliveries of a `send` that had succeeded before their turn. They count as sent. */
  readonly arrived: number;
}

/** An SQL statement with the values of its parameters. */
export interface Statement {
  readonly text: string;
  readonly values: unknown[];
}

/**
 * SQL condition: an operation can still change the delivery `d`. Written so that no index but the primary key matches.
 * The process that began the operation has checked `revivesCancelled`; this one may not know the channel.
 */
export const isChangeableSql = (kind: OperationKind, asOf: string): string =>
  ({
    retry: retryable(asOf),
    restore: `(d.status = 'cancelled' AND d.ordering_key IS NULL AND d.settled_at <= ${asOf}
               AND ${dedupeKeyTakenBySql} IS NULL AND NOT ${isReplacedTickSql})`,
    send: `(d.status = 'pending' AND d.created_at <= ${asOf})`,
    cancel: cancellable(asOf),
  })[kind].replaceAll('d.status', `(d.status || '')`);

/**
 * Builds the statement that retries, sends, cancels or restores a batch of deliveries. It skips locked rows, so that it
 * can't deadlock with workers, clean-up or other operators. It returns their ids, so that the caller can try them again
 * with a new snapshot.
 */
export function changeSql(schema: string, change: BatchChange): Statement {
  const { kind } = change;
  const parameters = new Parameters();
  const ids = parameters.add(change.ids, 'uuid[]');
  const asOf = parameters.add(change.asOf, 'timestamptz');
  const matches = isChangeableSql(kind, asOf);
  const steps = [lockByIds(schema, ids, matches, 'SKIP LOCKED')];
  if (kind === 'cancel') {
    steps.push(cancelLocked(schema));
    // Many batches may cancel deliveries of one key, and only the first needs to write the others.
    if (change.restartAgeBehind) steps.push(restartAgeBehindSql(schema, `d.waiting_since < ${asOf}`, 'SKIP LOCKED'));
  } else if (kind === 'send') steps.push(sendLocked(schema));
  else steps.push(retryLocked(schema, { isNamed: false, behind: String(change.restartAgeBehind) }));
  const text = `
WITH ${steps.join(', ')}
SELECT to_jsonb(ARRAY (SELECT id FROM changed)) AS changed,
       to_jsonb(ARRAY (SELECT DISTINCT channel FROM changed)) AS channels,
       EXISTS (SELECT FROM changed WHERE in_flight) AS "wasInFlight",
       to_jsonb(ARRAY (
              SELECT d.id FROM ${schema}.deliveries d
               WHERE d.id = ANY (${ids}) AND ${matches} AND d.id NOT IN (SELECT id FROM locked))) AS busy,
       (SELECT count(*)::integer FROM ${schema}.deliveries d
         WHERE ${kind === 'send'} AND d.id = ANY (${ids}) AND d.status || '' = 'succeeded') AS arrived`;
  return { text, values: parameters.values };
}
