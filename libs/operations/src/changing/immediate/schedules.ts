import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { matchChoice, didYouMean } from '../../../../options/src';
import { incomingOf, onlyRow, OwnDatabase, Queue, WakeUps } from '../../../../queue/src';
import { readActor, refuseUnknownKeys } from '../../core/conditions';
import { read } from '../../core/read';
import { HandlerList } from '../../reading/processes/handler-list';
import type { ExtraRun, ScheduleView } from '../../reading/schedule/schedule';
import { readSchedules } from '../../reading/schedule/schedules.sql';
import { runNowSql } from './run-now.sql';

/** The statement timeout for recording an extra tick. */
const runNowTimeoutMs = 10_000;
/** The maximum number of scheduled handlers that the error about an unknown name lists. */
const maxNamesInError = 30;

/** Lists the schedules of all applications on this database, and runs their handlers on request. */
@Injectable()
export class Schedules {
  constructor(
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly handlers: HandlerList,
    private readonly queue: Queue,
  ) {}

  async list(): Promise<ScheduleView[]> {
    await this.handlers.reportLocalHandlers(({ schedule }) => schedule !== undefined);
    return this.database.read((run) => readSchedules(run, this.queue.schema));
  }

  /** Records an extra tick for a scheduled handler, and warns if the run has to wait. */
  async runNow(name: string, options: { readonly actor: string; readonly channel?: string }): Promise<ExtraRun> {
    const actor = readActor(options);
    refuseUnknownKeys(options, ['actor', 'channel']);
    const { channel, handler, paused } = await this.findSchedule(name, options.channel);
    const eventId = uuidv7();
    const deliveryId = uuidv7();
    const values = { channel, handler, actor, eventId, deliveryId, auditEventId: uuidv7() };
    const rows: { isRun: boolean }[] = await this.database.transaction(
      (run) => run(runNowSql, values),
      runNowTimeoutMs,
    );
    this.wakeUps.committed([{ channel: incomingOf(channel), path: 'ordered', count: 1 }]);
    const queued = { channel, handler, deliveryId };
    const { isRun } = onlyRow(rows);
    if (paused) return { ...queued, warning: 'The handler is paused, so the run waits until it is resumed.' };
    return isRun ? queued : { ...queued, warning: 'No worker runs the handler, so the run waits for one.' };
  }

  /** Finds the schedule of a handler by name. Throws if it has none, or if the name is ambiguous without a channel. */
  private async findSchedule(input: unknown, channel: string | undefined): Promise<ScheduleView> {
    const all = await this.list();
    const names = [...new Set(all.map(({ handler }) => handler))];
    const name = matchChoice(input, names);
    if (name === undefined) {
      const listed = names.slice(0, maxNamesInError).join(', ') + (names.length > maxNamesInError ? ', …' : '');
      const known = names.length > 0 ? `: one of ${listed}${didYouMean(input, names)}` : ', and none has one yet';
      return read.refuse(
        'handler',
        `must have a schedule${known}. A schedule is known once its application has started with the handler's class in the providers of a module`,
      );
    }
    const named = all.filter(({ handler }) => handler === name);
    const channels = named.map((schedule) => schedule.channel);
    const chosen = read.choice(channel ?? (named.length === 1 ? channels[0] : ''), 'channel', channels);
    return named[channels.indexOf(chosen)]!;
  }
}
