import type { TestDatabase } from '../../support/test-database';

const tables = ['deliveries', 'events', 'delivery_orderings', 'delivery_removals', 'delivery_lanes'];

/** Deletes what earlier tests have recorded in a shared database. Applications may keep running. */
export const emptyQueue = (database: TestDatabase): Promise<void> =>
  database.truncate(tables.map((table) => `deliveries.${table}`).join());
