// A process of a shop, on today's code or a release's. It tells its parent what it runs, and records when asked to.
import { join } from 'node:path';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';

export interface ReplicaTask {
  readonly url: string;
  readonly relayUrl: string;
  readonly entry: string;
  readonly ownSchema: string;
  readonly sender: string;
}

const { url, relayUrl, entry, ownSchema, sender } = JSON.parse(process.argv[2]!) as ReplicaTask;
process.argv[1] = join(__dirname, `../../../../dist/${entry}.js`);
const orderPaid = deliveryEvent<object>('order_paid');

@Injectable()
class Crm {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  update() {
    process.send!('ran');
  }
}

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url, schema: ownSchema }),
    DeliveriesModule.forRoot({ migrate: false }),
    EmailModule.forRoot({
      transport: nodemailerTransport(createTransport(relayUrl)),
      from: sender,
      encryptionKeys: `a:${Buffer.alloc(32, 1).toString('base64')}`,
    }),
  ],
  providers: [Crm],
})
class ShopModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(ShopModule, { logger: ['warn', 'error'] });
  app.enableShutdownHooks();
  process.on('message', () => {
    void app.get(DeliveryRecorder).emit(orderPaid({}));
    void app.get(EmailQueue).sendMail({ to: 'ada@example.com', subject: 'Paid', text: 'Thanks' });
  });
  process.send!('started');
}

void main();
