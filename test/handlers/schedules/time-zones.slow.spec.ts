import { Schedule, TimeZone } from '../../../libs/queue/src';
import { isLongRun } from '../../support/long-run';
import { between, ticksIn, yearBegins, yearEnds, zones } from './expected-ticks';
import { testRestartsIn } from './restarts';
import { day, useSchedules } from './support';

// year.long.spec.ts has the whole year, and restarts in all zones.

const schedules = useSchedules();

it.each(zones.filter((zone) => isLongRun || zone !== 'America/New_York'))(
  'ticks in %s are right around both changes of the clocks, and monthly ones all year',
  async (timeZone) => {
    const { changes, expected } = await ticksIn(schedules.fixture.database, timeZone);
    expect(changes).toHaveLength(2);
    for (const [expression, ticks] of expected) {
      const schedule = new Schedule(expression, new TimeZone(timeZone));
      const spans = ticks.length < 20 ? [[yearBegins, yearEnds]] : changes.map((at) => [at - day, at + day]);
      for (const [from, until] of spans as [number, number][]) {
        const found = schedule.ticksUntil(schedule.after(from), until);
        expect({ expression, found }).toEqual({ expression, found: between(ticks, from, until) });
      }
    }
  },
);

testRestartsIn(['Europe/Berlin'], schedules);
