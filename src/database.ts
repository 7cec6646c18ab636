import type { TypeOrmModuleOptions } from '@nestjs/typeorm';
import { DataSource, MigrationExecutor, QueryFailedError, type DataSourceOptions } from 'typeorm';
import { applicationMigrations } from '../migrations/application';

/** Connection options. Entities are added by the modules that register them. */
export const databaseOptions = (url: string | undefined): TypeOrmModuleOptions & { type: 'postgres' } => ({
  type: 'postgres',
  url,
  autoLoadEntities: true,
  migrations: applicationMigrations,
  migrationsTableName: 'application_migrations',
  connectTimeoutMS: 5_000,
});

/** Connects and runs the application's pending migrations. */
export async function openDatabase(options: DataSourceOptions | undefined): Promise<DataSource> {
  const dataSource = await new DataSource(options!).initialize();
  try {
    await migrate(dataSource);
    return dataSource;
  } catch (error) {
    await dataSource.destroy();
    throw error;
  }
}

/**
 * Runs the migrations under a lock, because TypeORM's migrations fail when several replicas start together on an empty
 * database. The lock and the migrations share a transaction: with a pooler in transaction mode, a session lock would
 * remain on a connection that others use.
 */
async function migrate(dataSource: DataSource): Promise<void> {
  await dataSource.transaction(async (tx) => {
    await tx.query(`SELECT pg_advisory_xact_lock(hashtextextended('migrations of the reference application', 0))`);
    await new MigrationExecutor(dataSource, tx.queryRunner).executePendingMigrations();
  });
}

/** Whether a statement violated this constraint. */
export const violates = (error: unknown, constraint: string): boolean =>
  error instanceof QueryFailedError && (error.driverError as { constraint?: unknown }).constraint === constraint;
