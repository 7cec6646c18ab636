import { handlerChannels } from '../../core/delivery/handler-rows';
import type { RetryFilter } from './catch-up-store';
import {
  findHandlerKeyRetriesSql,
  findKeyRetriesSql,
  findLaneRetriesSql,
  findPlainRetriesSql,
  type FindRetriesSql,
  findSubjectKeyRetriesSql,
  findTenantRetriesSql,
} from './find-retries.sql';

/** A range of an index, and the statement that reads it. */
interface IndexRange {
  readonly sql: FindRetriesSql;
  /** It is the same for all receivers and tenants whose deliveries are in the range. */
  readonly name: string;
}

/**
 * Returns the ranges that together have all waiting deliveries that may match a filter: one for those without an
 * ordering key, followed by those for the heads of keys.
 *
 * @param usesSubjectKeys the channel's `Tuning.usesSubjectKeys`
 */
export function rangesOf({ channel, lane, tenants }: RetryFilter, usesSubjectKeys: boolean): IndexRange[] {
  const keysOfChannel = { sql: findKeyRetriesSql, name: `keys ${channel}` };
  if (lane === '') return [{ sql: findPlainRetriesSql, name: `plain ${channel}` }, keysOfChannel];
  const unordered = {
    sql: tenants ? findTenantRetriesSql : findLaneRetriesSql,
    name: JSON.stringify([channel, lane, tenants]),
  };
  const keysOfLane = (sql: FindRetriesSql, index = 0): IndexRange => ({ sql, name: `${index} ${channel} ${lane}` });
  if (handlerChannels.includes(channel)) return [unordered, ...findHandlerKeyRetriesSql.map(keysOfLane)];
  return [unordered, usesSubjectKeys ? keysOfLane(findSubjectKeyRetriesSql) : keysOfChannel];
}
