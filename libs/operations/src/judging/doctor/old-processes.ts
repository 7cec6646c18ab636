import { oldProcessesSql } from '../../../../../migrations/deliveries/old-processes.sql';
import { mayReadProcesses, type OwnDatabase } from '../../../../queue/src';
import { problem, type Verdict } from './finding';

/**
 * Reports the processes of a release that can't run on these tables. A migration refuses to run beside them, but can't
 * stop one that starts later.
 *
 * @param schema quoted
 */
export async function checkOldProcesses(database: OwnDatabase, schema: string): Promise<Verdict[]> {
  const [rights] = await database.rows<{ allowed: boolean }>(`SELECT ${mayReadProcesses(schema)} AS allowed`);
  if (!rights?.allowed) return [];
  const found = await database.rows<{ problem: string }>(oldProcessesSql(schema));
  return found.map((row) => problem({ ...row, action: "Stop them, because they can't work with these tables." }));
}
