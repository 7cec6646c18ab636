import type { Command } from 'commander';
import type { AuditFilter } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';

/** `log`: prints the audit trail. */
export class LogCommand extends OperationsCommand {
  protected readonly usage = 'log';
  protected readonly description = 'List who retried, cancelled and paused what, newest first';

  protected override addOptions(command: Command): void {
    command.option('--actor <name>', 'only the changes of this user');
    command.option('--type <type>', 'only of this type, such as delivery_retried');
    command.option('--delivery-id <id>', 'only the changes of this delivery by its id');
    command.option('--limit <number>', 'maximum number, up to 1000; default: 100');
    command.option('--after <cursor>', 'continue after this value, printed by the previous log');
  }

  protected async perform(_args: string[], options: Record<string, unknown>): Promise<void> {
    const { actor, type, deliveryId, limit, after } = options as AuditFilter;
    const operations = await this.operations();
    const page = await this.withResponseTimeout(operations.audit({ actor, type, deliveryId, limit, after }));
    if (options.json) return printJson(page);
    if (page.events.length === 0) print('No change matches.\n');
    else {
      printTable(
        ['AT', 'ACTOR', 'TYPE', 'DELIVERY', 'DETAILS'],
        page.events.map((row) => [row.occurredAt, row.actor, row.type, row.deliveryId, row.payload]),
      );
    }
    if (page.next !== undefined) print(`More with --after ${page.next}\n`);
  }
}
