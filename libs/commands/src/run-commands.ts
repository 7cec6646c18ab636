import type { INestApplicationContext, Type } from '@nestjs/common';
import { ModuleRef, NestFactory } from '@nestjs/core';
import { Command } from 'commander';
import { ChannelRegistry, markCommandProcess, QueueSchema, wakeUpTimeMsOf } from '../../queue/src';
import type { DeliveriesCommand } from './base/command';
import { findProvider } from './base/operations-command';
import { commands } from './deliveries-command.module';
import { endAfterOutput, exitAfterUsage, exitCodes, reportFailure } from './output';

/**
 * How long the command line waits for the application to start. Without a limit, one that waits for its database would
 * print nothing.
 */
const defaultStartTimeoutMs = 9_000;

/** The description at the top of the command line's help. */
const description = 'Manages the deliveries in the PostgreSQL database of DATABASE_URL.';

/**
 * Runs the command given in `process.argv` and ends the process. `DeliveriesModule` runs no workers, clean-up or
 * `LISTEN` in this process, regardless of its options.
 *
 * @param module imports `DeliveriesCommandModule`, `DeliveriesModule` and the channels
 * @param addOptions declares options that `module` reads from `process.argv` itself
 */
export function runCommands(module: Type, addOptions?: (program: Command) => void): Promise<void> {
  return runCommandLine(module, commands, addOptions);
}

/** Does the work of {@link runCommands}, with the commands that `module` provides. */
export async function runCommandLine(
  module: Type,
  commandTypes: readonly Type<DeliveriesCommand>[],
  addOptions?: (program: Command) => void,
): Promise<void> {
  markCommandProcess();
  // The reader closed the pipe, as in `nest-deliveries list | head`.
  process.stdout.on('error', (error: NodeJS.ErrnoException) =>
    process.exit(error.code === 'EPIPE' ? exitCodes.done : exitCodes.failed),
  );
  // The application's options are unknown until it has started, so only the environment can extend this.
  const startTimeoutMs = defaultStartTimeoutMs + wakeUpTimeMsOf({ connectionString: process.env.DATABASE_URL });
  const startTimer = setTimeout(() => {
    reportFailure(
      new Error(
        `The application did not start within ${startTimeoutMs / 1_000} s. Check the connection to its database.`,
      ),
    );
    endAfterOutput();
  }, startTimeoutMs);
  try {
    const { app, program } = await startApplication(module, commandTypes);
    clearTimeout(startTimer);
    addOptions?.(program);
    await program.parseAsync();
    endAfterOutput();
    await app.close();
  } catch (error) {
    reportFailure(error);
    endAfterOutput();
  } finally {
    clearTimeout(startTimer);
  }
}

/** Starts the application, and creates a commander program with the commands that it can run. */
async function startApplication(
  module: Type,
  commandTypes: readonly Type<DeliveriesCommand>[],
): Promise<{ app: INestApplicationContext; program: Command }> {
  const app = await NestFactory.createApplicationContext(module, { logger: false, abortOnError: false });
  // This names the missing import if the application has no `DeliveriesModule`.
  findProvider(app.get(ModuleRef), QueueSchema);
  const hasChannels = app.get(ChannelRegistry).all().length > 0;
  const program = new Command('nest-deliveries').description(description).exitOverride(exitAfterUsage);
  for (const type of commandTypes) {
    const command = app.get(type, { strict: false });
    if (hasChannels || !command.needsChannels) command.addTo(program);
  }
  return { app, program };
}
