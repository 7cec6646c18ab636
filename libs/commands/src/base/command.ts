import type { Command } from 'commander';
import { reportFailure } from '../output';
import { addFlags, type FlagTable } from './flags';

/** The arguments of a command with one required argument. Commander refuses to run the command without it. */
export type OneArgument = [argument: string];

/** The base class of all commands of the command line. */
export abstract class DeliveriesCommand {
  /** The name and its arguments, such as `show <id>`. */
  protected abstract readonly usage: string;
  protected abstract readonly description: string;
  /** The table from which `perform` also derives the type of its flags. */
  protected abstract readonly flags: FlagTable;
  /** The last line of the help. */
  protected abstract readonly helpFooter: string;
  /**
   * Whether the command needs the application's channels. Such commands are missing in `npx nest-deliveries`, which
   * doesn't know them.
   */
  readonly needsChannels: boolean = false;
  /** The commander object of this command, which {@link addTo} creates. */
  protected command!: Command;

  /** The word that runs the command, without its arguments. */
  get name(): string {
    return this.usage.replace(/ .*/, '');
  }

  /** Runs the command. Errors are printed as one line on standard error and set the exit code. */
  protected abstract perform(args: string[], flags: object): Promise<void>;

  /** Returns the error to print instead of one that `perform` has thrown, so that a command can add advice. */
  protected explainError(error: unknown): Promise<unknown> {
    return Promise.resolve(error);
  }

  /** Registers the command, its flags and its action with a commander program. */
  addTo(program: Command): void {
    this.command = program.command(this.usage).description(this.description).allowExcessArguments(false);
    addFlags(this.command, this.flags);
    this.command.addHelpText('after', `\n${this.helpFooter}`);
    this.command.action(() =>
      this.perform(this.command.args, this.command.opts()).catch(async (error: unknown) =>
        reportFailure(await this.explainError(error).catch(() => error)),
      ),
    );
  }
}
