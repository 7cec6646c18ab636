import { QueueCounter } from '../../../libs/monitoring/src';
import type { DeliveriesApp } from '../deliveries-app';
import { flushReports } from '../reports';
import type { TestDatabase } from '../test-database';
import { until } from '../until';

/** Counts the queue. A count that is already in progress may have missed the test's last change. */
export async function countAgain({ module }: { module: Pick<DeliveriesApp['module'], 'get'> }): Promise<void> {
  const counter = module.get(QueueCounter);
  await counter['loop'].runOnce.running;
  await counter.follower?.runOnce.running;
  await counter.runOnce();
}

/** Waits until the outcomes of this many attempts are counted. */
export const counted = (
  { module }: { module: Pick<DeliveriesApp['module'], 'get'> },
  database: TestDatabase,
  attempts: number,
): Promise<unknown> =>
  until(`${attempts} attempts are counted`, async () => {
    await flushReports(module);
    const [row] = await database.query<{ sum: number }>(
      `SELECT coalesce(sum(succeeded + retried + failed), 0)::integer AS sum FROM deliveries.delivery_counts WHERE lane = ''`,
    );
    return row!.sum >= attempts;
  });
