import { InvalidRequestError } from '../../../queue/src';
import type { Operation } from '../../../operations/src';
import { actorName, actorFlag, jsonFlag } from '../base/shared-flags';
import { operationText } from '../operation-text';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printLines, printTable } from '../output';
import type { Flags } from '../base/flags';

const operationsFlags = {
  '--stop': 'stop it: the rest stays as it is',
  '--restore': 'bring the deliveries of a cancel back',
  ...actorFlag,
  ...jsonFlag,
};

/** `operations`: lists, stops and restores operations on many deliveries. */
export class OperationsListCommand extends OperationsCommand {
  protected readonly usage = 'operations [id]';
  protected readonly description = 'List operations on many deliveries, or show, stop or undo one';
  protected readonly flags = operationsFlags;

  protected async perform([id]: string[], flags: Flags<typeof operationsFlags>): Promise<void> {
    const operations = await this.operations();
    if (id === undefined) {
      if (flags.stop || flags.restore) throw new InvalidRequestError('id', 'must be given');
      const all = await this.withResponseTimeout(operations.operationList());
      if (flags.json) return printJson(all);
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
    const by = { actor: actorName(flags) };
    const change = (): Promise<Operation> => {
      if (flags.stop) return operations.stop(id, by);
      return flags.restore ? operations.restore(id, by) : operations.operation(id);
    };
    const operation = await this.withResponseTimeout(change());
    if (flags.json) printJson(operation);
    else printLines(...operationText(operation));
  }
}
