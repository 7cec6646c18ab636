import type { OneArgument } from '../base/command';
import { actorName, actorFlag, jsonFlag } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines } from '../output';
import type { Flags } from '../base/flags';

const runNowFlags = { '--channel <name>': 'only if two channels have this handler', ...actorFlag, ...jsonFlag };

/** `run-now`: records an extra tick. */
export class RunNowCommand extends OperationsCommand {
  protected readonly usage = 'run-now <handler>';
  protected readonly description = 'Run a scheduled handler now, and leave its schedule as it is';
  protected readonly flags = runNowFlags;

  protected async perform([handler]: OneArgument, flags: Flags<typeof runNowFlags>): Promise<void> {
    const request = { actor: actorName(flags), channel: flags.channel };
    const run = await (await this.operations()).runNow(handler, request);
    if (flags.json) return printJson(run);
    printLines(
      `Queued a run of ${run.handler}. Its schedule stays as it is.`,
      ...(run.warning ? [run.warning] : []),
      `To see its outcome: npx nest-deliveries show ${run.deliveryId}`,
    );
  }
}
