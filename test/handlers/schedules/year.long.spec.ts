import { Schedule, TimeZone } from '../../../libs/queue/src';
import { useStage } from '../support';
import { clocksOf, fixedTimes, hourly, yearBegins, yearEnds, zones } from './expected-ticks';

const stage = useStage();

it.each(zones)('a year of ticks in %s matches the time zones of PostgreSQL', async (zone) => {
  const clocks = await clocksOf(stage.database, zone);
  for (const [expression, pattern] of Object.entries({ ...fixedTimes, ...hourly })) {
    const schedule = new Schedule(expression, new TimeZone(zone));
    const ticks = expression in hourly ? clocks.each(pattern) : clocks.once(pattern);
    expect(schedule.all(schedule.after(yearBegins - 1), yearEnds)).toEqual(ticks);
    // A process that starts near a change of the clocks, for the first time or after months.
    for (const now of clocks.changes.flatMap((at) =>
      [-45, -15, 0, 15, 45, 75].map((minutes) => at + minutes * 60_000),
    )) {
      expect(schedule.after(now)).toBe(ticks.find((at) => at > now));
      expect(schedule.newest(ticks[0]!, now)).toBe(ticks.findLast((at) => at <= now));
    }
  }
});
