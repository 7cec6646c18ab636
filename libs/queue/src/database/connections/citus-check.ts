import { DeliveriesLogger } from '../../../../options/src';
import { type Obstacle, obstacleInWords } from './obstacles';
import type { OwnDatabase } from './own-database';

/**
 * Reads this Citus node's role in its cluster, and whether the trigger and the table that `prepare_for_citus` creates
 * exist. $1 the table of deliveries
 */
const citusSetupSql = `
SELECT NOT EXISTS (SELECT FROM pg_dist_node WHERE groupid <> own.groupid) AS "isAlone",
       own.groupid = 0 AS "isCoordinator",
       EXISTS (SELECT FROM pg_trigger
                WHERE tgrelid = $1::regclass AND tgname = 'commit_in_two_phases') AS "hasTriggers",
       EXISTS (SELECT FROM pg_dist_partition
                WHERE logicalrelid = to_regclass('nest_deliveries_citus.two_phase_commit')) AS "hasTable"
  FROM pg_dist_local_group own`;

/**
 * Returns an obstacle if the database is a node of a Citus cluster on which a change and its deliveries commit
 * separately, because two-phase commits are not set up.
 *
 * @param schema the quoted name
 */
export async function citusObstacle(database: OwnDatabase, schema: string): Promise<Obstacle | undefined> {
  const extensions = await database.poll(`SELECT FROM pg_extension WHERE extname = 'citus'`);
  if (extensions.length === 0) return undefined;
  type Row = Record<'isAlone' | 'isCoordinator' | 'hasTriggers' | 'hasTable', boolean>;
  const [node] = await database.rows<Row>(citusSetupSql, [`${schema}.deliveries`]);
  if (!node || node.isAlone || (node.hasTriggers && node.hasTable)) return undefined;
  const call = `SELECT ${schema}.prepare_for_citus()`;
  return {
    problem:
      'On Citus, a change on another node can commit without its deliveries, because two-phase commits are not set up.',
    action:
      node.hasTable || node.isCoordinator
        ? `Run ${call} on this node, as the owner of the tables. It needs the right to create a schema.`
        : `Run the migration on the coordinator too. If it has run there, run ${call} there.`,
  };
}

/**
 * Logs a warning if Citus is not set up for two-phase commits. It reports no obstacle, because the repair needs no
 * restart, and nothing would clear the obstacle afterwards.
 */
export async function warnOfCitus(database: OwnDatabase, schema: string): Promise<void> {
  const obstacle = await citusObstacle(database, schema);
  if (obstacle) new DeliveriesLogger().warn(obstacleInWords(obstacle));
}
