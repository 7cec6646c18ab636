import { eitherDayText, type ScheduleView } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines, printTable } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** `schedules`: lists the scheduled handlers. */
export class SchedulesCommand extends OperationsCommand {
  protected readonly usage = 'schedules';
  protected readonly description = 'List the scheduled handlers, with their last and next tick';
  protected readonly flags = jsonFlag;

  protected async perform(_args: string[], flags: Flags<typeof jsonFlag>): Promise<void> {
    const all = await this.withResponseTimeout((await this.operations()).schedules());
    if (flags.json) return printJson(all);
    if (all.length === 0) return printLines('No handler has a schedule.');
    printTable(
      ['HANDLER', 'CHANNEL', 'EXPRESSION', 'TIME ZONE', 'LAST', 'NEXT'],
      all.map((schedule) => [
        schedule.handler,
        schedule.channel,
        schedule.expression,
        schedule.timeZone,
        schedule.lastAt,
        nextTickCell(schedule),
      ]),
    );
    const notes = all.flatMap(scheduleNotes);
    if (notes.length > 0) printLines('', ...notes);
  }
}

/** Returns a schedule's cell in the column NEXT: the time of its next tick, `off` or `paused`. */
function nextTickCell({ off, paused, nextAt }: ScheduleView): Date | string {
  if (off) return 'off';
  return paused ? 'paused' : nextAt;
}

/** Returns the notes that `schedules` prints about a schedule: a day that matches in two ways, or a skipped run. */
function scheduleNotes({ handler, expression, skippedAt }: ScheduleView): string[] {
  const eitherDay = eitherDayText(expression);
  return [
    eitherDay && `${handler} runs ${eitherDay}: one match is enough.`,
    skippedAt && `${handler} has skipped its run of ${skippedAt.toISOString()}, which was missed by more than maxAge.`,
  ].filter((note) => note !== undefined);
}
