// An application without HTTP and without the option `admin`. Its handler fails once, and then succeeds.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';

const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: ({ orderId }) => orderId });

class Crm {
  private calls = 0;

  @DeliveryHandler(orderPaid, { name: 'crm', maxAttempts: 1 })
  addOrder(): void {
    this.calls += 1;
    if (this.calls === 1) throw new Error('The CRM is down');
  }
}

@Module({ imports: [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL })], providers: [Crm] })
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
  await app.get(DeliveryRecorder).emit(orderPaid({ orderId: 'ord_123' }));
  process.send?.('recorded');
}

void main();
