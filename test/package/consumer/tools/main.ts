// An application without TypeORM that uses itself through HTTP, and prints what it has seen.
import 'reflect-metadata';
import { Controller, Get, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { HealthCheckService, TerminusModule } from '@nestjs/terminus';
import {
  DeliveriesHealthIndicator,
  DeliveriesMetrics,
  DeliveriesModule,
  DeliveryOperations,
  DeliveryRecorder,
} from 'nest-deliveries';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { Orders } from './shared';

@Controller('health')
class HealthController {
  constructor(
    private readonly health: HealthCheckService,
    private readonly deliveries: DeliveriesHealthIndicator,
  ) {}

  @Get()
  ready() {
    return this.health.check([() => this.deliveries.readiness()]);
  }
}

@Module({
  imports: [
    TerminusModule,
    DeliveriesModule.forRoot({
      connection: process.env.DATABASE_URL,
      admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' },
    }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`a:${randomBytes(32).toString('base64')}`),
      eventTypes: { sale: eventType<unknown>({ description: 'A sale', example: {} }) },
      http: { testMode: true },
    }),
    WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' }),
  ],
  controllers: [HealthController],
  providers: [Orders],
})
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule, new ExpressAdapter(), { logger: false, abortOnError: false });
  app.setGlobalPrefix('api');
  await app.listen(0, '127.0.0.1');
  const origin = await app.getUrl();
  const pageHas = async (path: string, text: string): Promise<boolean> =>
    (await (await fetch(origin + path)).text()).replaceAll('<wbr />', '').includes(text);

  const receiver = createServer().listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  const arrival = once(receiver, 'request') as Promise<[IncomingMessage, ServerResponse]>;
  const webhooks = app.get(Webhooks);
  const host = `127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  await webhooks.of('acme').create({ url: `http://${host}/` });
  const recorder = app.get(DeliveryRecorder);
  const { id } = await recorder.transaction((tx) => webhooks.publish(tx, { tenant: 'acme', type: 'sale', data: {} }));
  const [request, response] = await arrival;
  response.end();

  const orders = app.get(Orders);
  await orders.place('1');
  const link = new URL(app.get(WebhookPortal).link({ tenant: 'acme', timeZone: 'UTC' }));
  const seen = {
    hasArrived: request.headers['webhook-id'] === id,
    errorCode: await orders.failure,
    schedules: (await app.get(DeliveryOperations).schedules()).length,
    hasDashboard: await pageHas('/api/admin/deliveries/handlers', 'daily-report'),
    hasPortal: await pageHas(link.pathname, host),
    hasMetrics: app.get(DeliveriesMetrics).registry !== undefined,
    health: [(await fetch(`${origin}/api/health`)).status],
  };

  await recorder.transaction((tx) => tx.query('DELETE FROM deliveries.schema_migrations'));
  while ((await app.get(DeliveriesHealthIndicator).readiness()).deliveries.status !== 'down') {
    await setTimeout(100);
  }
  seen.health.push((await fetch(`${origin}/api/health`)).status);
  await app.close();
  process.stdout.write(JSON.stringify(seen), () => process.exit(0));
}

main().catch((error: unknown) => process.stderr.write(String(error), () => process.exit(1)));
