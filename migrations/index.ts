import type { MigrationInterface, QueryRunner } from 'typeorm';
import { applySteps, defaultSchema } from './deliveries/apply';
import { quoteSchema } from './deliveries/plan';
import { migrationSteps } from './deliveries/steps';
import type { MigrationStep } from './deliveries/step';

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
 * startup or the command.
 *
 * @param options.schema the schema of the tables, default `deliveries`
 * @throws SchemaNameError for an invalid schema name
 */
export function deliveriesMigrations(options: { schema?: string } = {}): (new () => MigrationInterface)[] {
  const schema = options.schema ?? defaultSchema;
  quoteSchema(schema);
  return migrationSteps.map((step) => migrationClass(step, schema));
}

function migrationClass(step: MigrationStep, schema: string): new () => MigrationInterface {
  return class implements MigrationInterface {
    readonly name = step.name;

    async up(runner: QueryRunner): Promise<void> {
      const commitsAfter = !runner.isTransactionActive;
      const apply = (): Promise<unknown> =>
        applySteps(async (sql, parameters) => (await runner.query(sql, parameters, true)).records, schema, {
          choose: (missing) => missing.filter(({ version }) => version <= step.version),
          commitsAfter,
          onWait: (note) => log(runner, note),
        });
      // Under REPEATABLE READ, the version read after waiting for the lock would be outdated.
      await (commitsAfter ? runner.manager.transaction('READ COMMITTED', apply) : apply());
    }

    /** Only TypeORM forgets the step, so that it can revert earlier migrations of the application. */
    async down(runner: QueryRunner): Promise<void> {
      log(runner, `The tables in schema "${schema}" stay as they are, since they can hold unsent deliveries.`);
    }
  };
}

/** TypeORM 0.3 has only `connection`. */
function log(runner: QueryRunner, message: string): void {
  (runner.dataSource ?? runner.connection).logger.logMigration(message);
}
