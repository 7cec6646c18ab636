import type { INestApplicationContext } from '@nestjs/common';
import { Charts } from '../../../libs/operations/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { flushReports } from '../../support/reports';
import type { TestDatabase } from '../../support/test-database';

/** The tables that attempts and operators change. */
const changedTables = [
  'events',
  'deliveries',
  'delivery_attempts',
  'delivery_counts',
  'delivery_lanes',
  'delivery_operation_parts',
  'delivery_operation_receivers',
  'delivery_operations',
  'delivery_orderings',
  'delivery_outages',
  'delivery_pauses',
  'delivery_receivers',
  'delivery_replays',
  'delivery_streaks',
];

const forEachTable = (sql: (table: string) => string): string => changedTables.map(sql).join(';');

/** Drops what the dashboard has cached, so that its next page shows the tables as they are. */
export function forgetCaches(app: INestApplicationContext): void {
  app.get(QueueState).forget();
  app.get(Charts)['cache'].forget();
}

/** Copies the tables, and returns a function that puts their present rows back. */
export async function keepTables(database: TestDatabase, app: INestApplicationContext): Promise<() => Promise<void>> {
  await database.query(forEachTable((table) => `CREATE TABLE kept_${table} AS TABLE deliveries.${table}`));
  return async () => {
    await flushReports(app);
    const restore = forEachTable(
      (table) =>
        `DELETE FROM deliveries.${table}; INSERT INTO deliveries.${table} TABLE kept_${table} ON CONFLICT DO NOTHING`,
    );
    // Triggers would take the deletion for a clean-up, and the rows for new deliveries.
    await database.query(`SET LOCAL session_replication_role = replica; ${restore}`);
    forgetCaches(app);
  };
}
