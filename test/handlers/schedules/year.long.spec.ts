import { Schedule, TimeZone } from '../../../libs/queue/src';
import { ticksIn, yearBegins, yearEnds, zones } from './expected-ticks';
import { testRestartsIn } from './restarts';
import { useSchedules } from './support';

const schedules = useSchedules();

testRestartsIn(zones, schedules);

it.each(zones)('a year of ticks in %s matches the time zones of PostgreSQL', async (zone) => {
  const { changes, expected } = await ticksIn(schedules.fixture.database, zone);
  for (const [expression, ticks] of expected) {
    const schedule = new Schedule(expression, new TimeZone(zone));
    expect(schedule.ticksUntil(schedule.after(yearBegins - 1), yearEnds)).toEqual(ticks);
    // A process that starts near a change of the clocks, for the first time or after months.
    for (const now of changes.flatMap((at) => [-45, -15, 0, 15, 45, 75].map((minutes) => at + minutes * 60_000))) {
      expect(schedule.after(now)).toBe(ticks.find((at) => at > now));
      expect(schedule.latestTick(ticks[0]!, now)).toBe(ticks.findLast((at) => at <= now));
    }
  }
});
