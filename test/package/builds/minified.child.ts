import 'reflect-metadata';
import { Inject, Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import * as deliveries from 'nest-deliveries';
import * as logout from 'nest-deliveries/backchannel-logout';
import * as email from 'nest-deliveries/email';
import * as http from 'nest-deliveries/outbound-http';
import * as testing from 'nest-deliveries/testing';
import * as webhooks from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const { DeliveriesModule, DeliveryRecorder, deliveriesToken } = deliveries;

@Injectable()
class Billing {
  constructor(
    @Inject(deliveriesToken(DeliveryRecorder, 'billing')) readonly byFunction: unknown,
    @Inject('nest-deliveries:billing:DeliveryRecorder') readonly byText: unknown,
  ) {}

  @deliveries.DeliveryHandler(deliveries.scheduled('0 6 * * *'), { name: 'daily-report' })
  report(): void {}
}

const connection = process.env.DATABASE_URL;

@Module({
  imports: [
    DeliveriesModule.forRoot({ connection, metrics: false }),
    DeliveriesModule.forRoot({ connection, metrics: false, name: 'billing', schema: 'billing' }),
    webhooks.WebhooksModule.forRoot({
      keyring: webhooks.WebhookKeyring.from(`a:${randomBytes(32).toString('base64')}`),
      eventTypes: { sale: webhooks.eventType<unknown>({ description: 'A sale', example: {} }) },
      http: { testMode: true },
    }),
  ],
  providers: [Billing],
})
class AppModule {}

async function main() {
  const receiver = createServer().listen(0, '127.0.0.1');
  const arrived = new Promise((resolve) =>
    receiver.on('request', (request, response) => {
      response.end();
      resolve(request.headers['webhook-id']);
    }),
  );
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
  const hooks = app.get(webhooks.Webhooks);
  await hooks.of('acme').create({ url: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/` });
  const recorder = app.get<deliveries.DeliveryRecorder>(deliveriesToken(DeliveryRecorder));
  const { id } = await recorder.transaction((tx) => hooks.publish(tx, { tenant: 'acme', type: 'sale', data: {} }));
  const { byFunction, byText } = app.get(Billing);
  const operations = app.get<deliveries.DeliveryOperations>(deliveriesToken(deliveries.DeliveryOperations));
  const renamed = [deliveries, logout, email, http, testing, webhooks]
    .flatMap((library) => Object.entries(library))
    .filter(([name, value]) => /^[A-Z]/.test(name) && typeof value === 'function' && value.name !== name);
  const seen = {
    isMinified: Billing.name !== 'Billing',
    hasArrived: (await arrived) === id,
    tokensAgree: byFunction === byText && byText !== recorder && byText instanceof DeliveryRecorder,
    renamed: renamed.map(([name]) => name),
    nextHour: (await operations.schedules())[0]?.nextAt.getUTCHours(),
    errorName: new deliveries.TransactionRequiredError('').name,
  };
  await app.close();
  receiver.closeAllConnections();
  receiver.close();
  process.stdout.write(JSON.stringify(seen));
}

void main();
