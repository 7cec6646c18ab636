import { parseArgs } from 'node:util';
import { Module } from '@nestjs/common';
import { defaultSchema } from '../../../migrations/deliveries/apply';
import { DeliveriesModule } from '../../deliveries/src';
import { DashboardCommand, type FoundDatabase, foundDatabaseToken } from './commands/dashboard.command';
import { commands, DeliveriesCommandModule } from './deliveries-command.module';
import { describeWebhooks } from './describe-webhooks';
import { loadEnvFile } from './env-file';
import { findDatabase } from './find-database';
import { runCommandLine } from './run-commands';

/** Finds the database, and runs the command from `process.argv` in a minimal Nest application. */
export async function runStandalone(): Promise<void> {
  const fromFile = loadEnvFile('.env', process.env);
  // The module needs these before commander parses the arguments.
  const options = { schema: { type: 'string' }, url: { type: 'string' } } as const;
  const { schema, url } = parseArgs({ args: process.argv.slice(2), options, strict: false }).values;
  const connection = await findDatabase(url?.toString(), process.env, fromFile);
  const database: FoundDatabase = { connection, ...(typeof schema === 'string' && { schema }) };

  @Module({
    imports: [DeliveriesModule.forRoot(database), DeliveriesCommandModule.forRoot()],
    providers: [describeWebhooks, DashboardCommand, { provide: foundDatabaseToken, useValue: database }],
  })
  class BinModule {}

  await runCommandLine(BinModule, [DashboardCommand, ...commands], (program) =>
    program
      .name('nest-deliveries')
      .option('--url <url>', 'the database (default: DATABASE_URL, or else PGHOST and the other variables of psql)')
      .option('--schema <name>', 'the option schema of DeliveriesModule', defaultSchema),
  );
}
