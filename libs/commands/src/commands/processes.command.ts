import { processWorkload } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines, printTable } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** `processes`: lists the processes that use the database. */
export class ProcessesCommand extends OperationsCommand {
  protected readonly usage = 'processes';
  protected readonly description = 'List the processes of the last day, with what each runs and records';
  protected readonly flags = jsonFlag;

  protected async perform(_args: string[], flags: Flags<typeof jsonFlag>): Promise<void> {
    const all = await this.withResponseTimeout((await this.operations()).processes());
    if (flags.json) return printJson(all);
    if (all.length === 0) return printLines('No process has reported in the last day.');
    printTable(
      ['APPLICATION', 'VERSION', 'HOST', 'PID', 'STATUS', 'STARTED', 'RUNS', 'RECORDS'],
      all.map((row) => [
        row.application,
        row.version,
        row.host,
        row.pid,
        row.status,
        row.startedAt,
        processWorkload(row).join(', ') || null,
        row.records.join(', ') || null,
      ]),
    );
  }
}
