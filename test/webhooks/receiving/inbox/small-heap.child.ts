// Receives GitHub's webhooks at /hooks: small-heap.child.ts <express|fastify|node> <database URL> <secret>
import 'reflect-metadata';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, DeliveryHandler } from 'nest-deliveries';
import { received, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';

const [platform, connectionString, secret] = process.argv.slice(2) as [string, string, string];

@Injectable()
class Members {
  @DeliveryHandler(received('github'), { name: 'members' })
  handle(): void {}
}

@Module({
  imports: [
    ScheduleModule.forRoot(),
    DeliveriesModule.forRoot({ connection: { connectionString }, metrics: false }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`a:${Buffer.alloc(32, 1).toString('base64')}`),
      receive: { github: { github: [secret], path: 'hooks' } },
    }),
  ],
  providers: [Members],
})
class AppModule {}

async function main(): Promise<void> {
  const { ExpressAdapter, FastifyAdapter, NodeAdapter } = require(`@nestjs/platform-${platform}`);
  const Adapter = ExpressAdapter ?? FastifyAdapter ?? NodeAdapter;
  const app = await NestFactory.create(AppModule, new Adapter(), { logger: ['error'] });
  await app.listen(0, '127.0.0.1');
  process.send!(await app.getUrl());
}

void main();
