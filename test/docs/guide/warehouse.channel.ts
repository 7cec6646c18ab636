import { type Attempt, type Delivery, DeliveryChannel, type DeliveryEvent } from 'nest-deliveries';
import { deliveryEvent, failed, retry, succeeded } from 'nest-deliveries';

export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: (event) => event.orderId });

@DeliveryChannel({ name: 'warehouse', maxAge: '1d', retry: { first: '5s', max: '30s' } })
export class WarehouseChannel {
  deliveries(event: DeliveryEvent) {
    return orderPaid.is(event) ? [{ destination: 'warehouse', payload: event.payload }] : [];
  }

  async send({ id, payload }: Delivery, { signal }: Attempt) {
    const { ok, status } = await fetch(process.env.WAREHOUSE_URL!, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': id },
      body: JSON.stringify(payload),
      signal,
    });
    if (status === 422) return failed('invalid_order');
    return ok ? succeeded() : retry(status);
  }
}
