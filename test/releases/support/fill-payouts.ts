// Leaves a waitlist, and a dedupe key that has changed hands. Runs on 2.0.0 and later; see fill.child.ts.
import { failed } from 'nest-deliveries';
import { until } from '../../support/until';
import { messageOf } from './bookings';
import type { Expected } from './fixture';
import { payoutAsked, payouts, recountAsked } from './payouts';
import { startShop } from './shop';

type Query = (text: string, values?: unknown[]) => Promise<any[]>;

/** Leaves a payout that waits for its tenant's rate, and a failed recount whose key a due one has taken. */
export async function fillPayouts(url: string, query: Query, { due, later }: Expected): Promise<void> {
  const job = (text: string) => ({ guest: 'ada', text });
  const handlers = payouts((handler) => (handler === 'recount' ? failed('ledger_locked') : undefined));
  const ended = `SELECT FROM deliveries.deliveries WHERE lane IN ('payout', 'recount') AND status <> 'pending'`;

  const sending = await startShop(url, { workers: 1 }, [handlers]);
  await sending.recorder.emit([payoutAsked(job('paid')), recountAsked(job('failed'))]);
  await until('the first jobs have ended', async () => (await query(ended)).length === 2);
  await sending.recorder.emit(payoutAsked(job('waiting')));
  await until('the payout waits', async () => (await query('SELECT FROM deliveries.delivery_waitlists')).length === 1);
  await sending.module.close();
  later.push(messageOf('payout', job('waiting')));

  const recording = await startShop(url, { workers: 0 }, [handlers]);
  for (const text of ['asked again', 'repeat']) await recording.recorder.emit(recountAsked(job(text)));
  await recording.module.close();
  due.push(messageOf('recount', job('asked again')));
}
