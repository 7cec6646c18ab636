import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { formatForError } from '../../../../options/src';
import { intervalText, NamedSql, onlyRow, OwnDatabase, readEventScheduleId } from '../../../../queue/src';
import { checkLimit, optionalFlag, optionalText, readActor, refuseUnknownKeys } from '../../core/conditions';
import { numberAsText, read } from '../../core/read';
import type {
  EventScheduleFilter,
  EventSchedulePage,
  EventScheduleTarget,
  EventScheduleView,
  ExtraTick,
} from '../../reading/schedule/event-schedule';

/** The statement timeout for changing a schedule, which waits while a transaction has it locked. */
const changeTimeoutMs = 10_000;

const listSql = new NamedSql(
  ['event', 'key', 'afterEvent', 'afterKey', 'limit', 'payloads'],
  (schema) => `
SELECT s.type AS event, s.key, s.expression AS cron, s.time_zone AS "timeZone", s.every_ms::float8 AS "everyMs",
       s.last_at + s.clock_ahead AS "lastAt", s.next_at + s.clock_ahead AS "nextAt",
       s.skipped_at + s.clock_ahead AS "skippedAt", s.error,
       CASE WHEN $payloads::boolean THEN s.payload::json END AS payload
  FROM ${schema}.find_event_schedules($event, $key, $afterEvent, $afterKey, $limit) s`,
);

interface ScheduleRow extends Omit<EventScheduleView, 'every' | 'skippedAt' | 'error'> {
  readonly everyMs: number | null;
  readonly skippedAt: Date | null;
  readonly error: string | null;
}

/**
 * Builds the statement that changes a schedule, and writes an audit entry if it exists. It also returns whether a live
 * process runs a handler of the event.
 *
 * @param call the call of the database function that makes the change
 */
const changeSql = (auditType: string, call: string): NamedSql<'event' | 'key' | 'actor' | 'auditEventId'> =>
  new NamedSql(
    ['event', 'key', 'actor', 'auditEventId'],
    (schema) => `
WITH
changed AS MATERIALIZED (SELECT ${schema}.${call} AS is_found),
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
  SELECT $auditEventId, '${auditType}', jsonb_build_object('event', $event::text, 'key', $key::text), $actor::text,
         true, clock_timestamp()
    FROM changed WHERE is_found
)
SELECT is_found AS "isFound",
       ${schema}.stored_handlers() @> jsonb_build_array(jsonb_build_object('type', $event::text, 'isRun', true)) AS "isRun"
  FROM changed`,
  );

const runSql = changeSql('schedule_run_now', 'run_event_schedule($event::text, $key::text, $actor::text)');
const removeSql = changeSql('schedule_removed', 'remove_event_schedule($event::text, $key::text)');

/** Returns the cursor of the page that follows a schedule. No event type or key contains NUL. */
const cursorAfter = ({ event, key }: EventScheduleTarget): string =>
  Buffer.from(`${event}\0${key}`).toString('base64url');

/** Parses the result of {@link cursorAfter}. Without one, it returns a position before all schedules. */
function readPosition(after: unknown): EventScheduleTarget {
  if (after === undefined) return { event: '', key: '' };
  const [event = '', key = ''] = Buffer.from(read.text(after, 'after'), 'base64url').toString().split('\0');
  const isValid = cursorAfter({ event, key }) === after;
  return isValid ? { event, key } : read.refuse('after', 'must be the `next` of the previous page');
}

const toView = ({ everyMs, skippedAt, error, payload, ...row }: ScheduleRow): EventScheduleView => ({
  ...row,
  every: everyMs === null ? null : intervalText(everyMs),
  ...(skippedAt && { skippedAt }),
  ...(error !== null && { error }),
  ...(payload !== null && { payload }),
});

/** Lists, runs and removes the schedules of `recorder.schedule`. It needs no code of the application. */
@Injectable()
export class EventSchedules {
  constructor(private readonly database: OwnDatabase) {}

  async list(filter: EventScheduleFilter): Promise<EventSchedulePage> {
    refuseUnknownKeys(filter, ['event', 'key', 'payloads', 'limit', 'after']);
    const limit = checkLimit(filter.limit, 100, 1_000);
    const after = readPosition(filter.after);
    const values = {
      event: optionalText(filter.event, 'event'),
      key: optionalText(numberAsText(filter.key), 'key'),
      afterEvent: after.event,
      afterKey: after.key,
      limit: limit + 1,
      payloads: optionalFlag(filter.payloads, 'payloads'),
    };
    const rows: ScheduleRow[] = await this.database.read((run) => run(listSql, values));
    const schedules = rows.slice(0, limit).map(toView);
    return { schedules, next: rows.length > limit ? cursorAfter(schedules.at(-1)!) : undefined };
  }

  /** Asks for an extra tick, which a process with a handler of the event records after its next poll. */
  async runNow(target: EventScheduleTarget, options: { readonly actor: string }): Promise<ExtraTick> {
    const { isRun, ...found } = await this.change(runSql, target, options);
    return isRun ? found : { ...found, warning: 'No worker runs a handler of the event, so the tick waits for one.' };
  }

  async remove(target: EventScheduleTarget, options: { readonly actor: string }): Promise<EventScheduleTarget> {
    const { event, key } = await this.change(removeSql, target, options);
    return { event, key };
  }

  /** Validates the arguments, and runs one of the statements. Throws if there is no such schedule. */
  private async change(
    sql: typeof runSql,
    target: EventScheduleTarget,
    options: { readonly actor: string },
  ): Promise<EventScheduleTarget & { isRun: boolean }> {
    const actor = readActor(options);
    refuseUnknownKeys(target, ['event', 'key']);
    const { type: event, key } = readEventScheduleId(target.event, target.key);
    const rows: { isFound: boolean; isRun: boolean }[] = await this.database.transaction(
      (run) => run(sql, { event, key, actor, auditEventId: uuidv7() }),
      changeTimeoutMs,
    );
    const { isFound, isRun } = onlyRow(rows);
    if (!isFound) {
      read.refuse(
        'key',
        `must be that of a schedule, but ${formatForError(event)} has none for ${formatForError(key)}`,
      );
    }
    return { event, key, isRun };
  }
}
