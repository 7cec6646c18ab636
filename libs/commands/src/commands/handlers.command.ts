import {
  activeFirst,
  eventText,
  type HandlerView,
  lastHourText,
  otherTriggerTexts,
  timingTexts,
} from '../../../operations/src';
import { durationText, emailHandlersChannel } from '../../../queue/src';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines, printTable } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** The column headings of the table that `handlers` prints. */
const headings = [
  'HANDLER',
  'STATUS',
  'RUNNING',
  'DUE',
  'RETRYING',
  'SCHEDULED',
  'FAILED',
  'LAST HOUR',
  'AVERAGE',
  'RUNS ON',
];

const handlersFlags = { ...jsonFlag, '--event <type>': 'only the handlers that run on this event type' };

/** `handlers`: prints the dashboard's table of handlers. */
export class HandlersCommand extends OperationsCommand {
  protected readonly usage = 'handlers';
  protected readonly description = 'List all handlers with their deliveries and recent runs, those in trouble first';
  protected readonly flags = handlersFlags;

  protected async perform(_args: string[], flags: Flags<typeof handlersFlags>): Promise<void> {
    const event = flags.event;
    const all = await this.withResponseTimeout((await this.operations()).handlers({ event }));
    if (flags.json) return printJson(all);
    if (all.length > 0) return printTable(headings, activeFirst(all).map(handlerRow), 100);
    const none = event === undefined ? 'No handler is known' : `No handler runs on ${JSON.stringify(event)}`;
    printLines(`${none}. A handler is listed once its application has started.`);
  }
}

/** Returns a handler's cells in the table that `handlers` prints. */
function handlerRow(handler: HandlerView): unknown[] {
  const { name, channel, label, running, due, retrying, scheduled, failed, capped, averageMs, schedule } = handler;
  const nextRun = schedule && (schedule.off ? 'off' : `next at ${schedule.nextAt.toISOString()}`);
  const when = nextRun ? [nextRun] : timingTexts(handler);
  const subscription = handler.subscribedFor === null ? [] : ['subscribed automatically'];
  return [
    channel === emailHandlersChannel ? `${name} (email)` : name,
    label,
    ...[running, due, retrying, scheduled, failed].map((count) => (capped && count > 0 ? `about ${count}` : count)),
    lastHourText(handler),
    averageMs === null ? null : durationText(averageMs),
    [...handler.events.map(eventText), ...otherTriggerTexts(handler), ...when, ...subscription].join(', ') || null,
  ];
}
