import { deliveryEvent, scheduled } from 'nest-deliveries';
import { handlerOf } from '../../support/handlers/handlers';
import { between, ticksIn } from './expected-ticks';
import { hour, type useSchedules } from './support';

const timeReached = deliveryEvent<{ expression: string; at: string }>('time_reached');

/**
 * Plays three hours around both changes of each zone's clocks, with restarts 15 and 45 minutes after the change. Each
 * expression is that of a scheduled handler, and that of a schedule from `recorder.schedule`.
 */
export function testRestartsIn(zones: readonly string[], { fixture, start }: ReturnType<typeof useSchedules>): void {
  it.each(zones)('restarts inside the changed hours of %s neither repeat nor skip a tick', async (timeZone) => {
    const { changes, expected } = await ticksIn(fixture.database, timeZone);
    const providers = expected.map(([text], n) => handlerOf(scheduled(text, { timeZone }), { name: String(n) }));
    providers.push(handlerOf(timeReached, { name: 'reached' }));
    let app = await start(providers);
    for (const change of changes) {
      const from = change - 1.25 * hour;
      await app.tester.reset();
      const { recorder } = app;
      for (const [cron] of expected) {
        const options = { key: cron, cron, timeZone, payload: { expression: cron } };
        await recorder.transaction((tx) => recorder.schedule(tx, timeReached, options));
      }
      await app.clock.advance(from - Date.now());
      await app.tester.drain({ until: '1h' });
      for (let restarts = 0; restarts < 2; restarts += 1) {
        await app.clock.advance('30m');
        await app.close();
        app = await start(providers);
      }
      await app.tester.drain({ until: '1h' });
      const events = (await app.tester.recordedFor('reached')).map(({ payload }) => Object(payload));
      for (const [n, [expression, ticks]] of expected.entries()) {
        const all = (await app.tester.recordedFor(String(n))).map(({ payload }) => Date.parse(Object(payload).at));
        const found = between(all, from, Infinity);
        expect({ expression, found }).toEqual({ expression, found: between(ticks, from, from + 3 * hour) });
        const ofEvents = events.filter((event) => event.expression === expression).map(({ at }) => Date.parse(at));
        expect({ expression, found: between(ofEvents, from, Infinity) }).toEqual({ expression, found });
      }
    }
  });
}
