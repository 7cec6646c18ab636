import { scheduled } from 'nest-deliveries';
import { Schedule, TimeZone } from '../../../libs/queue/src';
import { handlerOf } from '../support';
import { clocksOf, fixedTimes, hourly, yearBegins, yearEnds, zones } from './expected-ticks';
import { day, hour, useSchedules } from './support';

const { stage, start } = useSchedules();
const between = (ticks: number[], from: number, until: number) => ticks.filter((at) => at > from && at <= until);

describe.each(zones)('in %s', (timeZone) => {
  let changes: number[];
  let expected: [expression: string, ticks: number[]][];
  beforeAll(async () => {
    const clocks = await clocksOf(stage.database, timeZone);
    changes = clocks.changes;
    expected = [
      ...Object.entries(fixedTimes).map(([text, pattern]): [string, number[]] => [text, clocks.once(pattern)]),
      ...Object.entries(hourly).map(([text, pattern]): [string, number[]] => [text, clocks.each(pattern)]),
    ];
  });

  // The long spec has the whole year for the others.
  it('ticks are right around both changes of the clocks, and monthly ones all year', () => {
    expect(changes).toHaveLength(2);
    for (const [expression, ticks] of expected) {
      const schedule = new Schedule(expression, new TimeZone(timeZone));
      const spans = ticks.length < 20 ? [[yearBegins, yearEnds]] : changes.map((at) => [at - day, at + day]);
      for (const [from, until] of spans as [number, number][]) {
        const found = schedule.all(schedule.after(from), until);
        expect({ expression, found }).toEqual({ expression, found: between(ticks, from, until) });
      }
    }
  });

  it('restarts inside the changed hours neither repeat nor skip a tick', async () => {
    const providers = expected.map(([text], n) => handlerOf(scheduled(text, { timeZone }), { name: String(n) }));
    let app = await start(providers);
    for (const change of changes) {
      const from = change - 1.25 * hour;
      await app.tester.reset();
      await app.clock.advance(from - Date.now());
      await app.tester.drain({ until: '1h' });
      for (let restarts = 0; restarts < 2; restarts += 1) {
        await app.clock.advance('30m');
        await app.close();
        app = await start(providers);
      }
      await app.tester.drain({ until: '1h' });
      for (const [n, [expression, ticks]] of expected.entries()) {
        const all = (await app.tester.recordedFor(String(n))).map(({ payload }) => Date.parse(Object(payload).at));
        const found = between(all, from, Infinity);
        expect({ expression, found }).toEqual({ expression, found: between(ticks, from, from + 3 * hour) });
      }
    }
  });
});
