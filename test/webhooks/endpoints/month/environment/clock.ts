import type { TestDatabase } from '../../../../support/test-database';
import { day } from '../time';

const RealDate = Date;
const timeFunctions = {
  clock_timestamp: 'VOLATILE',
  now: 'STABLE',
  statement_timestamp: 'STABLE',
  transaction_timestamp: 'STABLE',
};

/** Libraries remember the latest time that they have seen, so each month begins well after the one before. */
let lastStart = Date.UTC(2040, 0, 1);

/**
 * One clock for PostgreSQL and this process, which stands still until it is moved. How fast the machine is therefore
 * changes nothing.
 *
 * It replaces the time functions of one test database, and `Date`. `TestClock` moves stored times instead, and can't
 * reach those inside ids and sealed secrets, on which the clean-up of messages and the end of an overlap depend.
 */
export class Clock {
  readonly start = (lastStart += 2 * 364 * day);
  now = this.start;
  /** How far the clock of this process is ahead of the database's, in ms. */
  ahead = 0;
  private ticksUntil = Infinity;

  constructor(private readonly database: TestDatabase) {}

  /** Call it before the tables are created, whose defaults keep the function that they found. Needs a superuser. */
  async install(): Promise<void> {
    const replaced = Object.entries(timeFunctions).map(
      ([name, volatility]) => `
        ALTER FUNCTION pg_catalog.${name}() RENAME TO real_${name};
        CREATE FUNCTION pg_catalog.${name}() RETURNS timestamptz LANGUAGE plpgsql ${volatility} AS
          $$ BEGIN RETURN timestamptz 'epoch' + pg_sequence_last_value('public.clock') * interval '1 ms'; END $$;`,
    );
    // A sequence, because open transactions see its changes.
    await this.database.query(`CREATE SEQUENCE public.clock; ${replaced.join('')}`);
    await this.moveTo(this.start);
    const now = (): number => this.now + this.ahead;
    globalThis.Date = new Proxy(RealDate, {
      construct: (target, given) => Reflect.construct(target, given.length > 0 ? given : [now()]),
      get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
    });
  }

  uninstall(): void {
    globalThis.Date = RealDate;
  }

  async moveTo(time: number): Promise<void> {
    this.now = Math.max(this.now, Math.ceil(time));
    await this.database.query(`SELECT setval('public.clock', $1)`, [this.now]);
  }

  /** Separates two events. */
  async tick(): Promise<void> {
    if (this.now + 2 < this.ticksUntil) await this.moveTo(this.now + 2);
  }

  /** Runs `work` without ticking as far as `time`. */
  async before(time: number, work: () => Promise<unknown>): Promise<void> {
    this.ticksUntil = time;
    await work().finally(() => (this.ticksUntil = Infinity));
  }
}
