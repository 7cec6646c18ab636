import type { TestDatabase } from '../../support/test-database';

// The ticks of the coming calendar year, from PostgreSQL's own time zones. Times are in ms since 1970.

const year = new Date().getUTCFullYear() + 1;
export const [yearBegins, yearEnds] = [Date.UTC(year, 0, 1), Date.UTC(year + 1, 0, 1)];

export const zones = ['Europe/Berlin', 'America/New_York', 'America/Santiago', 'Australia/Lord_Howe'];

const halfHour = 1_800_000;

/**
 * A pattern for the local `DD HH24:MI` of each expression. Between them, they hit the skipped and the repeated times of
 * all four zones.
 */
const fixedTimes = {
  '0 0 * * *': / 00:00/,
  '30 1 * * *': / 01:30/,
  '0 2 * * *': / 02:00/,
  '30 2 * * *': / 02:30/,
  '30 23 * * *': / 23:30/,
  '0 0 1 * *': /01 00:00/,
  '30 2 31 * *': /31 02:30/,
};
const hourly = { '0 * * * *': /:00/, '30 0-23/1 * * *': /:30/ };

/** Reads a zone's clocks at each half hour. */
async function clocksOf(database: TestDatabase, zone: string) {
  const readings = await database.query<{ time: number; wall: number }>(
    `SELECT time::float8, date_part('epoch', to_timestamp(time / 1000) AT TIME ZONE $1) * 1000 AS wall
       FROM generate_series($2::bigint, $3::bigint, ${halfHour}) time`,
    [zone, yearBegins, yearEnds],
  );
  const texts = new Map<number, string>();
  function shows(wall: number, pattern: RegExp): boolean {
    if (!texts.has(wall)) texts.set(wall, new Date(wall).toISOString().slice(8, 16).replace('T', ' '));
    return pattern.test(texts.get(wall)!);
  }
  return {
    changes: readings
      .filter(({ wall }, n) => n > 0 && wall - readings[n - 1]!.wall !== halfHour)
      .map(({ time }) => time),
    /** Whenever the clocks show it. */
    each: (pattern: RegExp): number[] => readings.filter(({ wall }) => shows(wall, pattern)).map(({ time }) => time),
    /** When the clocks first reach it, or jump over it. */
    once(pattern: RegExp): number[] {
      const ticks: number[] = [];
      let unseen = readings[0]!.wall;
      for (const { time, wall } of readings) {
        for (; unseen <= wall; unseen += halfHour) if (shows(unseen, pattern)) ticks.push(time);
      }
      return ticks;
    },
  };
}

/** When the clocks of a zone change, and each expression with its ticks. */
export async function ticksIn(database: TestDatabase, zone: string) {
  const clocks = await clocksOf(database, zone);
  const expected = [
    ...Object.entries(fixedTimes).map(([expression, pattern]) => [expression, clocks.once(pattern)] as const),
    ...Object.entries(hourly).map(([expression, pattern]) => [expression, clocks.each(pattern)] as const),
  ];
  return { changes: clocks.changes, expected };
}

export const between = (ticks: readonly number[], from: number, until: number): number[] =>
  ticks.filter((at) => at > from && at <= until);
