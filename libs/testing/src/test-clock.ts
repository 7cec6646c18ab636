import { InvalidRequestError, milliseconds, type Duration } from 'nest-deliveries';
import { codeOf, type QueueSeam } from '../../queue/src';

type Database = QueueSeam['database'];
type Statement = Parameters<Parameters<Database['transaction']>[0]>[0];

interface TimeColumns {
  readonly table: string;
  readonly columns: string[];
  /** Those that are part of a unique index. */
  readonly unique: string[];
}

/** About a thousand years, in hours, because days can be longer or shorter. */
const farAway = `interval '9000000 hours'`;

/**
 * Simulates the passage of time by moving all times in the queue's tables into the past: when deliveries were recorded,
 * are due, expire, were leased, paused and settled. This works for all processes, while the clocks of the machine,
 * PostgreSQL and timers are unchanged. The application's own tables are not changed.
 */
export class TestClock {
  /** @param quotedSchema schema of the queue's tables */
  constructor(
    private readonly database: Database,
    private readonly quotedSchema: string,
  ) {}

  /**
   * @param by milliseconds, or a string such as `'1h'`
   * @throws InvalidRequestError unless it is a positive duration
   */
  async advance(by: Duration): Promise<void> {
    const ms = positive('by', by);
    for (;;) {
      try {
        return await this.database.transaction((run) => this.move(run, ms));
      } catch (error) {
        // lock_not_available, deadlock_detected
        if (!['55P03', '40P01'].includes(codeOf(error))) throw error;
      }
    }
  }

  private async move(run: Statement, ms: number): Promise<void> {
    // Workers lock the tables in other orders. Giving way before `deadlock_timeout` keeps their statements from
    // failing.
    await run('SET LOCAL lock_timeout = 200');
    for (const { table, columns, unique } of await this.timeColumns(run)) {
      const update = `UPDATE ${this.quotedSchema}."${table}" SET`;
      // A unique time could meet that of a row that is moved later, so it takes a detour.
      const moved = columns.map(
        (name) => `"${name}" = "${name}" - $1::float8 * interval '1 ms'${unique.includes(name) ? ` - ${farAway}` : ''}`,
      );
      // An expression names times of the calendar, which can't be moved. So a schedule remembers how far its clock is
      // ahead.
      if (table === 'delivery_schedules') {
        moved.push(`clock_ahead = clock_ahead + $1::float8 * interval '1 ms'`, 'version = version + 1');
      }
      await run(`${update} ${moved.join(', ')}`, [ms]);
      // Rows that were inserted meanwhile have not taken it.
      for (const name of unique) {
        await run(`${update} "${name}" = "${name}" + ${farAway} WHERE "${name}" < now() - ${farAway} / 2`, []);
      }
    }
  }

  /**
   * Returns the ms until the next delivery becomes due, or the next pause or lease ends. Undefined if nothing pending
   * is waiting.
   */
  async untilNext(): Promise<number | undefined> {
    const [next] = await this.database.transaction((run) =>
      run<{ ms: number | null }>(`SELECT ceil(extract(epoch FROM min(moment) - clock_timestamp()) * 1000)::float8 AS ms
         FROM (SELECT due_at AS moment FROM ${this.quotedSchema}.deliveries WHERE status = 'pending'
               UNION ALL SELECT lease_expires_at FROM ${this.quotedSchema}.deliveries WHERE ordering_key IS NOT NULL
               UNION ALL SELECT until FROM ${this.quotedSchema}.delivery_pauses
               UNION ALL SELECT unnest(ARRAY[turn_at, held_until]) FROM ${this.quotedSchema}.delivery_lanes) AS moments
        WHERE moment > clock_timestamp() AND EXISTS (SELECT FROM ${this.quotedSchema}.deliveries WHERE status = 'pending')`),
    );
    return next?.ms == null ? undefined : Math.max(1, next.ms);
  }

  /**
   * All tables of the schema, including those of other libraries. Uses the system catalog, which takes a tenth of the
   * time of information_schema. A drain runs this query at each step.
   */
  private timeColumns(run: Statement): Promise<TimeColumns[]> {
    return run<TimeColumns>(
      `SELECT t.relname AS "table", jsonb_agg(c.attname) AS columns,
              coalesce(jsonb_agg(c.attname) FILTER (WHERE EXISTS (
                SELECT FROM pg_index i WHERE i.indrelid = t.oid AND i.indisunique AND c.attnum = ANY (i.indkey))), '[]') AS "unique"
         FROM pg_class t JOIN pg_attribute c ON c.attrelid = t.oid
        WHERE t.relnamespace = to_regnamespace($1) AND t.relkind = 'r'
          AND c.atttypid = 'timestamptz'::regtype AND NOT c.attisdropped
        GROUP BY t.relname ORDER BY t.relname`,
      [this.quotedSchema],
    );
  }
}

/** @throws InvalidRequestError that names the argument */
export function positive(argument: string, duration: Duration): number {
  const ms = milliseconds(duration);
  if (ms !== undefined && ms > 0) return ms;
  const got = typeof duration === 'string' ? JSON.stringify(duration) : String(duration);
  throw new InvalidRequestError(
    argument,
    `must be a time above 0, in milliseconds or as a string such as '1h'; got ${got}`,
  );
}
