import { Injectable } from '@nestjs/common';
import {
  DatabaseClock,
  DeliveryOperations,
  type DeliverySummary,
  type EventScheduleTarget,
} from '../../../operations/src';
import type { Notice, View } from './view/view';

/** The number of the newest audit entries of a type among which one of the same handler or schedule is looked for. */
const maxCheckedEntries = 100;

const unchanged = (tone: Notice['tone'], why: string): Notice => ({ tone, text: [`Nothing was changed. ${why}`] });

/**
 * Finds what has happened since the page of a form was served, so that an old tab neither repeats work nor undoes a
 * colleague's change. Each check returns the notice to show instead of acting.
 */
@Injectable()
export class StaleForms {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly clock: DatabaseClock,
  ) {}

  /** Returns the first instant after the form's page was served, by the database's clock. */
  async servedAt({ servedAtMs }: View): Promise<Date | undefined> {
    return servedAtMs === undefined ? undefined : this.clock.convert(servedAtMs + 1);
  }

  async findCancel(view: View, { status, settledAt }: DeliverySummary): Promise<Notice | undefined> {
    if (status !== 'cancelled' || !(await this.isNew(view, settledAt))) return undefined;
    return unchanged('warn', 'The delivery was cancelled after the page was loaded.');
  }

  async findPause(view: View, target: { channel: string; lane?: string }): Promise<Notice | undefined> {
    const pause = (await this.operations.pauses()).find(
      ({ channel, lane, actor }) => channel === target.channel && lane === (target.lane ?? null) && actor !== null,
    );
    if (!pause || !(await this.isNew(view, pause.since))) return undefined;
    return unchanged('warn', `${pause.actor} paused it after the page was loaded.`);
  }

  findExtraRun(view: View, handler: string): Promise<Notice | undefined> {
    return this.findAudited(view, 'handler_run_now', { handler }, 'has already queued an extra run');
  }

  async findExtraTick(view: View, target: EventScheduleTarget): Promise<Notice | undefined> {
    const missing = await this.findMissingSchedule(target);
    return missing ?? this.findAudited(view, 'schedule_run_now', target, 'has already queued an extra tick');
  }

  /** Also finds the removal of a schedule that the application has made again since. */
  async findScheduleRemoval(view: View, target: EventScheduleTarget): Promise<Notice | undefined> {
    const missing = await this.findMissingSchedule(target);
    return missing ?? this.findAudited(view, 'schedule_removed', target, 'removed it after the page was loaded');
  }

  async findReplay(view: View, handler: string): Promise<Notice | undefined> {
    const [latest] = await this.operations.replays({ handler, limit: 1 });
    if (!latest || !(await this.isNew(view, latest.startedAt))) return undefined;
    return unchanged('plain', `${latest.actor} has begun a replay since this preview. For another, preview it again.`);
  }

  async findRunAgain(view: View, { eventId, channel }: DeliverySummary, handler: string): Promise<Notice | undefined> {
    const createdAfter = await this.servedAt(view);
    if (!createdAfter) return undefined;
    const { deliveries } = await this.operations.list({ eventId, channel, handler, createdAfter });
    if (!deliveries.some((delivery) => delivery.eventId === eventId)) return undefined;
    return unchanged('plain', `The event has already been queued again for ${handler}.`);
  }

  private async findMissingSchedule(target: EventScheduleTarget): Promise<Notice | undefined> {
    const { schedules } = await this.operations.eventSchedules(target);
    return schedules.length === 0 ? unchanged('plain', 'The schedule no longer exists.') : undefined;
  }

  /** Looks for a new audit entry whose payload has the fields of `target`. `deed` follows its actor in the notice. */
  private async findAudited(view: View, type: string, target: object, deed: string): Promise<Notice | undefined> {
    const { events } = await this.operations.audit({ type, limit: maxCheckedEntries });
    const fields = Object.entries(target);
    const latest = events.find(({ payload }) => fields.every(([name, value]) => Object(payload)[name] === value));
    if (!latest || !(await this.isNew(view, latest.occurredAt))) return undefined;
    return unchanged('plain', `${latest.actor} ${deed}.`);
  }

  private async isNew(view: View, time: Date | null): Promise<boolean> {
    const servedAt = await this.servedAt(view);
    return servedAt !== undefined && time !== null && time >= servedAt;
  }
}
