import type { ProcessReports } from '../../channels/applications/process-reports';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { LocalSchedule } from './decide-move';
import { decideOff } from './decide-off';
import { peersSql } from './peers.sql';
import {
  type DatabaseClock,
  scheduleKey,
  type ScheduleMark,
  type ScheduleId,
  type Peer,
  type StoredCursor,
} from './schedule-rows';

/**
 * Finds out whether the schedules that this process has off are off everywhere. Without such a schedule, it sends no
 * statement.
 */
export class OffSchedules {
  constructor(
    private readonly database: WorkerDatabase,
    private readonly reports: ProcessReports,
  ) {}

  /**
   * Returns the `off` and `doubted` marks to store for the schedules that this process has off, and that are not marked
   * as off yet.
   *
   * @param stored the cursors of the schedules, by key
   */
  async decideMarks(
    schedules: readonly LocalSchedule[],
    stored: ReadonlyMap<string, StoredCursor>,
    clock: DatabaseClock,
  ): Promise<ScheduleMark[]> {
    const unmarked = schedules.flatMap(({ channel, name, offBy }) => {
      const cursor = stored.get(scheduleKey({ channel, name }));
      return offBy && cursor?.offAt === null ? { schedule: { channel, name, offBy }, cursor } : [];
    });
    if (unmarked.length === 0) return [];
    const values = {
      processId: this.reports.id,
      schedules: JSON.stringify(unmarked.map(({ schedule }) => schedule)),
      nowMs: clock.now,
    };
    const peers: (Peer & ScheduleId)[] = await this.database.query('deliveries_peers', peersSql, values, {
      mayRepeat: true,
    });
    // The first report of this process may not be stored yet.
    const self = {
      application: this.reports.application.name,
      startedAt: clock.startedAt,
      until: clock.now,
      isLive: true,
      isSilent: false,
      hasHooks: false,
    };
    return unmarked.flatMap(({ schedule, cursor }) => {
      const others = peers.filter((peer) => scheduleKey(peer) === scheduleKey(schedule));
      const mark = decideOff({ ...self, offBy: schedule.offBy }, cursor, others);
      return mark ? { ...schedule, version: cursor.version, mark } : [];
    });
  }
}
