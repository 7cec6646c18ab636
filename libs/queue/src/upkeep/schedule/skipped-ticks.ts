// A tick that is too old to run sets `skipped_at` on its schedule, which warns operators. A failed delivery would show
// it too, but would block an `orderingKey`.
import { Loop } from '../../core/process/loop';
import { scheduleKey, type ScheduleMark, type ScheduleId, type StoredCursor } from './schedule-rows';

/** An attempt that has ended, with the fields that show whether a scheduled handler has succeeded. */
interface EndedRun {
  readonly channel: string;
  readonly handler?: string | undefined;
  readonly outcome: string;
}

/** Clears the warning about a skipped tick when its handler succeeds. Without such a tick, it sends no statement. */
export class SkippedTicks {
  private readonly loop = new Loop(() => this.clear());
  /** Whether each schedule has a skipped tick, and whether its handler has succeeded since, by key. */
  private readonly schedules = new Map<string, ScheduleId & { isSkipped: boolean; hasSucceeded: boolean }>();

  constructor(private readonly mark: (marks: readonly ScheduleMark[]) => Promise<void>) {}

  /**
   * Takes note of an ended attempt. If its handler has succeeded after a skipped tick, the mark is cleared in the
   * background.
   */
  add({ channel, handler, outcome }: EndedRun): void {
    if (this.schedules.size === 0 || handler === undefined || outcome !== 'succeeded') return;
    const schedule = this.schedules.get(scheduleKey({ channel, name: handler }));
    if (schedule) schedule.hasSucceeded = true;
    if (schedule?.isSkipped) this.loop.wake();
  }

  /**
   * Takes over the skipped marks from the stored cursors. Call it after each read, because another process may have
   * skipped a tick before the last success in this one.
   */
  async syncWithCursors(cursors: readonly StoredCursor[]): Promise<void> {
    for (const { channel, name, isSkipped } of cursors) {
      const hasSucceeded = isSkipped && this.schedules.get(scheduleKey({ channel, name }))?.hasSucceeded === true;
      this.schedules.set(scheduleKey({ channel, name }), { channel, name, isSkipped, hasSucceeded });
    }
    await this.clear();
  }

  /** Remembers that this process has skipped a tick of the schedule. */
  markSkipped({ channel, name }: ScheduleId): void {
    this.schedules.set(scheduleKey({ channel, name }), { channel, name, isSkipped: true, hasSucceeded: false });
  }

  /** Stops the background work, and clears the marks that are still due to be cleared. */
  async close(): Promise<void> {
    await this.loop.stop();
    await this.clear();
  }

  /**
   * Removes the skipped mark of each schedule whose handler has succeeded since. Never rejects: after an error, the
   * next read tries again.
   */
  async clear(): Promise<void> {
    const ended = [...this.schedules.values()].filter(({ isSkipped, hasSucceeded }) => isSkipped && hasSucceeded);
    if (ended.length === 0) return;
    try {
      await this.mark(ended.map(({ channel, name }) => ({ channel, name, mark: 'succeeded' })));
      for (const schedule of ended) schedule.isSkipped = false;
    } catch {
      // The ticker's own statements report the error.
    }
  }
}
