// types.extended.spec.ts compiles this file: a handler's decorator is an ordinary method decorator, and still checks its
// method when it is applied directly.
import { applyDecorators, SetMetadata } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';

const orderPaid = deliveryEvent<{ orderId: string }>('order_paid');

const AuditedJob = (name: string): MethodDecorator =>
  applyDecorators(SetMetadata('audited', true), DeliveryHandler(orderPaid, { name }));

export const composed = applyDecorators(
  DeliveryHandler(orderPaid, { name: 'transactional', transactional: true }),
  DeliveryHandler(orderPaid, { name: 'batches', batchSize: 10, batchRetries: true }),
  EmailHandler(orderPaid, { name: 'receipt' }),
);

export const returned: MethodDecorator = DeliveryHandler(orderPaid, { name: 'returned' });

export class Handlers {
  @AuditedJob('invoice')
  invoice(_order: { orderId: string }): void {}

  // @ts-expect-error The payload has no userId.
  @DeliveryHandler(orderPaid, { name: 'wrong-payload' })
  wrongPayload(_user: { userId: string }): void {}

  // @ts-expect-error A number is not an email.
  @EmailHandler(orderPaid, { name: 'wrong-result' })
  wrongResult(): number {
    return 1;
  }
}
