// Fills the tables through `bookings.ts`. Runs on 1.1.0 and later; see fill.child.ts.
import assert from 'node:assert';
import { until } from '../../support/until';
import { booked, bookings, messageOf, reminderSet, stayEnded, subscribe } from './bookings';
import type { Expected, Message } from './fixture';
import { startShop } from './shop';

/** Leaves a subscriber that is down, its reminders, a replay under way, and the purge of the guest `eve`. */
export async function fillBookings(
  url: string,
  query: (text: string) => Promise<unknown[]>,
  expected: Expected,
): Promise<void> {
  const { due, later } = expected;
  const handled: Message[] = [];
  const { module, recorder, operations } = await startShop(url, { retention: { events: '90d' } });

  async function book(guest: string, text: string): Promise<Message> {
    await recorder.emit(booked({ guest, text }));
    return messageOf('calendar', { guest, text });
  }

  async function remind(guest: string, text: string, minutes = 20): Promise<Message> {
    await recorder.emit(reminderSet({ guest, text, minutes }));
    return messageOf('reminder', { guest, text });
  }

  for (const guest of ['ada', 'eve', 'bob', 'cleo']) await recorder.emit(stayEnded({ guest, text: 'stayed' }));

  const worker = await startShop(url, subscribe, [bookings(handled)]);
  await book('ada', 'handled');
  later.push(await remind('ada', 'kept'));
  for (const guest of ['bob', 'cleo', 'dan', 'eve']) await remind(guest, 'never sent');
  later.push(await remind('bob', 'moved'));
  const replay = await operations.replay({ handler: 'archive' }, { actor: 'grace', over: '80m' });
  const incoming = `SELECT FROM deliveries.deliveries WHERE channel = 'handlers.incoming'`;
  await until('the worker has caught up', async () => handled.length === 2 && (await query(incoming)).length === 0);
  await worker.module.close();

  const inOrder = [await book('ada', 'first'), await book('ada', 'second'), await book('ada', 'third')];
  due.push(...inOrder, await remind('cleo', 'called off', 0));
  later.push(await remind('dan', 'moved while the worker was down'));
  await book('eve', 'never handled');
  await recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { guest: 'eve' } }));
  due.push(await book('eve', 'after the purge'));

  for (const queued of [2, 3]) {
    await query('UPDATE deliveries.delivery_replays SET next_at = now()');
    await until('the replay has gone on', async () => (await operations.replayProgress(replay.id)).queued === queued);
  }
  assert.equal((await operations.replayProgress(replay.id)).status, 'running');
  due.push(messageOf('archive', { guest: 'bob', text: 'stayed' }));
  later.push(messageOf('archive', { guest: 'cleo', text: 'stayed' }));
  await module.close();
  expected.bookings = { inOrder };
}
