// The clock changes rows, not timers, because PostgreSQL's clock decides when a delivery is due. Fake timers don't
// affect that clock, and they break the database driver.
import { InvalidRequestError, milliseconds, type Duration } from '../../deliveries/src';
import {
  codeOf,
  eventDestination,
  NamedSql,
  queuedEmailHandler,
  queuedEmailType,
  type QueueSeam,
} from '../../queue/src';

/** The queue's database connection, on which the clock runs its transactions. */
type Database = QueueSeam['database'];
/** Runs one SQL statement in an open transaction, and returns its rows. */
type RunStatement = Parameters<Parameters<Database['transaction']>[0]>[0];

/** The `timestamptz` columns of one table, which the clock moves. */
interface TimeColumns {
  readonly table: string;
  readonly columns: string[];
  /** The time columns that are part of a unique index. */
  readonly unique: string[];
}

/**
 * An SQL interval of about a thousand years, by which unique times are moved temporarily to avoid collisions. It is in
 * hours, because days can be longer or shorter.
 */
const thousandYearsSql = `interval '9000000 hours'`;

/** Joins updates of different tables into one statement, because a drain moves the clock for almost every attempt. */
const inOneStatement = (updates: readonly string[]): string =>
  `WITH ${updates.map((update, index) => `update_${index} AS (${update})`).join(',\n')} SELECT`;

/**
 * Simulates the passage of time by moving all times in the queue's tables into the past: when deliveries were recorded,
 * are due, expire, were leased, paused and settled. This works for all processes, while the clocks of the machine,
 * PostgreSQL and timers are unchanged. The application's own tables are not changed.
 */
export class TestClock {
  /** The tables that have times. They are kept once the clock has moved, because the schema is complete then. */
  private tables: readonly TimeColumns[] | undefined;

  /** @param quotedSchema schema of the queue's tables */
  constructor(
    private readonly database: Database,
    private readonly quotedSchema: string,
  ) {}

  /**
   * Simulates that the given time has passed, by moving all stored times of the queue into the past.
   *
   * @param by milliseconds, or a string such as `'1h'`
   * @throws InvalidRequestError unless it is a positive duration
   */
  async advance(by: Duration): Promise<void> {
    const ms = readPositiveMs('by', by);
    for (;;) {
      try {
        return await this.database.transaction((run) => this.shiftTimestamps(run, ms));
      } catch (error) {
        // lock_not_available, deadlock_detected
        if (!['55P03', '40P01'].includes(codeOf(error))) throw error;
      }
    }
  }

  /** Subtracts `ms` from every timestamp in the queue's tables, and from the expiries of queued emails. */
  private async shiftTimestamps(run: RunStatement, ms: number): Promise<void> {
    // Workers lock the tables in other orders. Giving way before `deadlock_timeout` keeps their statements from
    // failing.
    await run('SET LOCAL lock_timeout = 200');
    const tables = this.tables ?? (await this.timeColumns(run));
    await run(inOneStatement(tables.map((table) => this.shiftSql(table))), [ms]);
    // A statement can change each row only once, so these updates need a second one.
    const laterUpdates = [
      ...tables.flatMap((table) => this.endDetourSql(table)),
      this.shiftExpirySql('deliveries', 'destination = $destination'),
      this.shiftExpirySql('events', 'type = $type'),
    ];
    const destination = eventDestination(queuedEmailHandler, queuedEmailType);
    const laterSql = new NamedSql(['ms', 'destination', 'type'], () => inOneStatement(laterUpdates));
    await run(laterSql, { ms, destination, type: queuedEmailType });
    this.tables = tables;
  }

  /** Returns an update that subtracts `$1` ms from the times of a table. */
  private shiftSql({ table, columns, unique }: TimeColumns): string {
    // A unique time could collide with that of a row that is moved later, so it is first moved far into the past.
    const moved = columns.map((name) => {
      const detour = unique.includes(name) ? ` - ${thousandYearsSql}` : '';
      return `"${name}" = "${name}" - $1::float8 * interval '1 ms'${detour}`;
    });
    // A schedule's expression names calendar times, which can't be moved. So the schedule stores how far its clock is
    // ahead.
    if (['delivery_schedules', 'event_schedules'].includes(table)) {
      moved.push(`clock_ahead = clock_ahead + $1::float8 * interval '1 ms'`);
    }
    if (table === 'delivery_schedules') moved.push('version = version + 1');
    return `UPDATE ${this.quotedSchema}."${table}" SET ${moved.join(', ')}`;
  }

