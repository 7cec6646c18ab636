import { DeliveriesOptionsError } from '../../deliveries/src';
import type { QueueSeam } from '../../queue/src';

/**
 * Keeps tests away from the tables of production, whose deliveries they would run, make older and delete.
 *
 * @throws DeliveriesOptionsError if production has marked the tables, or one of its processes is live on them
 */
export function refuseProduction({ database, environment, schema }: QueueSeam): Promise<void> {
  return database.read(async (run) => {
    await environment.read(run);
    if (environment.isBarred) {
      throw new DeliveriesOptionsError(
        `The testing kit refuses the tables in ${schema}, because they belong to production. Give the tests their own ` +
          `database. If this is theirs, run ${environment.developmentCommand}.`,
      );
    }
    // A process that only records marks nothing. A reset can come before the tables exist.
    const table = `${schema}.delivery_processes`;
    const readable = await run("SELECT WHERE has_table_privilege(to_regclass($1), 'SELECT')", [table]);
    if (readable.length === 0) return;
    const [live] = await run<{ application: string; host: string }>(
      `SELECT application, host FROM ${table} WHERE is_production AND live_until > now() LIMIT 1`,
    );
    if (!live) return;
    throw new DeliveriesOptionsError(
      `The testing kit refuses the tables in ${schema}, because a production process uses them: "${live.application}" on ` +
        `${live.host}. Give the tests their own database. If that process belongs to the tests, don't set NODE_ENV=production for it.`,
    );
  });
}
