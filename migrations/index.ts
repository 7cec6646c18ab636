import type { MigrationInterface } from 'typeorm';
import { defaultSchema } from './deliveries/apply';
import { quoteSchema } from './deliveries/plan';
import { migrationSteps } from './deliveries/steps';
import { migrationClass } from './deliveries/typeorm';

export { applyMigrations, appliedVersion } from './deliveries/apply';
export { migrationScript } from './deliveries/script';
export type { Execute } from './deliveries/step';
export { currentVersion } from './deliveries/steps';
export type { MigrationStep } from './deliveries/step';
export { SchemaNameError } from './errors';

/**
 * The libraries' migrations, for the application's `DataSource`: `migrations: [...deliveriesMigrations(), ...yours]`.
 *
 * The schema also stores its own version. So each step is applied once, whether by the application, the module at
 * startup or the command. If these steps come first in an upgrade, they commit before the application's migrations
 * begin.
 *
 * @param options.schema the schema of the tables, default `deliveries`
 * @throws SchemaNameError for an invalid schema name
 */
export function deliveriesMigrations(options: { schema?: string } = {}): (new () => MigrationInterface)[] {
  const schema = options.schema ?? defaultSchema;
  quoteSchema(schema);
  return migrationSteps.map((step) => migrationClass(step, schema));
}
