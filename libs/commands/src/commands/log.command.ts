import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';
import { type Flags, parsedByService } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const logFlags = {
  '--actor <name>': 'only the changes of this user',
  '--type <type>': 'only of this type, such as delivery_retried',
  '--delivery-id <id>': 'only the changes of this delivery by its id',
  '--limit <number>': 'maximum number, up to 1000; default: 100',
  '--after <cursor>': 'continue after this value, printed by the previous log',
  ...jsonFlag,
};

/** `log`: prints the audit trail. */
export class LogCommand extends OperationsCommand {
  protected readonly usage = 'log';
  protected readonly description = 'List who retried, cancelled and paused what, newest first';
  protected readonly flags = logFlags;

  protected async perform(_args: string[], flags: Flags<typeof logFlags>): Promise<void> {
    const { actor, type, deliveryId, limit, after } = flags;
    const operations = await this.operations();
    const page = await this.withResponseTimeout(
      operations.audit({ actor, type, deliveryId, limit: parsedByService(limit), after }),
    );
    if (flags.json) return printJson(page);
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
