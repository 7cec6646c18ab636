import type { Command } from 'commander';
import { InvalidRequestError } from '../../../queue/src';
import type { Operation } from '../../../operations/src';
import { actorName, actorOption } from '../base/shared-flags';
import { operationText } from '../operation-text';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printLines, printTable } from '../output';

/** `operations`: lists, stops and restores operations on many deliveries. */
export class OperationsListCommand extends OperationsCommand {
  protected readonly usage = 'operations [id]';
  protected readonly description = 'List operations on many deliveries, or show, stop or undo one';

  protected override addOptions(command: Command): void {
    command.option('--stop', 'stop it: the rest stays as it is');
    command.option('--restore', 'bring the deliveries of a cancel back');
    command.option(...actorOption);
  }

  protected async perform([id]: string[], options: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    if (id === undefined) {
      if (options.stop || options.restore) throw new InvalidRequestError('id', 'must be given');
      const all = await this.withResponseTimeout(operations.operationList());
      if (options.json) return printJson(all);
      if (all.length === 0) return print('There were no operations.\n');
      return printTable(
        ['STARTED', 'OPERATION', 'STATUS', 'DONE', 'OF', 'BY', 'ENDS', 'ID'],
        all.map((row) => [
          row.startedAt,
          row.kind,
          row.status,
          row.done,
          row.expected,
          row.actor,
          row.endedAt ?? row.endsAt,
          row.id,
        ]),
      );
    }
    const by = { actor: actorName(options) };
    const change = (): Promise<Operation> => {
      if (options.stop) return operations.stop(id, by);
      return options.restore ? operations.restore(id, by) : operations.operation(id);
    };
    const operation = await this.withResponseTimeout(change());
    if (options.json) printJson(operation);
    else printLines(...operationText(operation));
  }
}
