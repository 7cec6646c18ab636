import type { Command } from 'commander';
import { reportFailure } from './output';

/** A command of the command line. */
export abstract class DeliveriesCommand {
  /** The name and its arguments, such as `show <id>`. */
  protected abstract readonly usage: string;
  protected abstract readonly description: string;
  /**
   * Whether it needs the application's channels. Such commands are missing in `npx nest-deliveries`, which doesn't know
   * them.
   */
  readonly needsChannels: boolean = false;
  protected command!: Command;

  get name(): string {
    return this.usage.split(' ')[0]!;
  }

  /** Adds the command's options. */
  protected describe(_command: Command): void {}

  /** Runs the command. Errors are printed as one line on standard error and set the exit code. */
  protected abstract perform(given: string[], options: Record<string, unknown>): Promise<void>;

  /** The error to print instead of one that `perform` has thrown. */
  protected explain(error: unknown): Promise<unknown> {
    return Promise.resolve(error);
  }

  addTo(program: Command): void {
    this.command = program.command(this.usage).description(this.description).allowExcessArguments(false);
    this.describe(this.command);
    this.command.action(() =>
      this.perform(this.command.args, this.command.opts()).catch(async (error: unknown) =>
        reportFailure(await this.explain(error).catch(() => error)),
      ),
    );
  }
}