  /** Returns the update that moves a table's unique times back, if it has any. It skips rows inserted meanwhile. */
  private endDetourSql({ table, unique }: TimeColumns): string[] {
    if (unique.length === 0) return [];
    const moved = unique.map((name) => `"${name}" = "${name}" + ${thousandYearsSql}`);
    const isOnDetour = unique.map((name) => `"${name}" < now() - ${thousandYearsSql} / 2`);
    return [`UPDATE ${this.quotedSchema}."${table}" SET ${moved.join(', ')} WHERE ${isOnDetour.join(' OR ')}`];
  }

  /** Returns an update that subtracts `$ms` from the `expiresAt` of queued emails, which is in a table's payloads. */
  private shiftExpirySql(table: string, isQueuedEmail: string): string {
    return `
      UPDATE ${this.quotedSchema}.${table}
         SET payload = jsonb_set(payload, '{expiresAtMs}', to_jsonb((payload->'expiresAtMs')::numeric - $ms::numeric))
       WHERE ${isQueuedEmail} AND payload ? 'expiresAtMs'`;
  }

  /**
   * Returns the ms until the next delivery becomes due, or the next pause or lease ends. Undefined if nothing pending
   * is waiting.
   */
  async untilNext(): Promise<number | undefined> {
    const [next] = await this.database.poll<{ ms: number | null }>(`
       SELECT ceil(extract(epoch FROM min(moment) - clock_timestamp()) * 1000)::float8 AS ms
         FROM (SELECT due_at AS moment FROM ${this.quotedSchema}.deliveries WHERE status = 'pending'
               UNION ALL SELECT lease_expires_at FROM ${this.quotedSchema}.deliveries WHERE ordering_key IS NOT NULL
               UNION ALL SELECT until FROM ${this.quotedSchema}.delivery_pauses
               UNION ALL SELECT unnest(ARRAY[turn_at, held_until]) FROM ${this.quotedSchema}.delivery_lanes) AS moments
        WHERE moment > clock_timestamp()
          AND EXISTS (SELECT FROM ${this.quotedSchema}.deliveries WHERE status = 'pending')`);
    return next?.ms == null ? undefined : Math.max(1, next.ms);
  }

  /** Lists the timestamp columns of all tables in the schema, including those of other libraries. */
  private timeColumns(run: RunStatement): Promise<TimeColumns[]> {
    return run<TimeColumns>(
      `SELECT t.relname AS "table", jsonb_agg(c.attname) AS columns,
              coalesce(jsonb_agg(c.attname) FILTER (WHERE EXISTS (
                SELECT FROM pg_index i
                 WHERE i.indrelid = t.oid AND i.indisunique AND c.attnum = ANY (i.indkey))), '[]') AS "unique"
         FROM pg_class t JOIN pg_attribute c ON c.attrelid = t.oid
        WHERE t.relnamespace = to_regnamespace($1) AND t.relkind = 'r'
          AND c.atttypid = 'timestamptz'::regtype AND NOT c.attisdropped
        GROUP BY t.relname ORDER BY t.relname`,
      [this.quotedSchema],
    );
  }
}

/**
 * Converts a duration to milliseconds.
 *
 * @throws InvalidRequestError that names the argument, unless the duration is above 0
 */
export function readPositiveMs(argument: string, duration: Duration): number {
  const ms = milliseconds(duration);
  if (ms !== undefined && ms > 0) return ms;
  const got = typeof duration === 'string' ? JSON.stringify(duration) : String(duration);
  throw new InvalidRequestError(
    argument,
    `must be a time above 0, in milliseconds or as a string such as '1h'; got ${got}`,
  );
}
