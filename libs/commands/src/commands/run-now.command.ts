import type { Command } from 'commander';
import type { OneArgument } from '../base/command';
import { actorName, actorOption } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines } from '../output';

/** `run-now`: records an extra tick. */
export class RunNowCommand extends OperationsCommand {
  protected readonly usage = 'run-now <handler>';
  protected readonly description = 'Run a scheduled handler now, and leave its schedule as it is';

  protected override addOptions(command: Command): void {
    command.option('--channel <name>', 'only if two channels have this handler').option(...actorOption);
  }

  protected async perform([handler]: OneArgument, options: Record<string, unknown>): Promise<void> {
    const request = { actor: actorName(options), channel: options.channel as string | undefined };
    const run = await (await this.operations()).runNow(handler, request);
    if (options.json) return printJson(run);
    printLines(
      `Queued a run of ${run.handler}. Its schedule stays as it is.`,
      ...(run.warning ? [run.warning] : []),
      `To see its outcome: npx nest-deliveries show ${run.deliveryId}`,
    );
  }
}
