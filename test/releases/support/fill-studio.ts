// Fills the tables through `studio.ts`. Runs on 1.3.0 and later; see fill.child.ts.
import { until } from '../../support/until';
import { messageOf } from './bookings';
import type { Expected } from './fixture';
import { startShop } from './shop';
import { albumAsked, filmHandedIn, portraitAsked, printAsked, studio } from './studio';

/**
 * Leaves a result, a postponed job, prints of several levels, and a schedule that is off and has missed a tick. An
 * album with progress has the only seat, and another waits for it. Its application runs until the process ends.
 */
export async function fillStudio(
  url: string,
  query: (text: string) => Promise<unknown[]>,
  { due, later }: Expected,
): Promise<void> {
  const hasRow = async (source: string): Promise<boolean> => (await query(`SELECT FROM ${source}`)).length > 0;
  const stored = (condition: string) => until(condition, () => hasRow(`deliveries.deliveries WHERE ${condition}`));
  const newsletter = `deliveries.delivery_schedules WHERE name = 'newsletter'`;

  const earlierVersion = await startShop(url, {}, [studio([], { isScheduleOn: true })]);
  await until('the schedule is stored', () => hasRow(newsletter));
  await earlierVersion.module.close();

  const byName = { print: { concurrency: 0 }, album: { concurrency: 1 } };
  const options = { sendTimeout: '5m', lease: '10m', handlers: { byName } } as const;
  const { recorder } = await startShop(url, options, [studio([], { leavesWorkOpen: true })]);
  await until('the schedule is off', () => hasRow(`${newsletter} AND off_at IS NOT NULL`), 120_000);
  await query(
    `UPDATE deliveries.delivery_schedules SET next_at = now() - interval '10 minutes' WHERE name = 'newsletter'`,
  );

  await recorder.emit(portraitAsked({ guest: 'ada', text: 'portrait' }));
  await stored(`lane = 'portrait' AND status = 'succeeded'`);

  const film = { guest: 'ada', text: 'film' };
  await recorder.emit(filmHandedIn(film));
  await stored(`lane = 'film' AND claim_token IS NULL AND due_at > now() + interval '15 minutes'`);
  later.push(messageOf('film', film));

  for (const level of [10, 1, 5, 2]) {
    const print = { guest: 'ada', text: `level ${level}`, level };
    await recorder.emit(printAsked(print));
    due.push(messageOf('print', print));
  }

  for (const text of ['has the seat', 'waits for the seat']) {
    await recorder.emit(albumAsked({ guest: 'ada', text }));
    await stored(`lane = 'album' AND output IS NOT NULL`);
    later.push(messageOf('album', { guest: 'ada', text }));
  }
}
