import type { EventScheduleView } from '../../../operations/src';
import { type Flags, parsedByService } from '../base/flags';
import { OperationsCommand } from '../base/operations-command';
import { actorFlag, actorName, jsonFlag } from '../base/shared-flags';
import { printJson, printLines, printTable } from '../output';

const listFlags = {
  '--event <type>': 'only those of this event type',
  '--key <key>': 'only those with this key',
  '--limit <number>': 'how many, 1 to 1,000; default: 100',
  '--after <cursor>': 'continue after the previous page',
  ...jsonFlag,
};
const changeFlags = { ...actorFlag, ...jsonFlag };

type EventAndKey = [event: string, key: string];

/** `event-schedules`: lists the schedules of `recorder.schedule`. */
export class EventSchedulesCommand extends OperationsCommand {
  protected readonly usage = 'event-schedules';
  protected readonly description = 'List the schedules that the application has made at run time';
  protected readonly flags = listFlags;

  protected async perform(_args: string[], { event, key, limit, after, json }: Flags<typeof listFlags>): Promise<void> {
    const filter = { event, key, after, limit: parsedByService(limit) };
    const page = await this.withResponseTimeout((await this.operations()).eventSchedules(filter));
    if (json) return printJson(page);
    if (page.schedules.length === 0) return printLines('No schedule was found.');
    printTable(['EVENT', 'KEY', 'TIMES', 'TIME ZONE', 'LAST', 'NEXT'], page.schedules.map(scheduleRow));
    const notes = page.schedules.flatMap(scheduleNotes);
    if (page.next !== undefined) notes.push(`For more, add --after ${page.next}`);
    if (notes.length > 0) printLines('', ...notes);
  }
}

const scheduleRow = ({ event, key, cron, every, timeZone, lastAt, nextAt }: EventScheduleView): unknown[] => [
  event,
  key,
  cron ?? `every ${every}`,
  timeZone,
  lastAt,
  nextAt,
];

/** Returns the notes about a schedule whose event can't be recorded, or which has skipped a tick. */
const scheduleNotes = ({ event, key, error, skippedAt }: EventScheduleView): string[] =>
  [
    error && `${event} ${key} cannot be recorded: ${error}`,
    skippedAt && `${event} ${key} has skipped its tick of ${skippedAt.toISOString()}, missed by more than maxAge.`,
  ].filter((note) => note !== undefined);

/** `run-schedule`: asks for an extra tick. */
export class RunScheduleCommand extends OperationsCommand {
  protected readonly usage = 'run-schedule <event> <key>';
  protected readonly description = 'Record an extra tick of a schedule from event-schedules';
  protected readonly flags = changeFlags;

  protected async perform([event, key]: EventAndKey, flags: Flags<typeof changeFlags>): Promise<void> {
    const tick = await (await this.operations()).runEventSchedule({ event, key }, { actor: actorName(flags) });
    if (flags.json) return printJson(tick);
    printLines(`Queued an extra tick of ${event} ${key}. ${tick.warning ?? 'Its schedule stays as it is.'}`);
  }
}

/** `unschedule`: removes a schedule. */
export class UnscheduleCommand extends OperationsCommand {
  protected readonly usage = 'unschedule <event> <key>';
  protected readonly description = 'Remove a schedule from event-schedules';
  protected readonly flags = changeFlags;

  protected async perform([event, key]: EventAndKey, flags: Flags<typeof changeFlags>): Promise<void> {
    const removed = await (await this.operations()).removeEventSchedule({ event, key }, { actor: actorName(flags) });
    if (flags.json) return printJson(removed);
    printLines(`Removed the schedule ${event} ${key}. A tick that was recorded before still runs.`);
  }
}
