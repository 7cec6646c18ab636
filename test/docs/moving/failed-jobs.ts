import type { DeliveryOperations } from 'nest-deliveries';

export async function retryNewestFailure(operations: DeliveryOperations) {
  const { deliveries } = await operations.list({ handler: 'invoice', status: 'failed' });
  const failures = deliveries.map(({ id, lastError }) => ({ id, reason: lastError }));
  if (failures[0]) await operations.retry(failures[0].id, { actor: 'ada' });
  const { count } = await operations.count({ handler: 'invoice', state: 'retrying' });
  return { failures, count };
}
