import type { DeliveryOperations } from 'nest-deliveries';
import type { DeliveriesTester } from 'nest-deliveries/testing';

export async function runReportNow(operations: DeliveryOperations) {
  const schedules = await operations.schedules();
  const { deliveryId } = await operations.runNow('daily-report', { actor: 'support' });
  return { schedules, deliveryId };
}

export async function playThreeDays(deliveries: DeliveriesTester) {
  await deliveries.drain({ until: '3d' });
  const ticks = await deliveries.recordedFor('daily-report');
  return ticks;
}
