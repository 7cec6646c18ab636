// Fills the tables through `housekeeping.ts`. Runs on 1.2.0 and later; see fill.child.ts.
import { failed, retry } from 'nest-deliveries';
import { until } from '../../support/until';
import { messageOf } from './bookings';
import type { Expected } from './fixture';
import { drinkTaken, housekeeping, inventory, roomLeft, shirtHandedIn } from './housekeeping';
import { startShop } from './shop';

/**
 * Leaves a schedule with a missed tick, a reaction that waits, a streak of failures, and a handler on hold with waiting
 * deliveries.
 */
export async function fillHousekeeping(
  url: string,
  query: (text: string) => Promise<unknown[]>,
  { due, later }: Expected,
): Promise<void> {
  const outcomes = { laundry: failed('torn'), cleaning: failed('locked'), minibar: retry(429, { retryAfter: '1200' }) };
  const { module, recorder, operations } = await startShop(url, {}, [housekeeping([], outcomes)]);
  const stored = (count: number, condition: string): Promise<unknown> =>
    until(
      condition,
      async () => (await query(`SELECT FROM deliveries.deliveries WHERE ${condition}`)).length === count,
    );

  const pause = { actor: 'grace', until: new Date(Date.now() + 20 * 60_000) };
  await operations.pause({ channel: 'handlers', lane: 'apology' }, pause);
  const shirt = { guest: 'ada', text: 'blue shirt' };
  await recorder.emit(shirtHandedIn(shirt));
  await stored(1, `lane = 'apology' AND status = 'pending'`);
  later.push(messageOf('apology', shirt));

  for (const text of ['morning', 'evening']) {
    const { eventId } = await recorder.emit(roomLeft({ guest: 'ada', text }));
    await stored(1, `event_id = '${eventId}' AND status = 'failed'`);
  }

  const [first, ...others] = ['ada', 'ada', 'bob', 'cleo'].map((guest, n) => ({ guest, text: `drink ${n}` }));
  await recorder.emit(drinkTaken(first!));
  await until(
    'the handler is on hold',
    async () =>
      (await query(`SELECT FROM deliveries.delivery_lanes WHERE lane = 'minibar' AND held_until > now()`)).length > 0,
  );
  await recorder.emit(others.map((drink) => drinkTaken(drink)));
  await stored(others.length, `lane = 'minibar' AND attempts = 0`);
  later.push(...[first!, ...others].map((drink) => messageOf('minibar', drink)));

  await module.close();
  await query(`UPDATE deliveries.delivery_schedules SET next_at = now() - interval '10 minutes'`);
  due.push(inventory);
}
