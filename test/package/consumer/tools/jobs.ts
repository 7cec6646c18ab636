// An application that imports WebhooksModule, but only runs a job. It prints the job's error code.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule } from 'nest-deliveries';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { Orders } from './shared';

@Module({
  imports: [
    DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`a:${randomBytes(32).toString('base64')}`),
      eventTypes: { sale: eventType<unknown>({ description: 'A sale', example: {} }) },
    }),
  ],
  providers: [Orders],
})
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
  const orders = app.get(Orders);
  await orders.place('1');
  const errorCode = await orders.failure;
  await app.close();
  process.stdout.write(JSON.stringify({ errorCode }));
}

void main();
