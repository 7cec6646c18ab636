import { DeliveriesLogger } from '../process/deliveries-logger';
import { type Obstacle, obstacleInWords } from './obstacles';
import type { OwnDatabase } from './own-database';

/** What `prepare_for_citus` arranges. $1 the table of deliveries */
const arrangedSql = `
SELECT NOT EXISTS (SELECT FROM pg_dist_node WHERE groupid <> own.groupid) AS "isAlone", own.groupid = 0 AS "isCoordinator",
       EXISTS (SELECT FROM pg_trigger WHERE tgrelid = $1::regclass AND tgname = 'commit_in_two_phases') AS "hasTriggers",
       EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('nest_deliveries_citus.two_phase_commit')) AS "hasTable"
  FROM pg_dist_local_group own`;

/**
 * Undefined unless this is a node of a Citus cluster on which a change and its deliveries commit separately.
 *
 * @param schema quoted
 */
export async function citusObstacle(database: OwnDatabase, schema: string): Promise<Obstacle | undefined> {
  const found = await database.read(async (run) => {
    if ((await run(`SELECT FROM pg_extension WHERE extname = 'citus'`)).length === 0) return undefined;
    type Row = Record<'isAlone' | 'isCoordinator' | 'hasTriggers' | 'hasTable', boolean>;
    return (await run<Row>(arrangedSql, [`${schema}.deliveries`]))[0];
  });
  if (!found || found.isAlone || (found.hasTriggers && found.hasTable)) return undefined;
  const call = `SELECT ${schema}.prepare_for_citus()`;
  return {
    problem:
      'On Citus, a change on another node can commit without its deliveries, because two-phase commits are not set up.',
    action:
      found.hasTable || found.isCoordinator
        ? `Run ${call} on this node, as the owner of the tables. It needs the right to create a schema.`
        : `Run the migration on the coordinator too. If it has run there, run ${call} there.`,
  };
}

/** Only logs: the repair needs no restart, and nothing would clear an obstacle afterwards. */
export async function warnOfCitus(database: OwnDatabase, schema: string): Promise<void> {
  const obstacle = await citusObstacle(database, schema);
  if (obstacle) new DeliveriesLogger().warn(obstacleInWords(obstacle));
}
