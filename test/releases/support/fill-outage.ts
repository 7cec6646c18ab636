// Leaves retries in the middle of an outage. Runs on 1.8.0 and later; see fill.child.ts.
import { retry } from 'nest-deliveries';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../support/until';
import { messageOf } from './bookings';
import type { Expected } from './fixture';
import { parcelPacked, shipping } from './shipping';
import { startShop } from './shop';

type Query = (text: string, values?: unknown[]) => Promise<any[]>;

/** Failures count as an outage after a minute. */
const outageMs = 62_000;

/** Leaves the retries of two tenants, whose carrier has answered 503 for over a minute, and is still down. */
export async function fillOutage(url: string, query: Query, { later }: Expected): Promise<void> {
  const { module, recorder } = await startShop(url, { workers: 1 }, [shipping(() => retry(503))]);
  const parcels = ['ada', 'zoe'].flatMap((guest) => [1, 2, 3].map((number) => ({ guest, text: `parcel ${number}` })));
  for (const parcel of parcels) await recorder.transaction((tx) => recorder.record(tx, parcelPacked(parcel)));
  await delay(outageMs);

  // Each delivery fails at least three times, and until it draws a backoff that can't end while a test runs.
  const waits = `lane = 'shipping' AND claim_token IS NULL AND due_at = backoff_due_at AND due_at > now()`;
  const isDone = `attempts >= 3 AND due_at > now() + interval '15 min'`;
  await until('all retries wait', async () => {
    await query(
      `UPDATE deliveries.deliveries SET due_at = now(), backoff_due_at = now() WHERE ${waits} AND NOT (${isDone})`,
    );
    return (await query(`SELECT FROM deliveries.deliveries WHERE ${waits} AND ${isDone}`)).length === parcels.length;
  });
  await module.close();
  later.push(...parcels.map((parcel) => messageOf('shipping', parcel)));
}
