import { currentVersion } from 'nest-deliveries/migrations';
import { freshStatisticsStep } from '../../migrations/deliveries/0054-fresh-statistics';
import type { TestDatabase } from '../support/test-database';
import { migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt } = useNeighbours();

/** The settings for automatic analysis of each table that has some, such as `{ events: { threshold: '50' } }`. */
async function settingsOf(database: TestDatabase): Promise<Record<string, object>> {
  const rows = await database.query<{ relname: string; settings: object }>(`
    SELECT relname, json_object_agg(replace(option_name, 'autovacuum_analyze_', ''), option_value) AS settings
      FROM pg_class, pg_options_to_table(reloptions)
     WHERE relnamespace = 'deliveries'::regnamespace AND starts_with(option_name, 'autovacuum_analyze_') GROUP BY relname`);
  return Object.fromEntries(rows.map(({ relname, settings }) => [relname, settings]));
}

const ours = { threshold: '500', scale_factor: '0.002' };

it('the busy tables are analyzed after 500 changes and 0.2% of their rows', async () => {
  const database = await databaseAt(currentVersion);
  expect(await settingsOf(database)).toEqual({ deliveries: ours, delivery_lanes: ours, delivery_orderings: ours });
});

it('the migration keeps each setting that the user has changed or removed', async () => {
  const database = await databaseAt(freshStatisticsStep.version - 1);
  await database.query(`
    ALTER TABLE deliveries.deliveries SET (autovacuum_analyze_threshold = 100000);
    ALTER TABLE deliveries.delivery_lanes SET (autovacuum_analyze_scale_factor = 0);
    ALTER TABLE deliveries.delivery_orderings RESET (autovacuum_analyze_threshold, autovacuum_analyze_scale_factor)`);
  await migrateTo(await connect(database.url));
  expect(await settingsOf(database)).toEqual({
    deliveries: { ...ours, threshold: '100000' },
    delivery_lanes: { ...ours, scale_factor: '0' },
  });
});
