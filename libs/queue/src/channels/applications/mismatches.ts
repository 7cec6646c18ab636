// Compares the reports of all processes on one database, and finds the ways in which their applications don't fit
// together. `mismatches.sql.ts` reads the facts, and each kind of mismatch has a file that derives it from them.
import { coveringReplaySql, factsSql } from './mismatches.sql';
import type { MismatchFacts } from './mismatch-facts';
import type { SqlRunner } from '../../database/connections/named-sql';
import { deploymentOverlapSeconds, epochSecondsToDate, type Mismatch } from './mismatch';
import { findMissedEvents } from './missed-events';
import type { MissedPeriod } from './missed-periods';
import { describeMissingChannel, findMissingChannels } from './missing-channels';
import { findMissingHandlers } from './missing-handlers';
import { describeRename, findRenames } from './renames';
import { findMixedEnvironments, findSharedEmails, findSharedTables } from './shared-tables';
import { findMissedBeforeSubscriptions } from './subscription-gaps';

export type { Mismatch };

/** SQL condition: the role may call {@link findMismatches}. */
export const mayReadProcesses = (schema: string): string =>
  ['delivery_processes', 'delivery_handlers', 'deliveries', 'delivery_pauses', 'delivery_lanes', 'delivery_replays']
    .map((table) => `has_table_privilege('${schema}.${table}', 'SELECT')`)
    .concat(`has_function_privilege('${schema}.stored_environment()', 'EXECUTE')`)
    .join(' AND ');

/**
 * Like {@link findMismatches}, but returns an empty list if the role lacks the rights. The transaction stays usable.
 *
 * @param schema the schema, quoted for SQL
 */
export async function readMismatches(run: SqlRunner, schema: string): Promise<Mismatch[]> {
  const [row] = await run<{ may: boolean }>(`SELECT ${mayReadProcesses(schema)} AS may`);
  return row!.may ? findMismatches(run, schema) : [];
}

/** Compares the reports of all processes, and returns each way in which their applications don't fit together. */
export async function findMismatches(run: SqlRunner, schema: string): Promise<Mismatch[]> {
  const rows = await run<MismatchFacts>(factsSql(schema));
  const facts = rows[0]!;
  const isReplayed = async ({ handler: { channel, name, type }, first, last }: MissedPeriod): Promise<boolean> => {
    // No replay covers a period that a live process is still extending.
    if (last === Infinity) return false;
    const replays = await run(coveringReplaySql, {
      channel,
      handler: name,
      type,
      from: epochSecondsToDate(first),
      until: epochSecondsToDate(last),
    });
    return replays.length > 0;
  };
  const misses: Mismatch[] = [];
  for (const { period, mismatch } of [...findMissedEvents(facts), ...findMissedBeforeSubscriptions(facts)]) {
    if (!(await isReplayed(period))) misses.push(mismatch);
  }
  const renames = findRenames(facts, deploymentOverlapSeconds).map(describeRename);
  return [
    ...findSharedTables(facts, schema),
    ...findSharedEmails(facts, schema),
    ...findMixedEnvironments(facts),
    ...misses,
    ...findMissingChannels(facts, deploymentOverlapSeconds).map(describeMissingChannel),
    ...renames,
    ...findMissingHandlers(facts),
  ];
}
