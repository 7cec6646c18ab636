import { QueueCounter } from 'nest-deliveries';
import type { DeliveriesApp } from '../../support/deliveries-app';

/** Counts the queue. A count that is already in progress may have missed the test's last change. */
export async function countAgain({ module }: Pick<DeliveriesApp, 'module'>): Promise<void> {
  for (let nth = 0; nth < 2; nth += 1) await module.get(QueueCounter).runOnce();
}
