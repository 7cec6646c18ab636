import { reportsShowProduction } from './environment.sql';
import type { MigrationStep } from './step';

/** Stores whether the tables are production's, and marks those on which production has been sending. */
export const environmentStep: MigrationStep = {
  version: 79,
  name: 'DeliveriesStoreEnvironment1771459200000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_environment (
  only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
  name text NOT NULL CHECK (name IN ('production', 'development'))
)`,
    `COMMENT ON TABLE ${schema}.delivery_environment IS 'Whose tables these are. Empty until production sends or an operator decides. Only its owner needs rights'`,
    `INSERT INTO ${schema}.delivery_environment (name) SELECT 'production' WHERE ${reportsShowProduction(schema)}`,
  ],
};
